internal import Engines
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Connects the request pipeline to this node's replica of a shard group.
final class LocalGroup: GroupReplica {
    let node: Node<GroupMachine>
    let source: SourceHandler
    let target: TargetHandler
    let routes: ShardRoutes = ShardRoutes()
    let hotKeys: HotKeys = HotKeys()
    let waitLinks: RelayLinks
    // Copies that save the hot path a lookup in the generic `node`.
    let layout: GroupLayout
    let space: SpaceAccount
    private let (metrics, fence, integrity): (NodeMetrics, NodeFence, ReplicaIntegrity)
    private let reportedVersion: CachedVersion
    private let scriptThreads: (writing: ScriptThread, reading: ScriptThread) = (ScriptThread(), ScriptThread())

    init(node: Node<GroupMachine>, source: SourceHandler, target: TargetHandler, controllerVersion: CachedVersion) {
        reportedVersion = controllerVersion
        (self.node, self.source, self.target) = (node, source, target)
        (layout, metrics, fence, integrity) = (node.layout, node.metrics, node.fence, node.integrity)
        space = node.space.account
        waitLinks = RelayLinks(from: node.options.address, security: node.options.outgoing) { node.clusterID }
    }

    var map: ShardMap? { routes.map }
    var address: String { node.options.address }
    var isLeader: Bool { node.host?.isLeader == true }
    var time: GroupTime? { node.host?.time }
    var knownVersion: ClusterVersion { node.knownVersion }
    var activeVersion: ClusterVersion { (try? node.activeVersion()) ?? knownVersion }
    var controllerVersion: ClusterVersion { reportedVersion.value }
    var mayThrottle: Bool { source.waiting.mayThrottle }

    func notLeader() -> KvError { node.notLeader() }
    func snapshot() throws(EngineError) -> any ReadSnapshot { try node.engine.snapshot() }
    func send(_ message: WaitMessage, to node: String) { waitLinks.send([.blocking(message)], to: node) }
    func whenDecided(_ shard: ShardEpoch, _ done: @escaping WaitingRequests.Waiter) {
        source.waiting.whenDecided(shard, done)
    }

    func admits(_ bytes: Int, to shard: ShardID, orLater later: @escaping WaitingRequests.Write) -> Bool {
        source.waiting.admits(bytes, to: shard, orLater: later)
    }

    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        (lane == .writing ? scriptThreads.writing : scriptThreads.reading).run(body)
    }

    func departure(of shard: ShardID) -> (reason: String?, owner: ShardOwner?) {
        (node.obstacle?.sentence, source.waiting.owner(of: shard))
    }

    func fencing(of shard: ShardID?) -> KvError? {
        fence.refusal(of: shard) ?? integrity.refusal(of: shard).map { isLeader ? $0 : notLeader() }
    }

    /// Another replica may have an intact copy, and takes over the leadership.
    func unreadable(_ error: EngineError) -> KvError {
        if error == .closed { return node.unavailable() }
        node.host?.noteDamage(error)
        guard case .corruption = error, let voters = node.host?.status.membership.voters.count, voters > 1 else {
            return KvError(.internal, error.description)
        }
        return KvError(.unavailable, "\(error); retry on another replica", retryAfterMilliseconds: 50)
    }

    // MARK: - Raft

    func submit(_ entries: [[UInt8]], for writes: [Request], reads: [Request], to pipeline: RequestPipeline) {
        guard let host = node.host else {
            for request in writes { pipeline.applied(request, .failure(node.unavailable())) }
            for request in reads { pipeline.reroute(request, after: node.unavailable()) }
            return
        }
        host.submit(entries, reads: clientReads(reads, pipeline)) { pipeline.applied(writes[$0], self.convert($1)) }
    }

    func submit(followerReads reads: [Request], to pipeline: RequestPipeline) {
        guard let host = node.host else { return submit([], for: [], reads: reads, to: pipeline) }
        host.submit(followerReads: clientReads(reads, pipeline))
    }

    func propose(
        _ entries: [[UInt8]], isUrgent: Bool, done: @escaping @Sendable (Int, Result<GroupReply, KvError>) -> Void
    ) {
        guard let host = node.host, let last = entries.indices.last else {
            for index in entries.indices { done(index, .failure(node.unavailable())) }
            return
        }
        if last > 0 { host.submit(entries.dropLast(), reads: []) { done($0, self.convert($1)) } }
        host.propose(entries[last], isUrgent: isUrgent) { done(last, self.convert($0)) }
    }

    var appliedIndex: LogIndex { node.host?.status.applied ?? 0 }

    func confirmScripts(after index: LogIndex, done: @escaping @Sendable (Bool) -> Void) {
        node.host?.confirmResults(after: index, done) ?? done(false)
    }

    func read(_ body: @escaping @Sendable ((any ReadView)?) -> Void) {
        guard let host = node.host else { return body(nil) }
        host.read { if case .ready(let snapshot) = $0 { body(snapshot) } else { body(nil) } }
    }

    @inline(__always)
    private func convert(_ result: ProposalResult<GroupReply>) -> Result<GroupReply, KvError> {
        switch result {
        case .applied(_, let reply): .success(reply)
        case .notLeader: .failure(notLeader())
        case .busy: .failure(.overloaded)
        case .unknown: .failure(KvError(.outcomeUnknown, "leadership was lost before the write was answered"))
        }
    }

    private func clientReads(_ reads: [Request], _ pipeline: RequestPipeline) -> [ClientRead] {
        let read: @Sendable (Int, ReadResult, ReplyBatch?) -> Bool = { [self] index, result, replies in
            switch result {
            case .notLeader: pipeline.reroute(reads[index], after: notLeader())
            case .busy: pipeline.reroute(reads[index], after: .overloaded)
            case .failed(let error): pipeline.reroute(reads[index], after: KvError(.internal, error.description))
            case .ready(let snapshot):
                do throws(EngineError) {
                    try pipeline.read(reads[index], GroupReader(layout, in: snapshot), deferring: replies?.add)
                } catch {
                    // The row cache lacks a row. The host calls again with an engine snapshot.
                    if error == ClientRead.notInMemory { return false }
                    pipeline.reroute(reads[index], after: unreadable(error))
                }
            }
            return true
        }
        return reads.indices.map { ClientRead(at: $0, batching: read) }
    }

    // MARK: - Metrics

    func count(_ request: Request, executed: Int, error: KvError?) {
        let now = HostClock.nanoseconds()
        func record(_ operation: NodeMetrics.Operation, _ shard: ShardID?) {
            let pending = NodeMetrics.Pending(operation: operation, shard: shard, start: request.start)
            metrics.answered(pending, error, at: now)
        }
        func record(_ transaction: Transaction) {
            record(NodeMetrics.Operation(transaction), routes.shard(of: transaction))
            if error == nil { sample(transaction) }
        }
        func sample(_ transaction: Transaction) {
            hotKeys.note(isWrite: !transaction.isRead) {
                transaction.commands[Int(now % UInt64(transaction.commands.count))].key
            }
        }
        if let single = request.single { return record(single) }
        switch request.operation {
        case .execute(let batch) where error != nil: record(batch.first)
        case .execute(let batch):
            metrics.executed(
                executed, of: batch, shardCount: routes.shardCount, nanoseconds: now - min(now, request.start))
            for index in 0..<executed { sample(batch[index]) }
        case .scan(let scan):
            record(.scan, scan.shards == nil ? request.shard : nil)
            if error == nil, let shards = scan.shards { metrics.scanned(shards) }
        case .listSessions, .closeSession, .clear, .history: break
        }
    }
}
