internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

/// Counts the keys and bytes of small shards for one status, and estimates those of the others.
struct ShardSizer {
    private static let shardRowsMax: Int = 1_000
    private static let shardBytesMax: UInt64 = 1 << 20
    /// A larger shard with few keys has large values or many tombstones. Both make a scan slow.
    private static let storedBytesMax: UInt64 = 4 << 20
    /// The sample cannot tell so few keys from none, so larger shards are scanned too.
    private static let (coarseKeysMax, coarseBytesMax): (UInt64, UInt64) = (256, 256 << 20)

    let reader: GroupReader
    let view: any ReadView
    let engine: any StorageEngine
    /// For all shards together, because dashboards ask every second.
    private(set) var rowsLeft: Int = 20_000
    private(set) var bytesLeft: Int = 8 << 20
    /// Counts that may end incomplete, before shards that appear too large are no longer tried.
    private(set) var missesLeft: Int = 2

    mutating func measure(_ row: inout ShardStatus, sessions: Int, isExact: Bool) throws {
        guard let family = try reader.family(row.shard) else { return }
        if isExact {
            (row.keys, row.bytes, _) = try reader.countKeys(of: row.shard, rowsMax: .max, bytesMax: .max)
            try view.scan(family, lower: [KeyRows.element], upper: [KeyRows.element + 1]) { key, value in
                row.bytes += UInt64(key.count + value.count)
                return true
            }
            return
        }
        let stored: FamilyStatistics = try engine.statistics(of: family)
        let sampled: UInt64? = try reader.estimatedKeys(in: family)
        // Without a sample, only the number of rows is known. A session has two.
        let rows: UInt64 = stored.keys - min(stored.keys, UInt64(sessions) * 2)
        row.keys = sampled ?? rows
        (row.bytes, row.keysEstimated) = (stored.bytes, true)
        let hasCollections: Bool = try view.get(family, key: [KeyRows.lastCollection]) != nil
        let isCoarse: Bool = sampled ?? .max <= Self.coarseKeysMax
        let isSmall: Bool = stored.bytes <= (isCoarse && rows > 0 ? Self.coarseBytesMax : Self.storedBytesMax)
        guard sampled ?? 0 <= 2 * Self.shardRowsMax, isSmall || hasCollections || sampled == nil, rowsLeft > 0,
            bytesLeft > 0
        else { return }
        let appearsTooLarge = sampled ?? 0 > Self.shardRowsMax
        guard !appearsTooLarge || missesLeft > 0 else { return }
        let (keys, bytes, isComplete): (UInt64, UInt64, Bool) = try reader.countKeys(
            of: row.shard, rowsMax: Self.shardRowsMax, bytesMax: Self.shardBytesMax)
        rowsLeft -= isComplete ? Int(keys) : Self.shardRowsMax
        if !isComplete { missesLeft -= 1 }
        bytesLeft -= Int(bytes)
        if isCoarse {
            // A few large values. Compression understates their number, so the sample limits the correction.
            let extrapolated: UInt64 = min(rows, stored.bytes * keys / max(bytes, 1))
            row.keys = min(max(extrapolated, row.keys / 2), row.keys + Self.coarseKeysMax)
        }
        (row.keys, row.keysEstimated) = (isComplete ? keys : max(keys, row.keys), !isComplete)
        if isComplete, !hasCollections { row.bytes = bytes }
    }
}
