internal import FlotillaTLS
public import GRPCCore
internal import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOPosix

/// gRPC over one connection to one endpoint, which is opened when a call needs it, and anew once it has broken (decision 0045).
///
/// What changes in it is of its event loop alone.
public final class EndpointTransport: ClientTransport, @unchecked Sendable {
    public typealias Bytes = [UInt8]

    /// After an attempt has failed calls hear of it at once for so long: whoever asks again and again isn't to connect as often.
    private static let rest: TimeAmount = .milliseconds(50)
    /// What a slow reader has lying here. Its server sees no progress until that is read, and must not give it up meanwhile.
    private static let windowBytes = 2 << 20

    private enum Phase {
        case idle
        case connecting(attempt: UInt64)
        case open(StreamConnection)
        case failed(RPCError, until: NIODeadline)
        case over
    }

    private let endpoint: Address
    private let security: OutgoingSecurity
    private let routes: ClientRoutes?
    private let loop: any EventLoop = EventLoops.nextInBackground().loop
    private let life = AsyncStream<Never>.makeStream()
    private var phase = Phase.idle
    private var attempts: UInt64 = 0
    private var waiting: [(call: OutgoingCall, head: HPACKHeaders)] = []

    init(_ endpoint: Address, security: OutgoingSecurity, routes: ClientRoutes?) {
        (self.endpoint, self.security, self.routes) = (endpoint, security, routes)
    }

    // MARK: - What gRPC asks of it

    public var retryThrottle: RetryThrottle? { nil }

    public func config(forMethod descriptor: MethodDescriptor) -> MethodConfig? { nil }

    /// Returns after `beginGracefulShutdown`, or when its task is cancelled.
    public func connect() async {
        for await _ in life.stream {}
        beginGracefulShutdown()
    }

    /// Calls that have their stream go on, and the connection ends with them.
    public func beginGracefulShutdown() {
        life.continuation.finish()
        loop.execute { [self] in
            if case .open(let connection) = phase { connection.leave() }
            enter(.over)
        }
    }

    public func withStream<Result: Sendable>(
        descriptor: MethodDescriptor, options: CallOptions,
        _ body: (RPCStream<Inbound, Outbound>, ClientContext) async throws -> Result
    ) async throws -> Result {
        try Task.checkCancellation()
        let call = newCall("/" + descriptor.fullyQualifiedMethod)
        defer {
            call.cancel()
            if let denial: String = call.denial {
                security.log?.connectionFailed("\(endpoint) refused this node: \(denial.debugDescription)")
            }
        }
        let stream = RPCStream(
            descriptor: descriptor, inbound: Inbound(wrapping: OutgoingCall.Answers(call: call)),
            outbound: Outbound(wrapping: call))
        return try await body(stream, ClientContext(descriptor: descriptor, remotePeer: "", localPeer: ""))
    }

    /// The call starts when its metadata is written.
    func newCall(_ path: String, sink: OutgoingCall.Sink? = nil) -> OutgoingCall {
        OutgoingCall(sink: sink) { [self] call, metadata in
            let head = HPACKHeaders.request(path, at: endpoint, security).adding(metadata)
            loop.execute { self.begin(call, head) }
        }
    }

    // MARK: - On the event loop

    private func begin(_ call: OutgoingCall, _ head: HPACKHeaders) {
        guard !call.isOver else { return }
        switch phase {
        case .open(let connection) where connection.call(head, call): break
        case .over: call.conclude(RPCError(code: .unavailable, message: "the connection is no longer used"))
        case .failed(let error, let until) where loop.now < until: call.conclude(error)
        case .connecting: waiting.append((call, head))
        case .idle, .open, .failed:
            waiting.append((call, head))
            dial()
        }
    }

    private func enter(_ next: Phase) {
        phase = next
        for (call, head) in exchange(&waiting, with: []) { begin(call, head) }
    }

    private func dial() {
        attempts += 1
        let attempt = attempts
        phase = .connecting(attempt: attempt)
        let dialer = Dialer(
            target: endpoint, security: security, routes: routes, loop: loop, windowBytes: Self.windowBytes)
        let connecting = dialer.dial { [weak self] connection in
            guard let self, case .connecting(attempt) = phase else { return connection.leave() }
            enter(.open(connection))
        }
        connecting.flatMap { $0.closed }.whenComplete { [weak self] result in
            guard let self, case .connecting(attempt) = phase else { return }
            if case .success(let failure?) = result {
                return enter(.failed(failure, until: loop.now + Self.rest))
            }
            let reason = if case .failure(let error) = result { "\(error)" } else { "it doesn't answer in HTTP/2" }
            let error = RPCError(code: .unavailable, message: "can't connect to \(endpoint): \(reason)")
            enter(.failed(error, until: loop.now + Self.rest))
        }
    }
}
