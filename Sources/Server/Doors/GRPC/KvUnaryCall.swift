internal import Admission
internal import Bytes
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// A `Call` of the Kv service: one request, which is served once its client has ended, and one answer.
final class KvUnaryCall: StreamSpeaker, ResponseSink {
    /// A shorter answer is covered by the stream's own share.
    private static let countedBytesMin = 4 << 10

    private struct State {
        var bell: StreamBell?
        /// `.some(nil)`: it names no operation.
        var request: KvRequest??
        var answer: KvResponse?
        /// Of the request, and then of the answer until the stream has it.
        var lease: MemoryLease?
        var status: CallStatus?
    }

    private let handler: any KvHandler
    private let account: StreamAccount
    private let origin: SessionOrigin
    private let state = Mutex(State())

    init(_ handler: any KvHandler, _ account: StreamAccount, from origin: SessionOrigin) {
        self.handler = handler
        self.account = account
        self.origin = origin
    }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let request: KvRequest?
        do { request = try KvFrames.request(message) } catch {
            throw RPCError(code: .invalidArgument, message: "the request can't be read")
        }
        try state.withLock { state in
            guard case .none = state.request else { throw RPCError.notOneRequest }
            (state.request, state.lease) = (.some(request), account.takeMessage())
        }
    }

    func heardAll(_ failure: RPCError?) {
        guard let said = state.withLock({ $0.request.take() }), failure == nil else {
            return change { $0.status = .failed(failure ?? .notOneRequest) }
        }
        guard let said else { return send([KvService.unknownOperation(0)]) }
        handler.handle([said.from(origin)], reply: self)
    }

    func send(_ responses: [KvResponse]) { if let response = responses.first { send(response) } }

    func send(_ response: KvResponse) {
        if case .failed(let error) = response.result { return change { $0.status = .failed(RPCError(error)) } }
        let lease = response.payloadBytes < Self.countedBytesMin ? nil : account.charge(response.payloadBytes)
        change { ($0.answer, $0.lease) = (response, lease) }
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

    func end() { state.withLock { $0.bell = nil } }
}

extension RPCError {
    static let notOneRequest = RPCError(code: .invalidArgument, message: "a call has one request")
}
