public import Engines

/// Hashes a family in slices, each in its own snapshot, because an open snapshot makes LMDB and SQLite files grow.
///
/// The family must not change meanwhile, except by rows that are appended in key order.
public struct ShardScan: Sendable {
    private let family: FamilyID
    private let sliceBytes: Int
    private var next: [UInt8] = []
    public private(set) var hashes: ShardHashes = ShardHashes()
    public private(set) var bytesRead: UInt64 = 0
    /// The last slice has reached the end of its view.
    public private(set) var isOver: Bool = false

    public init(_ family: FamilyID, sliceBytes: Int = 4 << 20) {
        self.family = family
        self.sliceBytes = max(1, sliceBytes)
    }

    /// Reads at least one row, if any is left.
    public mutating func readSlice(in view: any ReadView) throws(EngineError) {
        var (found, bytes, last) = (hashes, 0, [UInt8]())
        // The last key must come from this cursor: a second one can see rows that have been loaded since.
        try view.scan(family, lower: next) { [sliceBytes] key, value in
            ShardRows.add(key: key, value: value, to: &found)
            bytes += key.count + value.count
            last.removeAll(keepingCapacity: true)
            last.append(contentsOf: key)
            return bytes < sliceBytes
        }
        isOver = bytes < sliceBytes
        if bytes > 0 { next = last + [0] }
        hashes = found
        bytesRead += UInt64(bytes)
    }
}
