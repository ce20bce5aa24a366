public import FlotillaDataModel
internal import Keyspace

extension RedisDatabase {
    /// Completes the counts of the standalone databases that stopped early. Those in one shard get equal parts of
    /// its uncounted keys.
    ///
    /// - Parameters:
    ///   - counted: by database number.
    ///   - partial: the numbers of the databases whose count stopped early.
    ///   - shardKeys: the estimated number of keys, by shard number.
    /// - Returns: the sizes by database number.
    public static func estimateSizes(counted: [UInt64], partial: Set<Int>, shardKeys: [UInt64]) -> [UInt64] {
        guard !shardKeys.isEmpty else { return counted }
        let shards: [ShardID] = standalone.map { Slot.shard(of: $0.prefix, shardCount: shardKeys.count) }
        return counted.indices.map { number in
            guard partial.contains(number) else { return counted[number] }
            let neighbors = counted.indices.filter { shards[$0] == shards[number] }
            let total = shardKeys[shards[number].index]
            let uncounted = total - min(total, neighbors.reduce(0) { $0 + counted[$1] })
            return counted[number] + uncounted / UInt64(neighbors.count(where: partial.contains))
        }
    }
}
