internal import Engines
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The outputs of request pipelines. They run inside a `World` method, so the world performs their outputs afterwards.
final class Outbox {
    var now: UInt64 = 0
    var effects: [(node: Int, life: UInt64, perform: (inout World) throws -> Void)] = []
}

/// The environment of one simulated process's `RequestPipeline`. The simulator has one thread.
final class SimulatedHost: PipelineHost, GroupReplica, @unchecked Sendable {
    let index: Int
    let authorizer: Authorizer = Authorizer(
        AuthPolicy(), isConfirmed: true, listener: .init(requiresTLS: false, allowsAnonymous: true))
    /// gRPC requests without a response.
    var openRequests: Int = 0
    /// The outcome of a pop or requeue is unknown for one of two accepted reasons: its session, which lasts only seconds
    /// here, has expired, or the node had no shard map and could not give it one.
    var hasLackedSession: Bool = false
    /// Scripts for which this replica reports another result than the others.
    var divergentScripts: [LogIndex] = []
    var fence: Fence?
    let space: SpaceAccount
    var gauge: SpaceGauge = SpaceGauge(headroomBytes: 0)
    /// The disk has space for only a few writes until then.
    var lowSpaceUntil: UInt64 = 0
    private unowned let node: WorldNode
    private let life: UInt64
    private let replica: SimulatedReplica<GroupMachine>
    private let outbox: Outbox

    init(_ node: WorldNode, index: Int, _ replica: SimulatedReplica<GroupMachine>, _ outbox: Outbox) {
        (self.node, self.index, life, self.replica, self.outbox) = (node, index, node.life, replica, outbox)
        space = SpaceAccount(id: node.id)
    }

    var isAlive: Bool { node.isUp && node.life == life }

    func emit(_ effect: @escaping (inout World, _ node: Int) throws -> Void) {
        outbox.effects.append((index, life, { [index] in try effect(&$0, index) }))
    }

    var nanoseconds: UInt64 { outbox.now * 1_000_000 }
    var wallTime: UInt64 { UInt64(World.epoch + Int64(outbox.now) + node.clockOffset) }
    var clusterID: [UInt8] { node.directory.cluster }
    var layout: GroupLayout { replica.layout }
    var address: String { node.address }
    var isLeader: Bool { replica.driver.core.isLeader }
    var time: GroupTime? { replica.driver.readTime(now: outbox.now) }
    var knownVersion: ClusterVersion { replica.machine.version }
    var activeVersion: ClusterVersion { knownVersion }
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

    func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse.Result) -> Void) {
        emit { world, node in
            try world.forward(request, from: node) { result in
                if request.needsOutcome, case .failed(let error) = result,
                    error.message.hasPrefix("the session expired")
                {
                    self.hasLackedSession = true
                }
                done(result)
            }
        }
    }

    func withRoutes(_ done: @escaping @Sendable (RoutingTable) -> Void) {
        emit { done($0.nodes[$1].frontEnd?.forwarder.state.routes ?? RoutingTable()) }
    }

    func reportLoss(from key: [UInt8], because reason: String) {
        if !hasLackedSession { emit { world, _ in try world.violate("a requeue fails: \(reason)") } }
    }

    func admits(_ bytes: Int, to shard: ShardID, orLater later: @escaping @Sendable (Bool) -> Void) -> Bool {
        guard isLeader else { return true }
        switch node.desks.admit({ later($1) }, of: bytes, to: shard, now: outbox.now) {
        case .taken: return true
        case .waits: emit { $0.setAlarmForBraked($1) }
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
                    if !isLeader { world.report.redis[.followerReads] += 1 }
                    try pipeline.read(request, GroupReader(layout, in: view))
                }
            }
            emit { $0.wait(waiter, kind, on: $1, isClient: true) }
        }
    }

    func propose(
        _ entries: [[UInt8]], isUrgent: Bool, done: @escaping @Sendable (Int, Result<GroupReply, KvError>) -> Void
    ) {
        for (index, entry) in entries.enumerated() {
            let waiter = WorldNode.Waiter.proposal { [hasMap = node.map != nil] _, result in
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
            emit { $0.wait(waiter, .propose(entry), on: $1, isClient: !isUrgent) }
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

    func offload(bytes: Int, _ body: @escaping @Sendable () -> Void) {
        emit { world, node in
            world.report.redis[.largeReplies] += 1
            world.after(world.delay(8), on: node) { _ in body() }
        }
    }

    func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void) {
        emit { world, node in world.after(milliseconds + world.delay(8), on: node) { _ in body() } }
    }

    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        emit { [outbox] world, node in
            world.after(world.delay(8), on: node) { world in
                // Scripts take time, so their proposals come later than their snapshot.
                let earlier = exchange(&outbox.effects, with: [])
                body(SimpleScripts())
                let outputs = exchange(&outbox.effects, with: earlier)
                world.after(world.delay(12), on: node) { _ in outbox.effects += outputs }
            }
        }
        return true
    }

    func send(_ message: WaitMessage, to address: String) {
        emit { [sender = self.address] world, node in
            guard let target = world.nodesByAddress[address] else { return }
            let (first, again) = world.arrivals(from: node, to: target)
            for case let arrival? in [first, again] {
                world.after(arrival - world.now, on: target) {
                    $0.frontEnd(of: target)?.pipeline.waits?.receive(message, from: sender)
                }
            }
        }
    }
}
