internal import Bytes
internal import FlotillaListeners
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// A `Call` of the Kv service: one request, which is served once its client has ended, and one answer.
final class KvUnaryCall: StreamSpeaker {
    /// A shorter answer is covered by the stream's own share.
    private static let countedBytesMin = 4 << 10

    private struct State {
        var bell: StreamBell?
        /// `.some(nil)`: it names no operation.
        var request: KvRequest??
        /// What its client has called it.
        var id: UInt64 = 0
        var answer: KvResponse?
        /// Of the request, and then of the answer until the stream has it.
        var lease: MemoryLease?
        var status: CallStatus?
    }

    private let calls: UnaryCalls
    private let account: StreamAccount
    let caller: Caller
    private let state = Mutex(State())

    init(among calls: UnaryCalls, _ account: StreamAccount, from caller: Caller) {
        self.calls = calls
        self.account = account
        self.caller = caller
    }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let request: KvRequest?
        do { request = try KvFrames.request(message) } catch {
            throw RPCError(code: .invalidArgument, message: "the request can't be read")
        }
        try state.withLock { state in
            guard case .none = state.request else { throw RPCError.notOneRequest }
            (state.request, state.id, state.lease) = (.some(request), request?.id ?? 0, account.takeMessage())
        }
    }

    func heardAll(_ failure: RPCError?) {
        let (said, bell, isCounted) = state.withLock { ($0.request.take(), $0.bell, $0.lease != nil) }
        guard let said, failure == nil else { return change { $0.status = .failed(failure ?? .notOneRequest) } }
        guard let request = said else { return answer(KvService.unknownOperation(0)) }
        if let bell, !isCounted { calls.add(self, request, bell) } else { calls.serveAlone(self, request) }
    }

    /// Whatever its id is. Never blocks; any thread may call it.
    func answer(_ response: KvResponse) {
        if caller.hasExpired { return change { $0.status = .failed(.deadlineExceeded) } }
        if case .failed(let error) = response.result { return change { $0.status = .failed(RPCError(error)) } }
        let lease = response.payloadBytes < Self.countedBytesMin ? nil : account.charge(response.payloadBytes)
        change { state in
            var answer = response
            answer.id = state.id
            (state.answer, state.lease) = (answer, lease)
        }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            return state.bell
        }?.ring()
    }

    var isFull: Bool { account.isFull }

    func speak(into message: inout ByteWriter) -> Bool {
        guard let answer = state.withLock({ $0.answer.take() }) else { return false }
        KvFrames.append(answer, to: &message)
        state.withLock { ($0.status, $0.lease) = (.ok, nil) }
        return true
    }

    var status: CallStatus? { state.withLock { $0.status } }

    func end() {
        caller.cancel()
        state.withLock { $0.bell = nil }
    }
}

extension RPCError {
    static let notOneRequest = RPCError(code: .invalidArgument, message: "a unary call takes exactly one request")
}
