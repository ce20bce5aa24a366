internal import Engines
package import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace
internal import Synchronization

/// A node's view of the shard map. It is only a hint: the replica checks ownership in the state that it reads or writes.
package final class ShardRoutes: Sendable {
    private let latest: Mutex<(map: ShardMap?, number: UInt64)> = Mutex((nil, 0))
    /// 0 until it is known. It never changes afterwards.
    private let count: Atomic<Int> = Atomic(0)

    package init() {}

    package var map: ShardMap? { latest.withLock { $0.map } }
    /// The highest map number received. Errors carry it, so that clients with an older map fetch a new one.
    package var number: UInt64 { latest.withLock { $0.number } }
    package var shardCount: Int? {
        if case let count = count.load(ordering: .relaxed), count > 0 { count } else { nil }
    }

    func adopt(_ map: ShardMap) {
        latest.withLock { $0 = (map, max($0.number, map.number)) }
        _ = count.compareExchange(expected: 0, desired: map.shardCount, ordering: .relaxed)
    }

    /// Falls back to the stored count, which is available without the controller.
    func shardCount(in reader: GroupReader) throws(EngineError) -> Int? {
        if shardCount == nil, let stored = try reader.shardCount() { count.store(stored, ordering: .relaxed) }
        return shardCount
    }

    package func shard(of transaction: Transaction) -> ShardID? { shardCount.map { transaction.shard(of: $0) } }

    package func owner(of shard: ShardID?) -> GroupID? {
        shard.flatMap { shard in latest.withLock { $0.map?.row(shard)?.gid } }
    }
}
