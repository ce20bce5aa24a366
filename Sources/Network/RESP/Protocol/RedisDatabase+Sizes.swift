public import FlotillaDataModel
internal import Keyspace

extension RedisDatabase {
    /// Completes the counts of the standalone databases that stopped at `limit`. Those in one shard get equal parts of
    /// its uncounted keys.
    ///
    /// - Parameters:
    ///   - counted: by database number.
    ///   - limit: the highest count.
    ///   - shardKeys: the estimated number of keys, by shard number.
    /// - Returns: the sizes by database number.
    public static func estimateSizes(counted: [UInt64], limit: UInt64, shardKeys: [UInt64]) -> [UInt64] {
        guard !shardKeys.isEmpty else { return counted }
        let shards: [ShardID] = standalone.map { Slot.shard(of: $0.prefix, shardCount: shardKeys.count) }
        return zip(shards, counted).map { shard, count in
            guard count >= limit else { return count }
            let counts: [UInt64] = zip(shards, counted).filter { $0.0 == shard }.map { $0.1 }
            let total: UInt64 = shardKeys[Int(shard.rawValue)]
            let uncounted: UInt64 = total - min(total, counts.reduce(0, +))
            return count + uncounted / UInt64(counts.count(where: { $0 >= limit }))
        }
    }
}
