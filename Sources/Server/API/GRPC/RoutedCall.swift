internal import Bytes
internal import FlotillaAuth
internal import FlotillaListeners
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// Hands calls to grpc-swift's router and its generated code, each in a task.
struct RouterTransport: ServerTransport {
    typealias Bytes = [UInt8]
    typealias Handler = @Sendable (RPCStream<Inbound, Outbound>, ServerContext) async -> Void

    /// Bounded by the budget, in which each has its stream.
    fileprivate let calls = AsyncStream<RoutedCall>.makeStream()

    func listen(streamHandler: @escaping Handler) async {
        await withDiscardingTaskGroup { group in
            for await call in calls.stream { group.addTask { await call.run(streamHandler) } }
        }
    }

    func beginGracefulShutdown() { calls.continuation.finish() }
}

/// A call that grpc-swift serves: one request, which is all that our services take, and any number of answers.
final class RoutedCall: StreamSpeaker, ClosableRPCWriterProtocol {
    private struct State {
        var bell: StreamBell?
        var request: [UInt8]?
        var lease: MemoryLease?
        /// Its service goes on once the stream has taken it.
        var answers: [(message: [UInt8], taken: CheckedContinuation<Void, any Error>)] = []
        var status: CallStatus?
        var cancellation: ServerContext.RPCCancellationHandle?
    }

    /// The caller of the RPC that the current task serves.
    @TaskLocal static var principal: Principal = .anonymous

    private static let taskBytes = 8 << 10
    private static let gone = RPCError(code: .unavailable, message: "the stream has ended")

    private let method: MethodDescriptor
    private let metadata: Metadata
    private let router: RouterTransport
    private let account: StreamAccount
    private let authorized: AuthorizedCall
    /// Its task may outlast its stream, which a client can end at once.
    private let share: MemoryLease
    private let state = Mutex(State())

    init(
        _ method: MethodDescriptor, _ metadata: Metadata, _ router: RouterTransport, _ account: StreamAccount,
        _ authorized: AuthorizedCall
    ) {
        self.authorized = authorized
        self.method = method
        self.metadata = metadata
        self.router = router
        self.account = account
        share = account.charge(Self.taskBytes)
    }

    // MARK: - On the event loop

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let request = Array(message)
        try state.withLock { state in
            guard state.request == nil else { throw RPCError.notOneRequest }
            (state.request, state.lease) = (request, account.takeMessage())
        }
    }

    func heardAll(_ failure: RPCError?) {
        if let failure { return conclude(.failed(failure)) }
        if case .terminated = router.calls.continuation.yield(self) { finish() }
    }

    func speak(into message: inout ByteWriter) -> Bool {
        guard let answer = state.withLock({ $0.answers.isEmpty ? nil : $0.answers.removeFirst() }) else { return false }
        message.bytes = answer.message
        answer.taken.resume()
        return true
    }

    var status: CallStatus? { state.withLock { $0.answers.isEmpty ? $0.status : nil } }

    func end() {
        let (answers, cancellation) = state.withLock { state in
            state.bell = nil
            return (exchange(&state.answers, with: []), state.cancellation.take())
        }
        for answer in answers { answer.taken.resume(throwing: Self.gone) }
        cancellation?.cancel()
    }

    // MARK: - In its task

    fileprivate func run(_ handler: RouterTransport.Handler) async {
        await withServerContextRPCCancellationHandle { cancellation in
            let (request, isGone) = state.withLock { state in
                state.cancellation = cancellation
                return (state.request.take(), state.bell == nil)
            }
            guard !isGone else { return }
            do throws(KvError) { try authorized.begin() } catch { return conclude(.failed(RPCError(error))) }
            defer { authorized.end() }
            let parts = AsyncThrowingStream<RPCRequestPart<[UInt8]>, any Error> { parts in
                parts.yield(.metadata(metadata))
                if let request { parts.yield(.message(request)) }
                parts.finish()
            }
            await Self.$principal.withValue(authorized.principal) {
                await handler(
                    RPCStream(descriptor: method, inbound: .init(wrapping: parts), outbound: .init(wrapping: self)),
                    ServerContext(descriptor: method, remotePeer: "", localPeer: "", cancellation: cancellation))
            }
            finish()
            authorized.audit(request, state.withLock { $0.status })
        }
        finish()
    }

    func write(_ part: RPCResponsePart<[UInt8]>) async throws {
        switch part {
        // Our services have metadata only with errors.
        case .metadata: break
        case .status(let status, let metadata): conclude(CallStatus(RPCError(status: status, metadata: metadata)))
        case .message(let message):
            let lease = account.charge(message.count)
            defer { withExtendedLifetime(lease) {} }
            try await withCheckedThrowingContinuation { (taken: CheckedContinuation<Void, any Error>) in
                let bell = state.withLock { state in
                    if state.bell != nil { state.answers.append((message, taken)) }
                    return state.bell
                }
                if let bell { bell.ring() } else { taken.resume(throwing: Self.gone) }
            }
        }
    }

    func write(contentsOf parts: some Sequence<RPCResponsePart<[UInt8]>>) async throws {
        for part in parts { try await write(part) }
    }

    func finish() { conclude(.failed(Self.gone)) }
    func finish(throwing error: any Error) { finish() }

    /// The first one stands.
    private func conclude(_ status: CallStatus) {
        state.withLock { state -> StreamBell? in
            guard state.status == nil else { return nil }
            state.status = status
            return state.bell
        }?.ring()
    }
}
