/// The physical contents of an engine's directory.
package struct EngineFiles: Encodable, Sendable {
    /// One level of an LSM tree, over all families.
    package struct Level: Encodable, Sendable {
        /// "memtable", "L0", "L1" and so on.
        package let name: String
        package var tables: Int = 0
        package var bytes: UInt64 = 0
        /// Includes tombstones and overwritten rows.
        package var entries: UInt64 = 0
        package var tombstones: UInt64 = 0
    }

    /// The pages of a B-tree file.
    package struct Pages: Encodable, Sendable {
        package let pageBytes: Int
        package let total: Int
        package let free: Int

        package var freeBytes: UInt64 { UInt64(clamping: free) &* UInt64(clamping: pageBytes) }

        /// A cell's share of a page that is filled with cells of its size.
        func share(ofCell bytes: Int, headerBytes: Int) -> Double {
            Double(pageBytes) / Double(max(1, (pageBytes - headerBytes) / bytes))
        }
    }

    /// Allocated disk space, including the WAL.
    package let diskBytes: UInt64
    package var walBytes: UInt64?
    package var levels: [Level]?
    package var pages: Pages?
}

/// Estimates the disk space of a family after `CompactableEngine.rewrite`.
package struct CompactedSize {
    package let familyBytes: Double
    package let rowBytes: (_ keyBytes: Int, _ valueBytes: Int) -> Double
}

/// An engine that describes its files. Both methods work in read-only mode, and read no rows.
package protocol InspectableEngine: StorageEngine {
    func files() throws(EngineError) -> EngineFiles
    /// - Parameter files: the result of `files()`.
    func compactedSize(of family: FamilyID, in files: EngineFiles) throws(EngineError) -> CompactedSize
}
