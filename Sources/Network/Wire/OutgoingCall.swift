internal import Bytes
internal import GRPCCore
internal import Synchronization

/// A call of grpc-swift's generated clients, between its tasks and its stream.
final class OutgoingCall: StreamSpeaker, ClosableRPCWriterProtocol {
    typealias Answer = RPCResponsePart<[UInt8]>
    /// Consumes each response on the event loop, so that none is copied or queued.
    typealias Sink = @Sendable (UnsafeRawBufferPointer) throws -> Void

    private struct State {
        var bell: StreamBell?
        /// Whoever writes behind another one waits until the stream has taken it.
        var requests: [(message: [UInt8], taken: CheckedContinuation<Void, any Error>?)] = []
        var hasAllRequests = false
        var unreadBytes = 0
        var isOver = false
        var denial: String?
    }

    /// Beyond this the window isn't opened.
    private static let unreadBytesMax = 1 << 20
    /// What an answer takes beside its bytes.
    private static let answerOverhead = 64
    private static let cancelled = RPCError(code: .cancelled, message: "the call was cancelled")

    private let start: @Sendable (OutgoingCall, Metadata) -> Void
    private let sink: Sink?
    private let departure = Departure.current
    private let parts = AsyncStream<Answer>.makeStream()
    private let state = Mutex(State())

    /// - Parameter start: finds it a stream, or concludes it.
    init(sink: Sink?, start: @escaping @Sendable (OutgoingCall, Metadata) -> Void) {
        (self.sink, self.start) = (sink, start)
        // Our services have metadata only with errors.
        parts.continuation.yield(.metadata([:]))
    }

    var isOver: Bool { state.withLock { $0.isOver } }

    /// The server's message, if it refused the caller's identity or rights.
    var denial: String? { state.withLock { $0.denial } }

    /// The first one stands. Nothing more leaves afterwards.
    func conclude(_ failure: RPCError?) {
        let left = state.withLock { state in
            exchange(&state.isOver, with: true) ? nil : (exchange(&state.requests, with: []), state.bell.take())
        }
        guard let (requests, bell) = left else { return }
        let status = Status(code: failure.map { Status.Code($0.code) } ?? .ok, message: failure?.message ?? "")
        parts.continuation.yield(.status(status, failure?.metadata ?? [:]))
        parts.continuation.finish()
        for request in requests { request.taken?.resume(throwing: Self.cancelled) }
        bell?.ring()
    }

    func cancel() { conclude(Self.cancelled) }

    // MARK: - On the event loop

    func begin(_ bell: StreamBell) { state.withLock { if !$0.isOver { $0.bell = bell } } }

    func speak(into message: inout ByteWriter) -> Bool {
        let request = state.withLock { state in
            if !state.requests.isEmpty { departure?.begin() }
            return state.requests.isEmpty ? nil : state.requests.removeFirst()
        }
        guard let request else { return false }
        message.bytes = request.message
        request.taken?.resume()
        return true
    }

    var status: CallStatus? {
        state.withLock { $0.isOver ? .failed(Self.cancelled) : $0.hasAllRequests && $0.requests.isEmpty ? .ok : nil }
    }

    var listens: Bool { state.withLock { $0.unreadBytes < Self.unreadBytesMax } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        if let sink { return try state.withLock { if !$0.isOver { try sink(message) } } }
        let bytes = message.count + Self.answerOverhead
        state.withLock { $0.unreadBytes += bytes }
        parts.continuation.yield(.message(Array(message)))
    }

    func heardAll(_ failure: RPCError?) {
        if let failure, failure.isDenial { state.withLock { $0.denial = failure.message } }
        conclude(failure)
    }

    func end() { conclude(RPCError(code: .unavailable, message: "the call ended before the response was complete")) }

    // MARK: - In its tasks

    func write(_ part: RPCRequestPart<[UInt8]>) async throws {
        switch part {
        case .metadata(let metadata): start(self, metadata)
        case .message(let message):
            try await withCheckedThrowingContinuation { (taken: CheckedContinuation<Void, any Error>) in
                let (isOver, waits, bell) = state.withLock { state in
                    let waits = !state.requests.isEmpty
                    if !state.isOver { state.requests.append((message, waits ? taken : nil)) }
                    return (state.isOver, waits, state.bell)
                }
                bell?.ring()
                if isOver { taken.resume(throwing: Self.cancelled) } else if !waits { taken.resume() }
            }
        }
    }

    func write(contentsOf parts: some Sequence<RPCRequestPart<[UInt8]>>) async throws {
        for part in parts { try await write(part) }
    }

    func finish() {
        state.withLock { state in
            state.hasAllRequests = true
            return state.bell
        }?.ring()
    }

    func finish(throwing error: any Error) { conclude(error as? RPCError ?? Self.cancelled) }

    /// They end with a status, or throw: what a cancelled task has read must not look like all of it.
    struct Answers: AsyncSequence, Sendable {
        let call: OutgoingCall

        func makeAsyncIterator() -> Iterator { Iterator(call: call, parts: call.parts.stream.makeAsyncIterator()) }

        struct Iterator: AsyncIteratorProtocol {
            let call: OutgoingCall
            var parts: AsyncStream<Answer>.Iterator
            var hasStatus = false

            mutating func next() async throws -> Answer? {
                guard !hasStatus else { return nil }
                guard !Task.isCancelled, let part = await parts.next() else { throw OutgoingCall.cancelled }
                if case .message(let message) = part { call.read(message.count) }
                if case .status = part { hasStatus = true }
                return part
            }
        }
    }

    private func read(_ bytes: Int) {
        state.withLock { state in
            let wasFull = state.unreadBytes >= Self.unreadBytesMax
            state.unreadBytes -= bytes + Self.answerOverhead
            return wasFull && state.unreadBytes < Self.unreadBytesMax ? state.bell : nil
        }?.ring()
    }
}
