/// The physical contents of an engine's directory.
public struct EngineFiles: Encodable, Sendable {
    /// One level of an LSM tree, over all families.
    public struct Level: Encodable, Sendable {
        /// "memtable", "L0", "L1" and so on.
        public let name: String
        public var tables: Int = 0
        public var bytes: UInt64 = 0
        /// Includes tombstones and overwritten rows.
        public var entries: UInt64 = 0
        public var tombstones: UInt64 = 0

        public init(name: String) { self.name = name }
    }

    /// The pages of a B-tree file.
    public struct Pages: Encodable, Sendable {
        public let pageBytes: Int
        public let total: Int
        public let free: Int

        public init(pageBytes: Int, total: Int, free: Int) {
            (self.pageBytes, self.total, self.free) = (pageBytes, total, free)
        }

        public var freeBytes: UInt64 { UInt64(clamping: free) &* UInt64(clamping: pageBytes) }

        /// A cell's share of a page that is filled with cells of its size.
        func share(ofCell bytes: Int, headerBytes: Int) -> Double {
            Double(pageBytes) / Double(max(1, (pageBytes - headerBytes) / bytes))
        }
    }

    /// Allocated disk space, including the WAL.
    public let diskBytes: UInt64
    public var walBytes: UInt64?
    public var levels: [Level]?
    public var pages: Pages?

    public init(diskBytes: UInt64, walBytes: UInt64? = nil, levels: [Level]? = nil, pages: Pages? = nil) {
        (self.diskBytes, self.walBytes, self.levels, self.pages) = (diskBytes, walBytes, levels, pages)
    }
}

/// Estimates the disk space of a family after `CompactableEngine.rewrite`.
public struct CompactedSize {
    public let familyBytes: Double
    public let rowBytes: (_ keyBytes: Int, _ valueBytes: Int) -> Double

    public init(familyBytes: Double, rowBytes: @escaping (_ keyBytes: Int, _ valueBytes: Int) -> Double) {
        (self.familyBytes, self.rowBytes) = (familyBytes, rowBytes)
    }
}

/// An engine that describes its files. Both methods work in read-only mode, and read no rows.
public protocol InspectableEngine: StorageEngine {
    func files() throws(EngineError) -> EngineFiles
    /// - Parameter files: the result of `files()`.
    func compactedSize(of family: FamilyID, in files: EngineFiles) throws(EngineError) -> CompactedSize
}
