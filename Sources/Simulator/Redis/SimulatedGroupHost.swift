internal import Engines
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Connects a group node's `RequestPipeline` to its replica.
final class SimulatedGroupHost: SimulatedHost, GroupReplica, @unchecked Sendable {
    /// Scripts for which this replica reports another result than the others.
    var divergentScripts: [LogIndex] = []
    var fence: Fence?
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
    var mayThrottle: Bool { node.desks.source.brake.isOn }

    func fencing(of shard: ShardID?) -> KvError? { fence?.refusal(of: shard) }
    func notLeader() -> KvError { node.notLeader }
    func snapshot() throws(EngineError) -> any ReadSnapshot { try replica.engine.snapshot() }

    func departure(of shard: ShardID) -> (reason: String?, owner: ShardOwner?) {
        (nil, node.desks.handOvers.owner(of: shard))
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
        guard isLeader else { return true }
        switch node.desks.admit({ later($1) }, of: bytes, to: shard, now: outbox.now) {
        case .taken: return true
        case .waits:
            emit { world, node in
                if !world.nodes[node].desks.source.brake.slows(shard) { world.report.curbed += 1 }
                world.setAlarmForBraked(node)
            }
        case .busy: later(false)
        }
        return false
    }

    func whenDecided(_ shard: ShardEpoch, _ done: @escaping @Sendable (MoveFate) -> Void) {
        emit { world, node in world.whenDecided(shard, on: node) { done($1) } }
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
                    for (asked, response) in readResponses ?? [] {
                        // The checks may read a damaged row that the request did not.
                        do { try world.respond(response, to: asked, readFrom: reader) } catch let error as EngineError {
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
                world.wait(isEarly ? .clientWrite(then) : .proposal(then), .propose(entry), on: node, isClient: !isUrgent)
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
