internal import Engines
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Connects a group node's `RequestPipeline` to its replica.
final class SimulatedGroupHost: SimulatedHost, GroupReplica, @unchecked Sendable {
    /// Scripts for which this replica reports another result than the others.
    var divergentScripts: [LogIndex] = []
    let space: SpaceAccount
    var gauge: SpaceGauge = SpaceGauge(headroomBytes: 0)
    /// The disk has space for only a few writes until then.
    var lowSpaceUntil: UInt64 = 0
    /// Set while a read's snapshot is open.
    var readResponses: [(World.Request, KvResponse)]?
    private let replica: SimulatedReplica<GroupMachine>

    init(_ node: WorldNode, index: Int, _ replica: SimulatedReplica<GroupMachine>, _ outbox: Outbox) {
        (self.replica, space) = (replica, SpaceAccount(id: node.id))
        super.init(node, index: index, outbox)
    }

    var layout: GroupLayout { replica.layout }
    var isLeader: Bool { replica.driver.core.isLeader }
    var time: GroupTime? { replica.driver.readTime(now: outbox.now) }
    var knownVersion: ClusterVersion { replica.machine.version }
    var activeVersion: ClusterVersion { knownVersion }
    var controllerVersion: ClusterVersion { knownVersion }
    var mayThrottle: Bool { waiting?.mayThrottle == true }
    private var waiting: WaitingRequests? { node.process?.moves?.source.waiting }

    func fencing(of shard: ShardID?) -> KvError? {
        node.fence?.refusal(of: shard) ?? node.process?.integrity.refusal(of: shard).map { isLeader ? $0 : notLeader() }
    }

    func notLeader() -> KvError { node.notLeader }
    func snapshot() throws(EngineError) -> any ReadSnapshot { try replica.engine.snapshot() }

    func departure(of shard: ShardID) -> (reason: String?, owner: ShardOwner?) {
        (nil, waiting?.owner(of: shard))
    }

    func unreadable(_ error: EngineError) -> KvError {
        emit { try $0.noticeDamage($1, error) }
        return KvError(.unavailable, error.description)
    }

    func count(_ request: Request, executed: Int, error: KvError?) {
        guard error == nil, case .execute(let batch) = request.operation, executed < batch.count else { return }
        emit { world, _ in world.report.redis[.cutBatches] += 1 }
    }

    func admits(_ bytes: Int, to shard: ShardID, orLater later: @escaping @Sendable (Bool) -> Void) -> Bool {
        guard let waiting, !waiting.admits(bytes, to: shard, orLater: later) else { return true }
        if !waiting.throttle.hasAllowance(shard) { emit { world, _ in world.report.curbed += 1 } }
        return false
    }

    func whenDecided(_ shard: ShardEpoch, _ done: @escaping @Sendable (MoveFate) -> Void) {
        nonisolated(unsafe) var isDecided = false
        waiting?.whenDecided(shard) {
            isDecided = true
            done($0)
        }
        guard !isDecided, let row = node.map?[shard.shard], row.epoch >= shard.epoch, row.gid != node.group,
            row.gid != .none
        else { return }
        emit { world, _ in try world.violate("a request waits for \(shard), which group \(row.gid) owns") }
    }

    func submit(_ entries: [[UInt8]], for writes: [Request], reads: [Request], to pipeline: RequestPipeline) {
        propose(entries, isUrgent: false) { pipeline.applied(writes[$0], $1) }
        submit(reads, as: .read, to: pipeline)
    }

    func submit(followerReads: [Request], to pipeline: RequestPipeline) {
        submit(followerReads, as: .followerRead, to: pipeline)
    }

    private func submit(_ reads: [Request], as kind: World.Ask, to pipeline: RequestPipeline) {
        for request in reads {
            let waiter = WorldNode.Waiter.read { [self] world, result in
                switch result {
                case .failure(let error): pipeline.reroute(request, after: error)
                case .success(let view):
                    if !isLeader { world.report.followerReads += 1 }
                    let reader = GroupReader(layout, in: view)
                    readResponses = []
                    defer { readResponses = nil }
                    do throws(EngineError) { try pipeline.read(request, reader) } catch {
                        pipeline.reroute(request, after: unreadable(error))
                    }
                    let key: [UInt8]? = if case .execute(let batch) = request.operation { batch.first.key } else { nil }
                    for (asked, response) in readResponses ?? [] {
                        // The checks may read a damaged row that the request did not.
                        do { try world.respond(response, to: asked, read: key, in: reader) } catch let error
                            as EngineError
                        {
                            try world.noticeDamage(index, error)
                        }
                    }
                }
            }
            emit { [isLeader] world, node in
                guard world.options.plant == .followerReads || world.options.plant == .unconfirmedReads && isLeader
                else { return world.wait(waiter, kind, on: node, isClient: true) }
                let token = world.takeNumber()
                world.nodes[node].waiters[token] = waiter
                try world.readIsReady(token, node)
            }
        }
    }

    func propose(
        _ entries: [[UInt8]], isUrgent: Bool, done: @escaping @Sendable (Int, Result<GroupReply, KvError>) -> Void
    ) {
        for (index, entry) in entries.enumerated() {
            let then = { [hasMap = node.map != nil] (_: inout World, result: Result<MachineReply, KvError>) in
                if !hasMap, case .failure(let error) = result, error.code == .outcomeUnknown,
                    case .execute(let batch, nil)? = try? GroupCommand(encoded: entry), batch.hasPop
                {
                    self.hasLackedSession = true
                }
                done(
                    index,
                    result.flatMap {
                        if case .group(let reply) = $0 { .success(reply) } else { .failure(.unexpectedResult) }
                    })
            }
            emit { world, node in
                // The Redis and lock models must observe an entry before its result.
                let isEarly = !isUrgent && !world.options.usesRedis
                world.wait(
                    isEarly ? .clientWrite(then) : .proposal(then), .propose(entry), on: node, isClient: !isUrgent)
            }
        }
    }

    var appliedIndex: LogIndex { replica.driver.core.applied }

    func confirmScripts(after index: LogIndex, done: @escaping @Sendable (Bool) -> Void) {
        let diverges = divergentScripts.contains { $0 > index }
        let waiter = WorldNode.Waiter.read { [replica] world, result in
            let isConfirmed = (try? result.get()) != nil
            if isConfirmed, diverges, replica.driver.core.membership.quorum > 1 {
                try world.violate("a script is confirmed, although no quorum has its result")
            }
            done(isConfirmed)
        }
        emit { $0.wait(waiter, .confirmResults(after: index), on: $1) }
    }

    func read(_ body: @escaping @Sendable ((any ReadView)?) -> Void) {
        emit { world, node in world.wait(.read { body(try? $1.get()) }, .read, on: node, isClient: true) }
    }
}
