package import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace
internal import Synchronization

/// The path of every key request:
///
///     decode ─ authorize ─ admit ─ route ─┬─ propose ─┬─ reply
///                                         ├─ read ────┤
///                                         └─ forward ─┘
///
/// Each stage is one file. No stage blocks, and every request gets exactly one response, on any thread. Time and I/O
/// come from `PipelineHost` and `GroupReplica`, so the simulator runs the same code.
package final class RequestPipeline: Sendable {
    /// Requests that arrived together. They share one Raft round.
    struct Submission {
        let start: UInt64
        var entries: [[UInt8]] = []
        /// One for each entry.
        var writes: [Request] = []
        var reads: [Request] = []
        var followerReads: [Request] = []
        /// The last caller that was found to need neither key checks nor a session mask.
        var unrestricted: Caller?
    }

    let host: any PipelineHost
    let pauses: PauseDetector
    let isSettling: @Sendable () -> Bool
    /// `nil` on a controller node or a gateway, which only forward.
    let group: (any GroupReplica)?
    let gateway: (any GatewayPeer)?
    package let waits: WaitCoordinator?
    let routes: ShardRoutes
    /// `--forward`.
    let forwardsByDefault: Bool
    package let work: OpenWork
    package let requeuer: Requeuer = Requeuer()
    package let cursors: SharedScanCursors
    let clusterScans: AnswerGate = AnswerGate(ClusterScan.concurrentMax)
    let watchLimits: WatchLimits
    let historyPolls: HistoryPolls = HistoryPolls()
    let expiryTimer: ExpiryTimer = ExpiryTimer()
    let logClock: LogClock = LogClock()
    let scripts: ScriptQueue = ScriptQueue(.writing)
    let readingScripts: ScriptQueue = ScriptQueue(.reading)
    let writeGate: WriteGate = WriteGate()
    /// With `Limits.transactionAnswersMax`, it bounds the results of writes in flight to 576 MiB.
    let largeResults: AnswerGate = AnswerGate()
    /// The same for forwarded writes. Each group has its own, so that an outage delays no other group.
    let forwardedLargeResults: Mutex<[GroupID: AnswerGate]> = Mutex([:])
    /// It holds at most one command per connection.
    let mergeQueue: Mutex<Merges> = Mutex(Merges(countMax: RequestPipeline.mergedCountMax))
    /// The space that a range delete needs is unknown before apply, so they run one at a time while space is short.
    let rangeDeletes: AnswerGate = AnswerGate(1)

    package init(
        _ host: any PipelineHost, group: (any GroupReplica)?, gateway: (any GatewayPeer)? = nil,
        routes: ShardRoutes = ShardRoutes(),
        forwardsByDefault: Bool, work: OpenWork = OpenWork(), historySignal: HistorySignal? = nil,
        watchLimits: WatchLimits = WatchLimits()
    ) {
        (self.work, self.gateway, self.watchLimits) = (work, gateway, watchLimits)
        (self.host, self.group, self.routes, self.forwardsByDefault) = (host, group, routes, forwardsByDefault)
        pauses = host.pauses
        isSettling = { host.pauses.isSettling(now: host.nanoseconds) }
        cursors = SharedScanCursors(startNanoseconds: host.nanoseconds)
        let peer: (any ClusterPeer)? = group ?? gateway
        waits = peer.map { WaitCoordinator(host, $0, group, routes) }
        historySignal?.connect { [weak self] in if let self { historyPolls.noteChanges($0, self) } }
    }

    package func adopt(_ map: ShardMap) {
        let isNew = routes.map?.number != map.number
        routes.adopt(map)
        // A migration's target needs the whole wait queue before it serves the keys.
        if isNew { waits?.renewAll() }
    }

    /// Call it every second. Returns the nodes whose clients wait here.
    package func tick() -> Set<String> {
        requeuer.retry(self)
        discardHistoryOnFullDisk()
        expiryTimer.tick(self)
        return waits?.tick() ?? []
    }

    /// Removes the shards' expired keys on time for the next few seconds.
    package func expirePromptly(in shards: [ShardID]) { expiryTimer.include(shards) }

    func newSubmission() -> Submission { Submission(start: host.nanoseconds) }

    /// Takes a request up to its proposal or read, which start with `submit`.
    ///
    /// - Returns: false if the request is queued, so that a later write could overtake it.
    @discardableResult
    func process(_ request: Request, in submission: inout Submission) -> Bool {
        request.start = submission.start
        locate(request)
        if !request.isRead, request.session == nil, request.routing != .remote { request.kind = .leaderWrite }
        work.begin(request.kind)
        if let error = authorize(request, in: &submission) ?? admit(request) {
            reply(to: request, .failed(error))
            return true
        }
        return throttle(request, in: &submission) && route(request, in: &submission)
    }

    func submit(_ submission: inout Submission) {
        guard let group else { return }
        if !submission.followerReads.isEmpty {
            group.submit(followerReads: exchange(&submission.followerReads, with: []), to: self)
        }
        guard !submission.writes.isEmpty || !submission.reads.isEmpty else { return }
        let entries = exchange(&submission.entries, with: [])
        let (writes, reads) = (exchange(&submission.writes, with: []), exchange(&submission.reads, with: []))
        group.submit(entries, for: writes, reads: reads, to: self)
    }

    // MARK: - Single requests

    package func execute(
        _ batch: CommandBatch, for caller: Caller, forwards: Bool,
        done: @escaping @Sendable (Result<CommandOutcome, KvError>) -> Void
    ) {
        start(.execute(batch), forwards, CallbackSink(caller, executed: { done(.success($0)) }) { done($0.outcome) })
    }

    /// For an operation other than `execute`.
    package func perform(_ operation: Request.Operation, for caller: Caller, forwards: Bool) async -> KvResponse.Result
    {
        await withCheckedContinuation { continuation in
            perform(operation, for: caller, forwards: forwards) { continuation.resume(returning: $0) }
        }
    }

    func perform(
        _ operation: Request.Operation, for caller: Caller, forwards: Bool,
        done: @escaping @Sendable (KvResponse.Result) -> Void
    ) {
        start(operation, forwards, CallbackSink(caller, executed: nil, done))
    }

    /// Returns the error reply if the source does not compile.
    package func compile(script source: [UInt8]) async -> Reply? {
        await withCheckedContinuation { continuation in
            scripts.enqueue(.check(source) { continuation.resume(returning: $0) }, self)
        }
    }

    private func start(_ operation: Request.Operation, _ forwards: Bool, _ sink: CallbackSink) {
        var submission = newSubmission()
        let request = Request(operation, forwards: forwards, id: 0, sink: sink)
        request.isClientPop = request.batch?.hasPop == true
        process(request, in: &submission)
        submit(&submission)
    }
}

private final class CallbackSink: ResponseSink {
    typealias Callback<Value> = @Sendable (Value) -> Void

    private let caller: Caller
    private let executed: Callback<CommandOutcome>?
    private let done: Callback<KvResponse.Result>

    init(_ caller: Caller, executed: Callback<CommandOutcome>?, _ done: @escaping Callback<KvResponse.Result>) {
        (self.caller, self.executed, self.done) = (caller, executed, done)
    }

    func send(_ response: KvResponse) { done(response.result) }
    func send(_ outcome: CommandOutcome, for id: UInt64) { executed?(outcome) ?? done(.failed(.unexpectedResult)) }
    func caller(of id: UInt64) -> Caller { caller }
}
