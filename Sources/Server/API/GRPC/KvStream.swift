internal import Bytes
internal import DequeModule
internal import FlotillaClientCore
internal import FlotillaListeners
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// One session of the Kv service. It is read on while what it owes
/// its client is bearable.
final class KvStream: StreamSpeaker, ResponseSink {
    private struct State {
        /// Answers that have not left.
        var answers: Deque<KvResponse> = []
        /// Requests whose answers have not left.
        var owed = 0
        /// Of answers that have not left.
        var bytes = 0
        /// Of these, what the ledger knows: it is told in steps, not of every small answer.
        var charged = 0
        /// Of requests that are being served.
        var serving = 0
        /// The client has said all that it will say.
        var isFinal = false
        /// Nobody is left to be answered.
        var isAbandoned = false
        /// The client can't be understood.
        var failure: RPCError?
        /// While the session isn't read on, the client may fill the window that it was promised.
        var window: MemoryLease?
        var isHeld = false
        var hasKeepaliveTimer: Bool = false
        var isKeepaliveDue: Bool = false
        /// The callers of pending batches without a session, by ID.
        var cancellable: [UInt64: Caller] = [:]
        var bell: StreamBell?
        /// Room for the answers that are being written.
        var room: [KvResponse] = []

        var isBearable: Bool {
            isAbandoned
                || owed < KvService.outstandingMax && bytes < KvService.outstandingBytesMax
                    && serving < KvService.servingBytesMax
        }

        var isSettled: Bool { isFinal && owed <= 0 }

        /// Whether the stream must hear of a change.
        mutating func hasNews() -> Bool {
            guard isHeld, isBearable else { return isSettled }
            (isHeld, window) = (false, nil)
            return true
        }
    }

    /// Answers in one message, unless a single one is longer.
    private static let messageBytesMax = 1 << 20
    private static let step = 1 << 16
    /// Well below the 1.5 s of silence after which a client resends its requests.
    private static let keepaliveInterval: Duration = .milliseconds(300)

    private let handler: any KvHandler
    private let account: StreamAccount
    let caller: Caller
    private let state = Mutex(State())
    /// Other clients' requests need no lock to find their caller.
    private let hasSentBatches: Atomic<Bool> = Atomic(false)

    init(_ handler: any KvHandler, _ account: StreamAccount, from caller: Caller) {
        self.handler = handler
        self.account = account
        self.caller = caller
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            return state.hasNews() ? state.bell : nil
        }?.ring()
    }

    // MARK: - Requests

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        var frame: KvFrames.Requests
        do { frame = try KvFrames.requests(in: message) } catch {
            throw RPCError(code: .invalidArgument, message: "the frame of requests can't be read: \(error)")
        }
        let lease = account.takeMessage()
        // Only Flotilla's own client sends batches, so no other client has to expect an empty frame.
        let hasBatch = frame.requests.contains { if case .batch = $0.body { true } else { false } }
        if hasBatch { applyCancellations(in: &frame.requests) }
        let startsTimer = state.withLock { state in
            state.owed += frame.count
            state.serving += lease?.bytes ?? 0
            return hasBatch && !exchange(&state.hasKeepaliveTimer, with: true)
        }
        if startsTimer { Task { await sendKeepalives() } }
        let reply: any ResponseSink = lease.map { CountedFrame(stream: self, lease: $0) } ?? self
        if !frame.unknown.isEmpty { reply.send(frame.unknown.map(KvService.unknownOperation)) }
        guard !frame.requests.isEmpty else { return }
        handler.handle(frame.requests, reply: reply)
    }

    /// Removes the cancellations from a frame, and makes its batches of reads cancellable.
    private func applyCancellations(in requests: inout [KvRequest]) {
        hasSentBatches.store(true, ordering: .relaxed)
        state.withLock { state in
            requests.removeAll { request in
                guard case .batch(_, nil) = request.body else { return false }
                let isCancellation = request.body == .cancellation
                if isCancellation {
                    state.cancellable[request.id]?.cancel()
                } else {
                    state.cancellable[request.id] = Caller(within: caller)
                }
                return isCancellation
            }
        }
    }

    /// While requests are pending on a leader, sends empty frames, so that the client does not repeat a slow request.
    private func sendKeepalives() async {
        while (try? await Task.sleep(for: Self.keepaliveInterval)) != nil {
            let isLeader = handler.isLeader
            let bell = state.withLock { state in
                state.hasKeepaliveTimer = state.owed > 0
                state.isKeepaliveDue = state.hasKeepaliveTimer && isLeader
                return state.hasKeepaliveTimer ? state.bell : nil
            }
            guard let bell else { return }
            bell.ring()
        }
    }

    /// What is owed is still sent.
    func heardAll(_ failure: RPCError?) { change { ($0.isFinal, $0.failure) = (true, failure) } }

    var listens: Bool {
        state.withLock { state in
            guard !state.isBearable else {
                state.window = nil
                return true
            }
            state.isHeld = true
            if state.window == nil { state.window = account.charge(MemoryBudget.windowBytes) }
            return false
        }
    }

    // MARK: - Answers

    func send(_ response: KvResponse) {
        let bell = state.withLock { state -> StreamBell? in
            if !state.cancellable.isEmpty { state.cancellable[response.id] = nil }
            guard !state.isAbandoned else { return nil }
            state.bytes += response.payloadBytes
            state.answers.append(response)
            // The credentials belong to the stream, so the client needs a new one to log in again.
            if case .failed(let error) = response.result, !state.isFinal, error.denial == .unauthenticated {
                (state.isFinal, state.failure) = (true, RPCError(error))
            }
            tell(&state)
            return state.bell
        }
        bell?.ring()
    }

    func isFull(for id: UInt64) -> Bool {
        state.withLock { $0.bytes >= KvService.outstandingBytesMax } || account.isFull
    }

    func caller(of id: UInt64) -> Caller {
        hasSentBatches.load(ordering: .relaxed) ? state.withLock { $0.cancellable[id] } ?? caller : caller
    }

    private func tell(_ state: inout State) {
        let known = state.bytes / Self.step * Self.step
        guard known != state.charged else { return }
        if known > state.charged {
            account.ledger.charge(known - state.charged, for: account.holder)
        } else {
            account.ledger.give(state.charged - known, from: account.holder)
        }
        state.charged = known
    }

    func speak(into message: inout ByteWriter) -> Bool {
        var (answers, bytes) = ([KvResponse](), 0)
        let isKeepaliveDue = state.withLock { state in
            if !state.answers.isEmpty { swap(&answers, &state.room) }
            while let next = state.answers.first, answers.isEmpty || bytes < Self.messageBytesMax {
                bytes += next.payloadBytes
                answers.append(next)
                state.answers.removeFirst()
            }
            return exchange(&state.isKeepaliveDue, with: false)
        }
        guard !answers.isEmpty else { return isKeepaliveDue }
        KvFrames.append(answers, to: &message)
        change { state in
            state.owed -= answers.count
            state.bytes -= min(bytes, state.bytes)
            tell(&state)
            // No more than a stream's own share of the budget covers.
            answers.recycle(bytesMax: 8 << 10)
            swap(&answers, &state.room)
        }
        return true
    }

    // MARK: - The end

    var status: CallStatus? { state.withLock { $0.isSettled ? CallStatus($0.failure) : nil } }

    /// The stream is broken, or its call over: nobody can be answered any more.
    func end() {
        caller.cancel()
        change { state in
            state.isAbandoned = true
            (state.answers, state.bytes) = ([], 0)
            tell(&state)
            state.window = nil
            state.bell = nil
        }
    }

    /// The bytes of one frame of requests, which are held until the last of its answers is there: whoever still owes one has
    /// this.
    private final class CountedFrame: ResponseSink {
        private let stream: KvStream
        private let lease: MemoryLease

        init(stream: KvStream, lease: MemoryLease) {
            self.stream = stream
            self.lease = lease
        }

        deinit {
            let bytes = lease.bytes
            stream.change { $0.serving -= bytes }
        }

        func send(_ response: KvResponse) { stream.send(response) }
        func caller(of id: UInt64) -> Caller { stream.caller(of: id) }
        func isFull(for id: UInt64) -> Bool { stream.isFull(for: id) }
    }
}
