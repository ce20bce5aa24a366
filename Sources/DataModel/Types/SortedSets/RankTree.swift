internal import Bytes

/// A B-tree that counts the rows of a sorted set's score index, in buckets of consecutive rows.
///
/// The root is part of the set's record. Other nodes are the rows "c", number -> `RankNode`. A set without a root is
/// one bucket. Counts are exact at all times, so oversized buckets can be split in steps of any size.
struct RankTree {
    struct Bucket {
        /// An index key at or before its first row, and after all earlier rows.
        var start: [UInt8] = SortedSetValue.indexStart
        /// The positions of its rows in the index.
        var rows: Range<Int> = 0..<0
    }

    static let bucketRowsMax: Int = 256
    /// A lookup scans its bucket from the start, so it ignores a larger one.
    private static let searchedRowsMax: Int = 16 * bucketRowsMax
    /// Only damaged rows reach it.
    private static let depthMax: Int = 64

    private var root: RankNode = RankNode()
    private var lastNode: UInt64 = 0

    init() {}

    init(from reader: inout ByteReader) throws { (lastNode, root) = (try reader.varint(), RankNode(try reader.blob())) }

    var isEmpty: Bool { root.isEmpty }

    func encode(to writer: inout ByteWriter) {
        writer.varint(lastNode)
        writer.blob(root.bytes)
    }

    func hasOversizedBucket(members: Int) throws -> Bool {
        isEmpty ? members > Self.bucketRowsMax : try root.isOversized
    }

    private static func suffix(_ node: UInt64) -> [UInt8] { KeyRows.key(UInt8(ascii: "c"), bigEndianBytes(node)) }

    private static func load(_ node: UInt64, depth: Int, in set: SortedSetValue) throws -> RankNode {
        guard depth < depthMax, let row = try set.row(suffix(node)) else { throw CodingError("rank counts") }
        return RankNode(row)
    }

    /// Returns `nil` if the counts are too coarse to help.
    ///
    /// - Parameter choose: gets each node on the path, and the rows before it.
    func bucket(
        in set: SortedSetValue, _ choose: (RankNode, Int) throws -> (entry: RankNode.Entry, before: Int)
    ) throws -> Bucket? {
        guard !isEmpty else { return nil }
        var (node, bucket, depth) = (root, Bucket(), 0)
        while true {
            let (entry, before) = try choose(node, bucket.rows.lowerBound)
            let first = bucket.rows.lowerBound + before
            bucket.rows = first..<first + entry.count
            if !entry.isFirst { bucket.start = Array(node.key(of: entry)) }
            guard entry.child != 0 else { return entry.count <= Self.searchedRowsMax ? bucket : nil }
            (node, depth) = (try Self.load(entry.child, depth: depth, in: set), depth + 1)
        }
    }

    // MARK: - Counting

    /// Records that an index row was inserted (1) or deleted (-1).
    mutating func add(_ delta: Int, at key: [UInt8], in set: SortedSetValue) throws {
        guard !isEmpty else { return }
        try set.elements.budget.maintaining {
            try Self.add(delta, at: key, to: &root, depth: 0, in: set)
            // A root with one entry is needless.
            while delta < 0, try root.first(where: { !$0.isFirst }) == nil, let only = try root.entries.first {
                root = only.child == 0 ? RankNode() : try Self.load(only.child, depth: 0, in: set)
                if only.child != 0 { try set.setRow(Self.suffix(only.child), nil) }
            }
        }
    }

    private static func add(_ delta: Int, at key: [UInt8], to node: inout RankNode, depth: Int, in set: SortedSetValue)
        throws
    {
        var entry = try node.find(key).entry
        entry.count += delta
        if entry.child == 0 {
            entry.isOversized = entry.count > bucketRowsMax
        } else {
            var child = try load(entry.child, depth: depth, in: set)
            try add(delta, at: key, to: &child, depth: depth + 1, in: set)
            try set.setRow(suffix(entry.child), child.isEmpty ? nil : child.bytes)
            entry.isOversized = try child.isOversized
        }
        node.update(entry)
    }

    // MARK: - Splitting

    /// Splits oversized buckets in order, and deducts the scanned rows from `rowsLeft`.
    mutating func split(in set: SortedSetValue, rowsLeft: inout Int) throws {
        if isEmpty { root.append(RankNode.Entry(count: set.count, isOversized: true), key: []) }
        root = try split(root, from: SortedSetValue.indexStart[...], depth: 0, set, &rowsLeft)
        while case let parts = try root.parts(), parts.count > 1 {
            var parent = RankNode()
            lastNode += 1
            try store(parts, first: (lastNode, []), under: &parent, set)
            root = parent
        }
    }

    /// The returned node may be too large.
    private mutating func split(
        _ node: RankNode, from lower: ArraySlice<UInt8>, depth: Int, _ set: SortedSetValue, _ rowsLeft: inout Int
    ) throws -> RankNode {
        var result = RankNode()
        for entry in try node.entries {
            let start = entry.isFirst ? lower : node.key(of: entry)
            if !entry.isOversized || rowsLeft <= 0 {
                result.append(entry, key: start)
            } else if entry.child == 0 {
                try Self.splitBucket(of: entry.count, from: start, into: &result, set, &rowsLeft)
            } else {
                let child = try Self.load(entry.child, depth: depth, in: set)
                let parts = try split(child, from: start, depth: depth + 1, set, &rowsLeft).parts()
                try store(parts, first: (entry.child, start), under: &result, set)
            }
        }
        return result
    }

    private mutating func store(
        _ parts: [RankNode], first: (number: UInt64, key: ArraySlice<UInt8>), under parent: inout RankNode,
        _ set: SortedSetValue
    ) throws {
        for (index, part) in parts.enumerated() {
            if index > 0 { lastNode += 1 }
            let entries = try part.entries
            let (number, key) = index == 0 ? first : (lastNode, part.key(of: entries[0]))
            try set.setRow(Self.suffix(number), part.bytes)
            let count = entries.reduce(0) { $0 + $1.count }
            parent.append(RankNode.Entry(count: count, isOversized: try part.isOversized, child: number), key: key)
        }
    }

    /// Cuts half-full buckets off the front. The rest need not be read, since its count follows from the total.
    private static func splitBucket(
        of count: Int, from lower: ArraySlice<UInt8>, into node: inout RankNode, _ set: SortedSetValue,
        _ rowsLeft: inout Int
    ) throws {
        var (start, previous, seen, remaining) = (lower, lower, 0, count)
        try set.visitIndex(from: Array(lower), to: SortedSetValue.indexEnd, keysOnly: true) { key, _ in
            defer { (previous, seen) = (key, seen + 1) }
            guard seen == bucketRowsMax / 2 else { return true }
            node.append(RankNode.Entry(count: seen, isOversized: false), key: start)
            start = key.prefix(zip(key, previous).prefix { $0 == $1 }.count + 1)
            (remaining, rowsLeft, seen) = (remaining - seen, rowsLeft - seen, 0)
            return remaining > bucketRowsMax && rowsLeft > 0
        }
        // Without progress, rows are missing, and another attempt would be futile.
        let isOversized = remaining > bucketRowsMax && remaining < count
        node.append(RankNode.Entry(count: remaining, isOversized: isOversized), key: start)
    }
}
