internal import Bytes
internal import FlotillaClientCore
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// One pipelined Kv session with one node: whatever has queued goes into one frame; answers are matched by id.
/// `SessionWindow` decides who is told what.
final class SessionStream: StreamSpeaker {
    enum Waiter: Sendable {
        case task(UnsafeContinuation<AskOutcome, Never>)
        /// Called on any thread, and never blocks.
        case callback(@Sendable (AskOutcome) -> Void)

        fileprivate func tell(_ outcome: AskOutcome) {
            switch self {
            case .task(let continuation): continuation.resume(returning: outcome)
            case .callback(let callback): callback(outcome)
            }
        }
    }

    private struct State {
        var window = SessionWindow<Waiter>(isConnecting: true)
        var alarm: Task<Void, Never>?
        /// Taken from the outbox, and how many of them have gone into frames.
        var queued: [KvRequest] = []
        var sent = 0
        var bell: StreamBell?
        var rejection: Rejection?
        /// Forwarded batches of reads, by ID. Each returns true once its client is gone.
        var cancellable: [UInt64: @Sendable () -> Bool] = [:]
        var nextCancellation: Duration = .zero
    }

    private let state = Mutex(State())
    private let outbox = Outbox<KvRequest>(countMax: 65_536, bytesMax: 256 << 20)
    private let task: Mutex<Task<Void, Never>?>

    init(_ endpoint: Address, security: ClientSecurity) {
        task = Mutex(nil)
        let running = Task { [self] in await run(endpoint, security: security) }
        task.withLock { $0 = running }
    }

    var isBroken: Bool { state.withLock { $0.window.isBroken } }

    /// Sends the request under an id of the stream's, and waits for the answer.
    func send(_ request: KvRequest, _ patience: Patience, of call: KvCall) async -> AskOutcome {
        await withUnsafeContinuation { send(request, patience, of: call, for: .task($0)) }
    }

    func send(_ request: KvRequest, _ patience: Patience, of call: KvCall, for waiter: Waiter) {
        var request = request
        let (isAbandoned, isLate) = (call.cancelsRead, call.withdrawsWrite)
        let id = state.withLock { state -> UInt64? in
            guard let ticket = state.window.send(waiter, patience, withdrawIf: isLate, now: ClientClock.now) else {
                return nil
            }
            if let alarm = ticket.alarm { set(alarm, &state) }
            if let isAbandoned, case .batch = request.body { state.cancellable[ticket.id] = isAbandoned }
            return ticket.id
        }
        guard let id else { return waiter.tell(.notSent) }
        request.id = id
        guard outbox.push(request, bytes: request.payloadBytes) else {
            state.withLock { state in
                state.cancellable[id] = nil
                return state.window.refused(id)
            }?.tell(.notSent)
            return
        }
        state.withLock { $0.bell }?.ring()
    }

    private func run(_ endpoint: Address, security: ClientSecurity) async {
        await call(CallPath.session, at: endpoint, security: security.outgoing, routes: security.routes)
        outbox.close()
        Self.tell(
            state.withLock { state in
                state.alarm?.cancel()
                state.cancellable = [:]
                let told: [SessionWindow<Waiter>.Told] = state.window.failed()
                guard let rejection: Rejection = state.rejection else { return told }
                return told.map { ($0.waiter, .rejected(rejection)) }
            })
    }

    private static let alarmsApart: Duration = .milliseconds(20)
    private static let cancellationInterval: Duration = .milliseconds(100)
    private static let frameBytesMax = 1 << 20

    /// The window's one alarm. Under the lock, so that an earlier one is never replaced by a later one.
    private func set(_ alarm: Duration, _ state: inout State) {
        state.alarm?.cancel()
        state.alarm = Task { [weak self] in
            guard await ClientClock.sleep(until: alarm) else { return }
            self?.tellTime()
        }
    }

    private func tellTime() {
        Self.tell(
            state.withLock { state in
                let (told, alarm) = state.window.time(ClientClock.now)
                if !told.isEmpty { state.cancellable = state.cancellable.filter { state.window.isWaiting($0.key) } }
                // Not for each of many deadlines that are near each other.
                if let alarm { set(max(alarm, ClientClock.now + Self.alarmsApart), &state) }
                return told
            })
    }

    private static func tell(_ told: [SessionWindow<Waiter>.Told]) {
        for (waiter, outcome) in told { waiter.tell(outcome) }
    }

    func close() {
        outbox.close()
        task.withLock { $0?.cancel() }
    }

    // MARK: - The stream

    func begin(_ bell: StreamBell) {
        state.withLock { state in
            state.bell = bell
            state.window.connected(now: ClientClock.now)
        }
    }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let responses = try KvFrames.responses(in: message)
        let now = ClientClock.now
        let (told, abandoned) = state.withLock { state in
            if !state.cancellable.isEmpty { for response in responses { state.cancellable[response.id] = nil } }
            return (state.window.received(responses, now: now), Self.takeAbandoned(&state, now))
        }
        Self.tell(told)
        for id in abandoned where outbox.push(KvRequest(id: id, config: 0, body: .cancellation), bytes: 0) {
            state.withLock { $0.bell }?.ring()
        }
    }

    /// No timer is needed, because a leader sends keepalives while a batch is pending.
    private static func takeAbandoned(_ state: inout State, _ now: Duration) -> [UInt64] {
        guard !state.cancellable.isEmpty, now >= state.nextCancellation else { return [] }
        state.nextCancellation = now + cancellationInterval
        var abandoned: [UInt64] = []
        for (id, isAbandoned) in exchange(&state.cancellable, with: [:]) {
            if isAbandoned() { abandoned.append(id) } else { state.cancellable[id] = isAbandoned }
        }
        return abandoned
    }

    func speak(into message: inout ByteWriter) -> Bool {
        while true {
            guard let requests = state.withLock({ nextFrame(&$0) }) else { return false }
            if requests.isEmpty { continue }
            KvFrames.append(requests, to: &message)
            return true
        }
    }

    /// So many requests as fit into a frame, at least one, but for those that their callers have given up while others were
    /// written; `nil`: nothing has queued.
    private func nextFrame(_ state: inout State) -> [KvRequest]? {
        if state.sent == state.queued.count { (state.queued, state.sent) = (outbox.drainNow() ?? [], 0) }
        guard state.sent < state.queued.count else { return nil }
        var (end, bytes) = (state.sent, 0)
        while end < min(state.queued.count, state.sent + KvFrames.requestsMax),
            end == state.sent || bytes + state.queued[end].payloadBytes <= Self.frameBytesMax
        {
            bytes += state.queued[end].payloadBytes
            end += 1
        }
        defer { state.sent = end }
        let isAll = state.sent == 0 && end == state.queued.count
        return state.window.taken(isAll ? state.queued : Array(state.queued[state.sent..<end]))
    }

    func heardAll(_ failure: RPCError?) {
        state.withLock { $0.rejection = failure.flatMap { Rejection($0, isSession: true) } }
    }

    func end() { state.withLock { $0.bell = nil } }
}
