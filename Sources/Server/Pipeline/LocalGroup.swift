internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// This node's replica of a shard group and its view of the shard map, as the pipeline's stages use them.
final class LocalGroup: Sendable {
    let node: Node<GroupMachine>
    let gid: GroupID
    let metrics: NodeMetrics
    let fence: NodeFence
    let integrity: ReplicaIntegrity
    let source: MoveSource
    let target: MoveTarget
    /// The newest config that this node has heard of: tells clients to ask again.
    let newestConfig = Mutex<UInt64>(0)
    /// Shards that this group serves already and whose source has not removed its copy yet.
    let collecting = Mutex<Set<ShardID>>([])
    /// 0 until it is known.
    private let cachedShardCount: Atomic<Int> = Atomic(0)
    private let newestMap = Mutex<ShardMap?>(nil)
    let logClock = LogClock()
    let hotKeys = HotKeys()
    let scripts: ScriptRunner = ScriptRunner()
    let writeGate: WriteGate = WriteGate()
    let writeObserver: WriteObserver = WriteObserver()
    /// With `Limits.transactionAnswersMax` it bounds what they hold to 576 MiB, and usually it is next to nothing.
    let longAnswers = AnswerGate(64, bytesMax: 64 << 20)

    init(node: Node<GroupMachine>, source: MoveSource, target: MoveTarget) {
        self.node = node
        gid = node.options.gid
        metrics = node.metrics
        fence = node.fence
        integrity = node.integrity
        self.source = source
        self.target = target
    }

    /// As the node last heard it.
    var map: ShardMap? { newestMap.withLock { $0 } }

    func note(_ map: ShardMap) {
        newestMap.withLock { $0 = map }
        newestConfig.withLock { $0 = max($0, map.number) }
        source.hear(map)
        // Fixed when a cluster begins.
        if map.shardCount > 0 {
            _ = cachedShardCount.compareExchange(expected: 0, desired: map.shardCount, ordering: .relaxed)
        }
        let own = map.moves.filter { $0.move.to == node.options.gid && $0.move.phase == .collecting }
        collecting.withLock { $0 = Set(own.map(\.shard)) }
    }

    var shardCount: Int? {
        let count: Int = cachedShardCount.load(ordering: .relaxed)
        return count > 0 ? count : nil
    }

    /// Falls back to the stored count, which is available without the controller.
    func shardCount(in reader: GroupReader) throws(EngineError) -> Int? {
        if shardCount == nil, let count = try reader.shardCount() { cachedShardCount.store(count, ordering: .relaxed) }
        return shardCount
    }

    func shard(of transaction: Transaction) -> ShardID? { shardCount.map { transaction.shard(of: $0) } }

    func owner(of shard: ShardID?) -> GroupID? { shard.flatMap { shard in newestMap.withLock { $0?.row(shard)?.gid } } }

    var isLeader: Bool { node.host?.status.role == .leader }

    /// The group has activated cluster version 3, so every node of the cluster can decode a command batch.
    var supportsBatches: Bool { node.knownVersion.supports(.commandBatches) }

    /// Like `supportsBatches`, but it reads the stored version while the cached one may be stale.
    var isAtVersion3: Bool { (try? node.activeVersion()) ?? .v2 >= .v3 }
}
