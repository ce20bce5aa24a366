internal import Bytes
public import Engines
internal import FlotillaDataModel
public import Keyspace
package import RaftLog

extension GroupReader {
    package struct ScanPage {
        package fileprivate(set) var pairs: [KvPair] = []
        package fileprivate(set) var more: Bool = false
        /// The earliest expiry among each shard's pairs. In a scan of keys, every shard with a pair has 0.
        package fileprivate(set) var expiries: [ShardID: Milliseconds] = [:]
    }

    /// One page of a shard: pairs from `start` on, below `end` if that is not empty.
    ///
    /// - Parameter bytesMax: the page ends with the pair that reaches it. In a scan of keys, the values that the engine
    ///   has to read count too.
    public func scan(
        _ shard: ShardID, start: [UInt8], end: [UInt8], limit: Int, keysOnly: Bool, withExpiry: Bool = false,
        bytesMax: Int
    ) throws(EngineError) -> Result<(pairs: [KvPair], more: Bool), KeyRefusal> {
        try scan([shard], start: start, end: end, limit: limit, keysOnly: keysOnly, bytesMax: bytesMax).map { page in
            var pairs = page.pairs
            if !withExpiry { for index in pairs.indices { (pairs[index].expiry, pairs[index].version) = (0, 0) } }
            return (pairs, page.more)
        }
    }

    /// One page of several shards, in key order. It usually reads one row of each shard and one for each pair.
    package func scan(_ shards: [ShardID], start: [UInt8], end: [UInt8], limit: Int, keysOnly: Bool, bytesMax: Int)
        throws(EngineError) -> Result<ScanPage, KeyRefusal>
    {
        // Every cursor copies the bounds. No key is this long, so their rest has no effect.
        let (start, end) = (Array(start.prefix(Limits.keyBytesMax + 1)), Array(end.prefix(Limits.keyBytesMax + 1)))
        let (lower, upper) = (KeyRows.userKey(start), end.isEmpty ? [KeyRows.user + 1] : KeyRows.userKey(end))
        var merge = CursorMerge(reader: self, limit: limit, bytesMax: bytesMax, keysOnly: keysOnly)
        for shard in shards {
            switch try serving(shard) {
            case .failure(let refusal): return .failure(refusal)
            case .success(nil): break
            case .success(let family?):
                // Only its record shows that a key has expired. The expiry index tells whether a scan of keys needs it.
                let firstExpiry = try keysOnly ? firstKeyEnd(in: family, after: 0) : nil
                let now = try firstExpiry == nil ? nil : time(of: shard)
                let readsRecords = !keysOnly || firstExpiry.map { $0 <= now ?? 0 } ?? false
                let cursor = try view.cursor(
                    family, lower: lower, upper: upper, reverse: false, reading: readsRecords ? .pairs : .keys)
                try merge.advance(ShardCursor(shard, cursor, readsRecords: readsRecords, now: now))
            }
        }
        return .success(try merge.finish())
    }
}

private final class ShardCursor {
    let shard: ShardID
    /// `nil` if the shard's later pairs were read ahead.
    let cursor: (any Cursor)?
    let readsRecords: Bool
    /// The shard's time. Most pages have no key with a TTL, and do not need it.
    @exclusivity(unchecked) var now: Milliseconds?
    /// The shard's next pair, and its share of the page's bytes.
    @exclusivity(unchecked) var head: KvPair = KvPair(key: [], value: [])
    @exclusivity(unchecked) var headBytes: Int = 0

    init(_ shard: ShardID, _ cursor: (any Cursor)?, readsRecords: Bool, now: Milliseconds?) {
        (self.shard, self.cursor, self.readsRecords, self.now) = (shard, cursor, readsRecords, now)
    }

    func withoutCursor() -> ShardCursor {
        let copy = ShardCursor(shard, nil, readsRecords: readsRecords, now: now)
        (copy.head, copy.headBytes) = (head, headBytes)
        return copy
    }
}

/// Merges the cursors of shards. A cursor is closed as soon as smaller keys fill the page, so that the open ones together
/// hold no more than a page. One that is costly to keep is read as far as the page could reach, and closed at once.
private struct CursorMerge {
    let reader: GroupReader
    let limit: Int
    let bytesMax: Int
    let keysOnly: Bool
    private var page: GroupReader.ScanPage = GroupReader.ScanPage()
    /// In descending order of their heads.
    private var cursors: [ShardCursor] = []
    /// Of the page's pairs and the heads together.
    private var (count, bytes): (Int, Int) = (0, 0)

    init(reader: GroupReader, limit: Int, bytesMax: Int, keysOnly: Bool) {
        (self.reader, self.limit, self.bytesMax, self.keysOnly) = (reader, limit, bytesMax, keysOnly)
    }

    private func fillsPage(count: Int, bytes: Int) -> Bool { count >= limit || count > 0 && bytes >= bytesMax }

    mutating func finish() throws(EngineError) -> GroupReader.ScanPage {
        page.pairs.reserveCapacity(count)
        while let first = cursors.popLast() {
            page.pairs.append(first.head)
            if first.head.expiry != .max {
                page.expiries[first.shard] = min(first.head.expiry, page.expiries[first.shard] ?? .max)
            }
            if cursors.isEmpty, assumesMore(in: first) { page.more = true } else { try advance(first) }
        }
        return page
    }

    /// After the page's last key, finding out whether there is another one could read a large value.
    private func assumesMore(in source: ShardCursor) -> Bool {
        keysOnly && bytes >= bytesMax && source.cursor?.valueBytesRead ?? 0 > 0
    }

    mutating func advance(_ source: ShardCursor) throws(EngineError) {
        guard let cursor = source.cursor else { return }
        while try readHead(of: source, from: cursor) {
            guard cursor.isCostlyToKeep else { return insert(source) }
            let row = source.withoutCursor()
            insert(row)
            if cursors.first === row, assumesMore(in: source) { return page.more = true }
        }
    }

    /// Reads the next live pair. Returns false unless it can be part of the page.
    private mutating func readHead(of source: ShardCursor, from cursor: any Cursor) throws(EngineError) -> Bool {
        let (isFull, largest) = (fillsPage(count: count, bytes: bytes), cursors.first?.head.key)
        let (keysOnly, readBefore) = (keysOnly, cursor.valueBytesRead)
        var (expiry, isBeyondPage): (Milliseconds?, Bool) = (nil, false)
        repeat {
            let found: Void? = try cursor.next { row, record in
                let key = UnsafeRawBufferPointer(rebasing: row.dropFirst())
                expiry = source.readsRecords ? KeyRows.end(ofRecord: record) : nil
                isBeyondPage = isFull && (largest.map { compareKeys($0, key) < 0 } ?? true)
                if isBeyondPage || expiry ?? .max <= source.now ?? 0 { return }
                source.head = keysOnly ? KvPair(key: Array(key), value: []) : Self.pair(key, record, expiry)
            }
            guard found != nil else { return false }
            if expiry != nil, source.now == nil { source.now = try reader.time(of: source.shard) }
        } while expiry ?? .max <= source.now ?? 0
        guard !isBeyondPage else {
            page.more = true
            return false
        }
        let valueBytes = keysOnly ? cursor.valueBytesRead - readBefore : source.head.value.count
        source.headBytes = 1 + source.head.key.count + valueBytes
        return true
    }

    private mutating func insert(_ source: ShardCursor) {
        var (low, high) = (0, cursors.count)
        while low < high {
            let middle = (low + high) / 2
            if compareKeys(cursors[middle].head.key, source.head.key) > 0 { low = middle + 1 } else { high = middle }
        }
        cursors.insert(source, at: low)
        (count, bytes) = (count + 1, bytes + source.headBytes)
        while let largest = cursors.first, fillsPage(count: count - 1, bytes: bytes - largest.headBytes) {
            (count, bytes, page.more) = (count - 1, bytes - largest.headBytes, true)
            cursors.removeFirst()
        }
    }

    private static func pair(_ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer, _ expiry: Milliseconds?)
        -> KvPair
    {
        let type = KeyRows.type(ofFlags: record.first)
        var pair = KvPair(key: Array(key), value: type == .string ? Array(KeyRows.value(ofRecord: record)) : [])
        if type != .string { pair.type = type.name }
        (pair.expiry, pair.version) = (expiry ?? .max, KeyRows.version(ofRecord: record))
        return pair
    }
}
