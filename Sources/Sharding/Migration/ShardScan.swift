public import Engines

/// The fingerprints of a family that nobody changes, slice by slice, each in a view of its own: as long as one is open, LMDB uses no
/// page again and SQLite doesn't begin its log anew, whichever family is written.
public struct ShardScan: Sendable {
    private let family: FamilyID
    private let sliceBytes: Int
    /// `nil`: all is read.
    private var next: [UInt8]? = []
    public private(set) var hashes = ShardHashes()
    public private(set) var bytesRead: UInt64 = 0

    public init(_ family: FamilyID, sliceBytes: Int = 4 << 20) {
        self.family = family
        self.sliceBytes = sliceBytes
    }

    public var isOver: Bool { next == nil }

    /// Reads one row at least.
    public mutating func readSlice(in view: any ReadView) throws(EngineError) {
        guard let lower = next else { return }
        var (found, bytes, rest) = (hashes, 0, [UInt8]?.none)
        try view.scan(family, lower: lower) { key, value in
            ShardRows.add(key: key, value: value, to: &found)
            bytes += key.count + value.count
            if bytes >= sliceBytes { rest = Array(key) + [0] }
            return rest == nil
        }
        (hashes, next) = (found, rest)
        bytesRead += UInt64(bytes)
    }
}
