internal import Bytes

/// A node of a `RankTree`. It stays encoded, because most writes change only one count.
///
/// Each entry counts the index rows from its key up to the next entry's key. The first entry's key is ignored.
struct RankNode {
    struct Entry {
        var count: Int
        /// It is a bucket that should be split, or it has such a bucket below it.
        var isOversized: Bool
        /// 0 for a bucket.
        var child: UInt64 = 0
        /// Positions in the node's bytes.
        fileprivate var start: Int = 0
        fileprivate var key: Range<Int> = 0..<0

        init(count: Int, isOversized: Bool, child: UInt64 = 0) {
            (self.count, self.isOversized, self.child) = (count, isOversized, child)
        }

        var isFirst: Bool { start == 0 }

        fileprivate var header: UInt64 {
            UInt64(count) << 16 | UInt64(key.count) << 2 | (isOversized ? 2 : 0) | (child == 0 ? 0 : 1)
        }
    }

    private static let entriesMax: Int = 32
    /// A node with long keys is split earlier, but not into parts with fewer than `entriesMin` entries.
    private static let bytesMax: Int = 1_536
    private static let entriesMin: Int = 4

    private(set) var bytes: [UInt8]

    init(_ bytes: [UInt8] = []) { self.bytes = bytes }

    var isEmpty: Bool { bytes.isEmpty }
    var isOversized: Bool { get throws { try first { $0.isOversized } != nil } }

    var entries: [Entry] {
        get throws {
            var all: [Entry] = []
            _ = try first { entry in
                all.append(entry)
                return false
            }
            return all
        }
    }

    func key(of entry: Entry) -> ArraySlice<UInt8> { bytes[entry.key] }

    @inline(__always)
    func first(where matches: (Entry) -> Bool) throws -> Entry? {
        var position = 0
        while position < bytes.count {
            let header = try number(at: position)
            let keyStart = position + (header & 1 == 0 ? 8 : 16)
            var entry = Entry(
                count: Int(header >> 16), isOversized: header & 2 != 0,
                child: header & 1 == 0 ? 0 : try number(at: position + 8))
            (entry.start, entry.key) = (position, keyStart..<keyStart + Int(header & 0xffff) >> 2)
            guard entry.key.upperBound <= bytes.count, entry.count > 0 else { throw CodingError("rank counts") }
            if matches(entry) { return entry }
            position = entry.key.upperBound
        }
        return nil
    }

    @inline(__always)
    private func number(at position: Int) throws -> UInt64 {
        guard position + 8 <= bytes.count else { throw CodingError("rank counts") }
        return bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian }
    }

    /// The entry that covers an index key, and the rows before it.
    func find(_ key: [UInt8]) throws -> (entry: Entry, before: Int) {
        var found: Entry?
        var before = 0
        _ = try bytes.withUnsafeBufferPointer { bytes in
            try first { entry in
                if !entry.isFirst, key.lexicographicallyPrecedes(bytes[entry.key]) { return true }
                (before, found) = (before + (found?.count ?? 0), entry)
                return false
            }
        }
        guard let found else { throw CodingError("rank counts") }
        return (found, before)
    }

    /// The entry that covers a rank, and the rows before it.
    func find(rank: Int) throws -> (entry: Entry, before: Int) {
        var end = 0
        let found = try first { entry in
            end += entry.count
            return rank < end
        }
        guard let found else { throw CodingError("rank counts") }
        return (found, end - found.count)
    }

    /// Stores the count and the flag of one of its entries. An entry without rows is removed.
    mutating func update(_ entry: Entry) {
        guard entry.count > 0 else { return bytes.removeSubrange(entry.start..<entry.key.upperBound) }
        bytes.withUnsafeMutableBytes {
            $0.storeBytes(of: entry.header.littleEndian, toByteOffset: entry.start, as: UInt64.self)
        }
    }

    mutating func append(_ entry: Entry, key: ArraySlice<UInt8>) {
        var placed = entry
        placed.key = key.indices
        withUnsafeBytes(of: placed.header.littleEndian) { bytes += $0 }
        if entry.child != 0 { withUnsafeBytes(of: entry.child.littleEndian) { bytes += $0 } }
        bytes += key
    }

    /// Divides the node evenly if it is too large.
    func parts() throws -> [RankNode] {
        let entries = try entries
        let count = max(
            (entries.count + Self.entriesMax - 1) / Self.entriesMax,
            min(bytes.count / Self.bytesMax + 1, entries.count / Self.entriesMin))
        return (0..<count).map { part in
            let (first, last) = (entries[part * entries.count / count], entries[(part + 1) * entries.count / count - 1])
            return RankNode(Array(bytes[first.start..<last.key.upperBound]))
        }
    }
}
