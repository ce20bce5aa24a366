package import Engines
package import FlotillaAuth
package import FlotillaClientCore
package import FlotillaRESP
package import FlotillaSharding
package import Keyspace
package import RaftLog

/// The clocks and the network of any node. The server and the simulator implement it. No method blocks.
package protocol PipelineHost: AnyObject, Sendable {
    /// Monotonic.
    var nanoseconds: UInt64 { get }
    /// In Unix milliseconds.
    var wallTime: UInt64 { get }
    var authorizer: Authorizer { get }
    var clusterID: [UInt8] { get }
    /// The host ticks it.
    var pauses: PauseDetector { get }

    /// Runs the request's `KvCall`.
    func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse) -> Void)
    /// Provides the routes that `forward` uses. They are empty if no shard map can be fetched.
    func withRoutes(_ done: @escaping @Sendable (RoutingTable) -> Void)
    /// Runs a computation on so many bytes apart from Raft and the event loop.
    func offload(bytes: Int, _ body: @escaping @Sendable () -> Void)
    func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void)
    /// Runs `body` once the current event loop has read from all its ready connections, and `delay` nanoseconds have passed.
    func afterTurn(delay: UInt64, _ body: @escaping @Sendable () -> Void)
    /// Reports that popped elements could not be requeued.
    func reportLoss(from key: [UInt8], because reason: String)
}

/// A process that can serve every command: a group node or a gateway. No method blocks.
package protocol ClusterPeer: AnyObject, Sendable {
    var address: String { get }
    /// A cached lower bound on the active cluster version.
    var knownVersion: ClusterVersion { get }

    /// Runs `body` later, apart from Raft and the event loop, one at a time per lane. Returns false if it cannot.
    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool
    /// The message may be lost.
    func send(_ message: WaitMessage, to node: String)
}

/// A managed host's gateway, which has no replica.
package protocol GatewayPeer: ClusterPeer {
    /// The error for all requests while the host is in no cluster.
    var refusal: KvError? { get }
}

/// A node's replica of a shard group. No method blocks. Each callback runs once, on any thread, also at a shutdown.
package protocol GroupReplica: ClusterPeer {
    var layout: GroupLayout { get }
    var isLeader: Bool { get }
    var time: GroupTime? { get }
    var space: SpaceAccount { get }
    var activeVersion: ClusterVersion { get }
    /// A lower bound on the controller's active version, which the group activates by itself.
    var controllerVersion: ClusterVersion { get }

    /// The redirect of a replaced owner or a quarantined copy.
    func fencing(of shard: ShardID?) -> KvError?
    func notLeader() -> KvError
    /// Reports a storage error, and returns the error for the client.
    func unreadable(_ error: EngineError) -> KvError
    /// Why the group does not serve a shard, and the group that took it over, if they are known.
    func departure(of shard: ShardID) -> (reason: String?, owner: ShardOwner?)

    /// Whether a migration may throttle writes.
    var mayThrottle: Bool { get }
    /// Returns false if the write is throttled. `later` then receives whether it was admitted.
    func admits(_ bytes: Int, to shard: ShardID, orLater later: @escaping @Sendable (Bool) -> Void) -> Bool
    /// Waits briefly for the end of a frozen shard's migration.
    func whenDecided(_ shard: ShardEpoch, _ done: @escaping @Sendable (MoveFate) -> Void)

    /// Starts one Raft round. Each request returns to the pipeline through `applied`, `read` or `reroute`.
    func submit(_ entries: [[UInt8]], for writes: [Request], reads: [Request], to pipeline: RequestPipeline)
    func submit(followerReads: [Request], to pipeline: RequestPipeline)
    /// Unlike in `submit`, the last entry completes only after the local engine has its writes.
    func propose(
        _ entries: [[UInt8]], isUrgent: Bool, done: @escaping @Sendable (Int, Result<GroupReply, KvError>) -> Void)
    /// It may lag behind the replica.
    var appliedIndex: LogIndex { get }
    /// Reports whether a quorum has the same results for the scripts that this replica has applied after `index`.
    func confirmScripts(after index: LogIndex, done: @escaping @Sendable (Bool) -> Void)
    /// A linearizable view on the leader, or `nil`.
    func read(_ body: @escaping @Sendable ((any ReadView)?) -> Void)
    /// The local state, which may be stale.
    func snapshot() throws(EngineError) -> any ReadSnapshot

    /// Records metrics. Without an error, the first `executed` transactions of the request count.
    func count(_ request: Request, executed: Int, error: KvError?)
}
