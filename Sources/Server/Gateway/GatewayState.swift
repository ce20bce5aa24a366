internal import Client
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaHashing
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTLS
internal import Keyspace
internal import Logging
internal import RaftHost
internal import Synchronization

/// A gateway's view of its cluster.
final class GatewayState: GatewayPeer, RedisBackend {
    private final class Shared: Sendable {
        let cluster: Mutex<Gateway.Cluster?> = Mutex(nil)
        var id: [UInt8] { cluster.withLock { $0?.id ?? [] } }
    }

    /// A host reserves these ports above its own for its replicas.
    private static let replicaPortOffsets: ClosedRange<Int> = 1...100

    static let starting: KvError = KvError(.unavailable, "the host is starting; retry")

    let options: ServeOptions
    let log: Logger
    let access: AccessControl
    let waitLinks: RelayLinks
    let routes: ShardRoutes = ShardRoutes()
    let work: OpenWork = OpenWork()
    let startedAt: UInt64 = HostClock.wall()
    let version: Mutex<ClusterVersion> = Mutex(ClusterFeature.managedHosts.version)
    /// The host belongs to a cluster, which may have no ID yet.
    private let isInitialized: Atomic<Bool> = Atomic(false)
    let controllerProblem: Mutex<String?> = Mutex(nil)
    let replicaCheck: Mutex<Gateway.ReplicaCheck?> = Mutex(nil)
    let areReplicasReady: Atomic<Bool> = Atomic(false)
    private let shared: Shared = Shared()
    private let scriptThread: ScriptThread = ScriptThread()

    init(_ options: ServeOptions, log: Logger) {
        (self.options, self.log) = (options, log)
        // Without a cluster there are no users, and an administrator must be able to initialize one.
        access = AccessControl(options, AuthPolicy(), isConfirmed: true, log: log)
        waitLinks = RelayLinks(from: options.address, security: options.outgoing) { [shared] in shared.id }
    }

    /// Returns whether the Redis mode or the rules of authentication have changed.
    @discardableResult
    func follow(_ new: Gateway.Cluster) -> Bool {
        isInitialized.store(true, ordering: .relaxed)
        guard !new.id.isEmpty else { return false }
        let (losesTrust, changesRouting) = (cluster == nil && options.tls != nil, redisRouting != new.redisRouting)
        if losesTrust { access.requireConfirmation() }
        shared.cluster.withLock { $0 = new }
        return losesTrust || changesRouting
    }

    var cluster: Gateway.Cluster? { shared.cluster.withLock { $0 } }
    var address: String { options.address }
    var clusterID: [UInt8] { shared.id }
    var map: ShardMap? { routes.map }
    var knownVersion: ClusterVersion { version.withLock { $0 } }
    var redisRouting: RedisRouting { shared.cluster.withLock { $0?.redisRouting ?? .standalone } }

    var refusal: KvError? {
        guard shared.cluster.withLock({ $0 == nil }) else { return nil }
        if let problem = controllerProblem.withLock({ $0 }) {
            return KvError(.unavailable, "the controller's replica on \(address) has failed: \(problem)")
        }
        if isInitialized.load(ordering: .relaxed) { return Self.starting }
        return KvError(.unavailable, "the host at \(address) is not initialized; run `flotilla init`, or check --join")
    }

    var status: NodeStatus {
        // Redis Cluster clients need a different, stable ID for each gateway.
        let id = Hashing.sha256(Array(address.utf8)).prefix(4).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        var status = NodeStatus(
            gid: .controller, id: id, address: address, role: .unknown, term: 0, commitIndex: 0, lastApplied: 0,
            firstIndex: 0, lastIndex: 0, leaderID: nil)
        (status.version, status.clusterID, status.startedAt) = (ServerVersion.current, clusterID, startedAt)
        status.engine = NodeStatus.gatewayEngine
        status.obstacle = refusal.map { NodeStatus.Obstacle(.unknown, $0.message) }
        return status
    }

    /// Managed replicas serve Redis clients only in cluster mode. Other nodes may always do so.
    var relayPeers: Set<String> {
        let gateways = cluster?.gateways ?? []
        if redisRouting == .cluster { return mappedNodes.union(gateways) }
        let hosts = Dictionary(grouping: gateways.compactMap { Address($0) }) { $0.host }
        return mappedNodes.filter { node in
            guard let node = Address(node), let candidates = hosts[node.host] else { return true }
            return !candidates.contains { Self.replicaPortOffsets.contains(node.port - $0.port) }
        }.union(gateways)
    }

    /// The group that serves Redis database 0 in standalone mode.
    var databaseZeroGroup: GroupID? {
        guard let map, map.shardCount > 0 else { return nil }
        return map[Slot.shard(of: RedisDatabase.standalone[0].prefix, shardCount: map.shardCount)].gid
    }

    /// `nil` for a node that an operator runs.
    func host(of replica: String) -> String? {
        guard let replica = Address(replica) else { return nil }
        return cluster?.gateways.first { gateway in
            Address(gateway).map { $0.host == replica.host && Self.replicaPortOffsets.contains(replica.port - $0.port) }
                == true
        }
    }

    func leaseGrantors(among peers: Set<String>) -> Set<String> { peers.subtracting(cluster?.gateways ?? []) }
    func send(_ message: WaitMessage, to node: String) { waitLinks.send([.blocking(message)], to: node) }

    /// A gateway only compiles scripts, which takes one lane.
    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        scriptThread.run(body)
    }

    /// Why the gateway itself cannot serve keys.
    private var servingProblem: String? {
        if work.isStopping { return "the host is stopping" }
        if let refusal { return refusal.message }
        guard access.authorizer.isConfirmed else { return Authorizer.unconfirmed.message }
        guard let map else { return "the host has not received the shard map yet" }
        return map.shards.contains { $0.gid == .none } ? "some shards have no group yet" : nil
    }

    /// By the latest check of the replicas. Sentinel clients do not wait for a new one.
    var wasReady: Bool { servingProblem == nil && areReplicasReady.load(ordering: .relaxed) }

    func readinessProblems() async -> [String] {
        if let servingProblem { return [servingProblem] }
        guard let check = replicaCheck.withLock({ $0 }) else { return [Self.starting.message] }
        return await check.problems()
    }
}
