internal import Engines
internal import FlotillaSharding
internal import FlotillaTelemetry
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftLog

/// The node in which the server's migration, snapshot and repair code runs. The simulator has one thread.
final class SimulatedProcess: ShardNode, @unchecked Sendable {
    let node: WorldNode
    let scheduler: VirtualRuntime
    let storage: SimulatedFiles
    let raft: SimulatedRaft
    let (options, knobs): (World.Options, Knobs)
    let party: Party
    let locality: Locality
    let log: Logger
    let throttle: NodeThrottle
    let exports: ExportStore
    let transferSpace: TransferSpace
    let integrity: ReplicaIntegrity
    var settings: TransferSettings = TransferSettings()
    var leaderAddress: String = ""
    var openFetches: Int = 0
    /// Set on a shard group's node.
    var moves: (source: SourceHandler, target: TargetHandler)?
    private(set) var changeHandler: (@Sendable () -> Void)?
    private let alarms: NodeAlarms
    private let initialVersion: ClusterVersion

    init(_ index: Int, _ shell: ReplicaShell, in world: inout World) throws {
        let node = world.nodes[index]
        let scheduler = VirtualRuntime(node: index, life: node.life, seed: world.random.next(), world.outbox)
        (self.node, self.scheduler) = (node, scheduler)
        (options, knobs, initialVersion) = (world.options, world.knobs, world.initialVersion)
        party = Party(
            clusterID: world.groups[.controller].identity, gid: node.group, identity: world.groups[node.group].identity)
        locality = node.build < .v6 ? Locality() : world.locality(of: index)
        let handler = TraceLog(scheduler: scheduler, logLevel: world.trace == nil ? .error : .debug)
        log = Logger(label: node.name) { _ in handler }
        storage = SimulatedFiles(node, scheduler)
        raft = SimulatedRaft(node, shell, scheduler, world.options)
        // Simulated clients are too slow for the throttle to notice, so some runs report a saturated machine during faults.
        let saturates = world.options.seed % 5 == 4 && world.options.plant == nil
        throttle = NodeThrottle(limit: nil, scheduler) { [count = world.knobs.shardCount] in
            let isCrowded = saturates && count > 1 && !scheduler.outbox.isCalm
            let counts = [isCrowded ? scheduler.now : 0] + DurationHistogram().counts.dropFirst()
            let requests = DurationHistogram(counts: counts, sumNanoseconds: 0) ?? DurationHistogram()
            // With one shard, all requests are for the migrating one.
            return (requests, DurationHistogram(), count == 1 ? [scheduler.now] : [], isCrowded)
        }
        exports = ExportStore(scheduler, throttle)
        transferSpace = TransferSpace(SimulatedSpace(node, scheduler, seed: world.options.seed), scheduler)
        alarms = NodeAlarms(log: log)
        integrity = try ReplicaIntegrity(shell.engine, shell.layout, alarms: alarms)
    }

    func kill() {
        scheduler.kill()
        exports.removeAll()
        (moves, changeHandler) = (nil, nil)
    }

    var isTransferring: Bool { openFetches + exports.count > 0 }
    var id: ReplicaID { node.id }
    var incarnation: Incarnation { node.incarnation }
    var address: String { node.address }
    var runtime: any Runtime { scheduler }
    var files: any TransferFiles { storage }
    var calls: SimulatedPeers { SimulatedPeers(process: self) }
    var peers: any TransferPeers { calls }
    var witnesses: any ConsistencyPeers { calls }
    var engine: any StorageEngine { raft.shell.engine }
    var families: FamilyTable { raft.shell.familyTable }
    var layout: GroupLayout { raft.shell.layout }
    var replica: (any RaftReplica)? { raft }
    var preparedVersion: ClusterVersion { node.directory.prepared }

    func activeVersion() throws(EngineError) -> ClusterVersion {
        // Comparing replicas would hide some injected bugs from the invariants that must find them.
        guard options.plant == nil else { return .v2 }
        guard options.upgrades else { return initialVersion }
        let view = try node.disk.observed()
        defer { view.close() }
        return try ClusterVersion(of: layout, in: view)
    }

    func prepare(for version: ClusterVersion) async throws {
        let isPrepared: Bool = try await scheduler.suspend { $2(.success($0.prepare(version, on: $1))) }
        if !isPrepared { throw KvError(.failedPrecondition, "cannot prepare for version \(version)") }
    }

    func address(of member: Member) -> String { node.address(of: member) }
    func lastAddress(of peer: ReplicaID) -> String? { leaderAddress.isEmpty ? nil : leaderAddress }
    func unavailable() -> KvError { KvError(.unavailable, "the node is starting") }
    func beginReceiving(_ term: Term) -> UInt64? { node.core?.beginReceiving(term) }
    func isReceiving(_ turn: UInt64) -> Bool { node.core?.isReceiving(turn) == true }
    func endReceiving(_ turn: UInt64) { node.core?.endReceiving(turn) }
    func fencing(of shard: ShardID) -> KvError? { node.fence?.refusal(of: shard) }
    func noteIsKnown(_ isKnown: Bool) {}
    func onChange(_ body: @escaping @Sendable () -> Void) { changeHandler = body }

    func setAside(_ scope: CheckScope, foundAt index: LogIndex) throws -> String {
        try node.requireSpace(at: scheduler.now)
        return "set-aside"
    }

    private struct Condition: MemberCondition {
        var id: ReplicaID
        var locality: Locality
        var formats: [String]
        var newestVersion: ClusterVersion
        var blockedAt: LogIndex
        var isShortOfSpace: Bool
        var declinesLeadership: Bool
    }

    func condition(of member: Member) async -> (any MemberCondition)? {
        await condition(at: member.address, of: party.gid)
    }

    func condition(at address: String, of gid: GroupID) async -> (any MemberCondition)? {
        try? await calls.call("for its condition", at: address, timeout: settings.pollInterval) { peer in
            guard peer.party.gid == gid else { throw KvError(.failedPrecondition, "it is in another group") }
            let driver = peer.raft.shell.driver
            return Condition(
                id: peer.id, locality: peer.locality, formats: peer.engine.batchFormats, newestVersion: peer.node.build,
                blockedAt: driver.waitsFor == nil ? 0 : driver.core.applied + 1,
                isShortOfSpace: peer.node.fullUntil > peer.scheduler.now,
                declinesLeadership: peer.alarms[.damagedShard] != nil)
        }
    }

    func hasStorageProblem(_ member: Member) async -> Bool {
        let result = try? await calls.call("for its status", at: member.address, timeout: settings.pollInterval) {
            $0.raft.shell.driver.waitsFor == SnapshotRepair.waitName || $0.raft.shell.driver.isDiskFull
        }
        return result == true
    }

    func read<Value: Sendable>(isUrgent: Bool, _ body: @escaping @Sendable (any ReadSnapshot) throws -> Value)
        async throws -> Value
    {
        try await scheduler.suspend(isCancellable: false) { world, node, resume in
            guard !world.isEnding else { return }
            world.read(on: node) { _, view in resume(Result { try self.noticingDamage { try body(view.get()) } }) }
        }
    }

    func propose(_ command: GroupCommand) async throws -> GroupReply {
        try await scheduler.suspend(isCancellable: false) { world, node, resume in
            guard !world.isEnding else { return }
            world.propose(command.encoded, on: node) { world, result in
                switch result {
                case .success(.group(let reply)): resume(.success(reply))
                case .success: try world.violate("the state machine returned an unexpected result type")
                case .failure(let error): resume(.failure(error))
                }
            }
        }
    }
}

/// Copies a process's log to the trace. A source may raise an alarm only if its copy is damaged.
private struct TraceLog: LogHandler {
    let scheduler: VirtualRuntime
    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        scheduler.emit { world, node in
            world.note(node, "\(event.message)")
            if event.level >= .error { try world.checkMismatches(foundBy: node) }
            guard event.level == .critical, event.file.hasSuffix("\(SourceHandler.self).swift") else { return }
            if !world.silentDamage.affects(node) { try world.violate("\(world.nodes[node].name): \(event.message)") }
        }
    }
}
