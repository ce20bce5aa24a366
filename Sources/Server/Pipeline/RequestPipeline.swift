internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost

/// The path of every key request:
///
///     decode ─ authorize ─ admit ─ route ─┬─ propose ─┬─ reply
///                                         ├─ read ────┤
///                                         └─ forward ─┘
///
/// Each stage is one file. No stage blocks, and every request gets exactly one response, on any thread.
final class RequestPipeline: Sendable {
    /// Requests that arrived together. They share one Raft round.
    struct Submission {
        let start: UInt64 = HostClock.nanoseconds()
        var entries: [[UInt8]] = []
        /// One for each entry.
        var writes: [Request] = []
        var reads: [Request] = []
        var followerReads: [Request] = []
        /// The last caller that was found to need neither key checks nor a session mask.
        var unrestricted: Caller?
    }

    /// `nil` on a controller node, which only forwards.
    let group: LocalGroup?
    let forwarder: Forwarder
    let access: AccessControl
    /// `--forward`.
    let forwardsByDefault: Bool
    let clusterID: @Sendable () -> [UInt8]

    init(group: LocalGroup?, options: ServeOptions, access: AccessControl, clusterID: @escaping @Sendable () -> [UInt8])
    {
        self.clusterID = clusterID
        self.group = group
        self.access = access
        forwarder = Forwarder(options)
        forwardsByDefault = options.forwardsRequests
    }

    /// Takes a request up to its proposal or read, which start with `submit`.
    ///
    /// - Returns: false if the request is queued, so that a later write could overtake it.
    @discardableResult
    func process(_ request: Request, in submission: inout Submission) -> Bool {
        request.start = submission.start
        locate(request)
        if let error = authorize(request, in: &submission) ?? admit(request) {
            reply(to: request, .failed(error))
            return true
        }
        return throttle(request, in: &submission) && route(request, in: &submission)
    }

    func submit(_ submission: inout Submission) {
        if !submission.followerReads.isEmpty, let group {
            submit(followerReads: exchange(&submission.followerReads, with: []), to: group)
        }
        guard let group, !submission.writes.isEmpty || !submission.reads.isEmpty else { return }
        let entries: [[UInt8]] = exchange(&submission.entries, with: [])
        let writes: [Request] = exchange(&submission.writes, with: [])
        let reads: [Request] = exchange(&submission.reads, with: [])
        guard let host = group.node.host else {
            for request in writes + reads { reroute(request, after: group.node.unavailable()) }
            return
        }
        let read: @Sendable (Int, ReadResult) -> Bool = { self.read(reads[$0], $1, in: group) }
        let clientReads: [ClientRead] = reads.indices.map { ClientRead(at: $0, read) }
        let done: @Sendable (Int, ProposalResult<GroupReply>) -> Void = { self.applied(writes[$0], $1, in: group) }
        guard group.writeGate.isClosed, !entries.isEmpty else { return host.submit(entries, reads: clientReads, done) }
        if !reads.isEmpty { host.submit([], reads: clientReads, done) }
        if !group.writeGate.pass(bytes: entries.reduce(0) { $0 + $1.count }, { host.submit(entries, reads: [], done) })
        {
            for request in writes { reroute(request, after: .overloaded) }
        }
    }

    private func submit(followerReads reads: [Request], to group: LocalGroup) {
        guard let host = group.node.host else {
            for request in reads { reroute(request, after: group.node.unavailable()) }
            return
        }
        let read: @Sendable (Int, ReadResult) -> Bool = { self.read(reads[$0], $1, in: group) }
        host.submit(followerReads: reads.indices.map { ClientRead(at: $0, read) })
    }

    func perform(_ operation: Request.Operation, for caller: Caller, forwards: Bool) async -> KvResponse.Result {
        await withCheckedContinuation { continuation in
            perform(operation, for: caller, forwards: forwards) { continuation.resume(returning: $0) }
        }
    }

    /// Processes one request by itself.
    func perform(
        _ operation: Request.Operation, for caller: Caller, forwards: Bool,
        done: @escaping @Sendable (KvResponse.Result) -> Void
    ) {
        var submission: Submission = Submission()
        process(Request(operation, forwards: forwards, id: 0, sink: CallbackSink(caller, done)), in: &submission)
        submit(&submission)
    }
}

private final class CallbackSink: ResponseSink {
    private let caller: Caller
    private let done: @Sendable (KvResponse.Result) -> Void

    init(_ caller: Caller, _ done: @escaping @Sendable (KvResponse.Result) -> Void) {
        self.caller = caller
        self.done = done
    }

    func send(_ response: KvResponse) { done(response.result) }
    func caller(of id: UInt64) -> Caller { caller }
}
