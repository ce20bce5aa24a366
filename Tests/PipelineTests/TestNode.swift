import Engines
import FlotillaAuth
import FlotillaClientCore
import FlotillaDataModel
import FlotillaPipeline
import FlotillaRESP
import FlotillaSharding
import FlotillaSimulator
import Keyspace
import RaftLog

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// A `RequestPipeline` over one state machine. Nothing happens until the test calls `step` or `settle`.
final class TestNode: PipelineHost, GroupReplica, ScriptInterpreter, @unchecked Sendable {
    var nanoseconds: UInt64 = 1_000_000_000
    var wallTime: UInt64 = 1_000_000
    var authorizer = Authorizer(
        AuthPolicy(), isConfirmed: true, listener: .init(requiresTLS: false, allowsAnonymous: true))
    let clusterID = [UInt8](repeating: 1, count: 16)
    let pauses = PauseDetector()
    let layout: GroupLayout
    let address = "here"
    let mayThrottle = false
    var (isLeader, canRunScripts) = (true, true)
    let space = SpaceAccount(id: ReplicaID(1))
    var knownVersion: ClusterVersion
    var activeVersion: ClusterVersion
    var controllerVersion = ClusterVersion.v2
    var confirmsScripts = true
    var losses: [String] = []
    var knowsLeader = true
    var fencedShard: ShardID?
    /// Replaces the result of every proposal.
    var proposalError: KvError?

    private(set) var logged: [CommandBatch] = []
    private(set) var (reads, followerReads, scriptRuns, offloads) = (0, 0, 0, 0)
    var wrapSnapshot: (any ReadSnapshot) -> any ReadSnapshot = { $0 }
    var duringScript: () throws -> Void = {}
    /// The time between a proposal and its log stamp.
    var commitMilliseconds: UInt64 = 0
    var forwarded: [(request: ForwardedRequest, done: (KvResponse.Result) -> Void)] = []
    var sent: [(message: WaitMessage, node: String)] = []
    var wakeTimeouts: [() -> Void] = []
    /// The number of entries in each Raft round.
    private(set) var commits: [Int] = []
    var tasks: [() throws -> Void] = []
    private(set) lazy var pipeline = RequestPipeline(
        self, group: self, forwardsByDefault: false, historySignal: storage.machine.historyObserver as? HistorySignal,
        watchLimits: watchLimits)
    /// If set, timers wait for `runTimers` instead of advancing the clock.
    var timers: [(due: UInt64, body: () -> Void)]?
    private let watchLimits: WatchLimits

    private var turn: [() -> Void]?
    private var routes = RoutingTable()
    private let shardCount: Int
    private let engine = MemoryEngine()
    private let families: FamilyTable
    private var storage: GroupStorage<GroupMachine>

    /// It serves all shards. With two, the keys `b` and `c` are in shard 0, and `a` and `d` in shard 1.
    init(version: ClusterVersion = .newest, watchLimits: WatchLimits = WatchLimits(), shardCount: Int = 2) throws {
        (self.watchLimits, self.shardCount) = (watchLimits, shardCount)
        (knownVersion, activeVersion) = (version, version)
        families = try FamilyTable(engine: engine)
        layout = try families.layout(of: 7)
        var batch = WriteBatch()
        let member = Member(id: ReplicaID(1), address: address, incarnation: .init(high: 1, low: 1), standing: .voter)
        BootstrapRecord(clusterID: [1], gid: 7, membership: Membership(members: [member])).write(to: layout, in: &batch)
        try engine.write(batch, durability: .synced)
        storage = try GroupStorage.open(
            layout, machine: GroupMachine(historyObserver: HistorySignal()), in: engine.snapshot()
        ).storage
        try activate(version)
        for shard in (0..<shardCount).map({ ShardID(clamping: $0) }) {
            try apply(GroupCommand.adopt(.init(shard: shard, epoch: 1), shardCount: shardCount).encoded)
        }
        adopt(owner: 7, number: 1)
    }

    func activate(_ version: ClusterVersion) throws {
        try apply(GroupCommand.activateVersion(.init(version, prepared: [.init(high: 1, low: 1)])).encoded)
        activeVersion = version
    }

    func adopt(owner: GroupID, number: UInt64) {
        let map = ShardMap(
            number: number, clusterID: [1],
            groups: [7: .init(addresses: [address]), 8: .init(addresses: ["other"])],
            shards: Array(repeating: .init(gid: owner, epoch: 1), count: shardCount))
        pipeline.adopt(map)
        routes.adopt(map)
    }

    @discardableResult func apply(_ payload: [UInt8]) throws -> GroupReply {
        let index = storage.applied.position.index + 1
        var request = WriteRequest(serial: index)
        let entry = Entry(index: index, term: 1, kind: .command, stamp: wallTime, payload: payload)
        request.commands = [.init(entry: entry, token: index)]
        var batch = StorageBatch(view: try snapshot()) { [families] () throws(EngineError) in try families.take() }
        let reply = try storage.execute(request, in: &batch).replies[0].reply
        try engine.write(batch.batch, durability: .synced)
        return reply
    }

    /// Writes past the pipeline, like an entry that is already in the log.
    func put(_ key: String, _ value: String) throws {
        try apply(GroupCommand.write(key: bytes(key), .put(value: bytes(value)), nil).proposal)
    }

    func advance(milliseconds: UInt64) {
        wallTime += milliseconds
        nanoseconds += milliseconds * 1_000_000
    }

    func runTimers(milliseconds: UInt64) throws {
        for _ in 0..<milliseconds / 100 {
            advance(milliseconds: 100)
            let now = wallTime
            tasks += (timers ?? []).filter { $0.due <= now }.map { $0.body }
            timers?.removeAll { $0.due <= now }
            try settle()
        }
    }

    func reportSpace(_ level: SpaceReport.Level = .normal, budget: Int = 1 << 20, rowBytesMax: Int? = nil) throws {
        let expanded = try GroupReader(layout, in: snapshot()).expandedBytes()
        let report = SpaceReport(level, budgetBytes: budget, rowBytesMax: rowBytesMax, applied: appliedIndex)
        space.withLedger {
            $0.mark(commit: appliedIndex, released: $0.released, expanded: expanded, voters: [ReplicaID(1)])
            $0.record(report, of: ReplicaID(1), now: 0)
        }
    }

    /// Runs the tasks that are queued now.
    func step() throws { for task in exchange(&tasks, with: []) { try task() } }

    /// Runs until it is idle. A leader forwards to itself.
    func settle() throws {
        for _ in 0..<10_000 where !tasks.isEmpty || isLeader && !forwarded.isEmpty {
            for (request, done) in isLeader ? exchange(&forwarded, with: []) : [] {
                pipeline.handle(
                    [KvRequest(id: 0, config: 1, body: request.attempt(in: nil))],
                    reply: Sink(caller: Caller(.node, origin: .unknown), done))
            }
            try step()
        }
    }

    /// Sends a gRPC request, and returns its responses so far.
    func request(_ request: KvRequest, from caller: Caller = Caller(origin: .unknown)) throws -> [KvResponse.Result] {
        var results: [KvResponse.Result] = []
        pipeline.handle([request], reply: Sink(caller: caller) { results.append($0) })
        try settle()
        return results
    }

    private final class Sink: ResponseSink, @unchecked Sendable {
        let (caller, done): (Caller, (KvResponse.Result) -> Void)
        init(caller: Caller = Caller(origin: .unknown), _ done: @escaping (KvResponse.Result) -> Void) {
            (self.caller, self.done) = (caller, done)
        }
        func send(_ response: KvResponse) { done(response.result) }
        func caller(of id: UInt64) -> Caller { caller }
    }

    // MARK: - The pipeline's environment

    var time: GroupTime? {
        GroupTime(stamp: wallTime, earliest: wallTime, latest: wallTime, process: 1, monotonic: wallTime)
    }
    var appliedIndex: LogIndex { storage.applied.position.index }

    func confirmScripts(after index: LogIndex, done: @escaping @Sendable (Bool) -> Void) { done(confirmsScripts) }
    func reportLoss(from key: [UInt8], because reason: String) { losses.append(reason) }
    func fencing(of shard: ShardID?) -> KvError? { shard == fencedShard ? KvError(.wrongGroup, "fenced") : nil }
    func notLeader() -> KvError { KvError(knowsLeader ? .notLeader : .noLeader, "", leader: "other") }
    func unreadable(_ error: EngineError) -> KvError { KvError(.internal, error.description) }
    func departure(of shard: ShardID) -> (reason: String?, owner: ShardOwner?) { (nil, nil) }
    func admits(_ bytes: Int, to shard: ShardID, orLater later: @escaping @Sendable (Bool) -> Void) -> Bool { true }
    func whenDecided(_ shard: ShardEpoch, _ done: @escaping @Sendable (MoveFate) -> Void) { done(.open) }
    func snapshot() throws(EngineError) -> any ReadSnapshot { wrapSnapshot(try engine.snapshot()) }
    func send(_ message: WaitMessage, to node: String) { sent.append((message, node)) }
    func count(_ request: Request, executed: Int, error: KvError?) {}
    func read(_ body: @escaping @Sendable ((any ReadView)?) -> Void) { tasks.append { body(try self.snapshot()) } }

    func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse) -> Void) {
        forwarded.append((request, { done(KvResponse(id: 0, $0)) }))
    }

    func withRoutes(_ done: @escaping @Sendable (RoutingTable) -> Void) { done(routes) }

    func submit(_ entries: [[UInt8]], for writes: [Request], reads: [Request], to pipeline: RequestPipeline) {
        propose(entries, isUrgent: false) { pipeline.applied(writes[$0], $1) }
        for read in reads { if isLeader { evaluate(read) } else { pipeline.reroute(read, after: notLeader()) } }
    }

    func submit(followerReads reads: [Request], to pipeline: RequestPipeline) {
        followerReads += reads.count
        for read in reads { evaluate(read) }
    }

    private func evaluate(_ read: Request) {
        reads += 1
        tasks.append { [self] in try pipeline.read(read, GroupReader(layout, in: snapshot())) }
    }

    func propose(
        _ entries: [[UInt8]], isUrgent: Bool, done: @escaping @Sendable (Int, Result<GroupReply, KvError>) -> Void
    ) {
        if !entries.isEmpty { commits.append(entries.count) }
        for (index, entry) in entries.enumerated() {
            tasks.append { [self] in
                if let error = isLeader ? proposalError : notLeader() { return done(index, .failure(error)) }
                if case .execute(let batch, _) = try GroupCommand(encoded: entry) { logged.append(batch) }
                advance(milliseconds: commitMilliseconds)
                done(index, .success(try apply(entry)))
            }
        }
    }

    func offload(bytes: Int, _ body: @escaping @Sendable () -> Void) {
        offloads += 1
        tasks.append(body)
    }

    func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void) {
        if timers?.append((wallTime + milliseconds, body)) != nil { return }
        if milliseconds == WaitCoordinator.roundMillisecondsMax { return wakeTimeouts.append(body) }
        tasks += [{ self.advance(milliseconds: milliseconds) }, body]
    }

    func afterTurn(delay: UInt64, _ body: @escaping @Sendable () -> Void) {
        guard delay == 0 else { return after(milliseconds: delay / 1_000_000, body) }
        if turn?.append(body) == nil { body() }
    }

    /// Runs `body` as one turn of the event loop.
    func inOneTurn(_ body: () -> Void) {
        turn = []
        body()
        for end in turn.take() ?? [] { end() }
    }

    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        if canRunScripts { tasks.append { body(self) } }
        return canRunScripts
    }

    var cpuMilliseconds: UInt64 { wallTime }

    func check(_ source: [UInt8]) -> Reply? { nil }
    func checkLimits() {}

    func run(_ call: ScriptCall, host: @escaping ScriptInterpreter.Host) throws -> Reply {
        scriptRuns += 1
        try duringScript()
        return try SimpleScripts().run(call, host: host)
    }
}
