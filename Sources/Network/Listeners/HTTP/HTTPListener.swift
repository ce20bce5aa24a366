package import FlotillaTLS
public import Keyspace
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// An HTTP/1.1 server on one address.
public final class HTTPListener: Sendable {
    public typealias Handler = @Sendable (HTTPQuestion) async -> HTTPAnswer

    /// Larger bodies are refused: nothing here takes files.
    public static let bodyBytesMax = 64 << 10
    /// A connection that asks nothing for so long is closed.
    private static let idleMax: TimeAmount = .seconds(75)
    /// Of one field of a request's head, and of all of them. What has more is answered with 400.
    /// A URL must hold a percent-encoded key and a cursor.
    private static let headerFieldBytesMax = 48 << 10
    private static let headerBytesMax = 64 << 10

    /// Where it listens, with the port that the system chose for port 0.
    public let endpoint: Address
    private let gate: ConnectionGate
    private let runner: Task<Void, any Error>

    /// Binds and begins to serve. Throws `ListenError`.
    /// - Parameters:
    ///   - connectionsMax: how many there are at once; browsers take six each.
    ///   - memory: what the process may hold; long answers are counted in it, and refused with 503 while it is taken.
    ///   - refuse: the answer to what is no proper request, with its status and reason.
    package init(
        _ endpoint: Address, tls: ServerTLS? = nil, connectionsMax: Int = DescriptorBudget.httpMax,
        memory: MemoryLedger? = nil,
        refuse: @escaping @Sendable (_ status: Int, _ reason: String) -> HTTPAnswer = { .text($0, $1 + "\n") },
        handler: @escaping Handler
    ) async throws {
        try endpoint.checkIsFree()
        let gate = ConnectionGate(countMax: connectionsMax)
        self.gate = gate
        let desk = HTTPDesk(gate: gate, memory: memory, refuse: refuse, handler: handler)
        memory?.showsOut { HTTPDesk.showOut($0, through: gate) }
        let listening: NIOAsyncChannel<HTTPDesk.Connection, Never>
        do {
            listening = try await gate.listen(
                host: endpoint.numericHost, port: endpoint.port, group: MultiThreadedEventLoopGroup.singleton
            ) { channel in
                // A client may end its side before it has its answer.
                channel.setOption(.allowRemoteHalfClosure, value: true).flatMapThrowing {
                    try tls?.secure(channel, for: .http)
                    var limits = NIOHTTPDecoderLimitConfiguration()
                    limits.maxHeaderFieldSize = Self.headerFieldBytesMax
                    limits.maxHeaderListSize = Self.headerBytesMax
                    let pipeline = channel.pipeline.syncOperations
                    // One request after the other is the desk's business, and so is what can't be read.
                    try pipeline.configureHTTPServerPipeline(
                        withPipeliningAssistance: false, withErrorHandling: false, withOutboundHeaderValidation: true,
                        withEncoderConfiguration: .init(), withDecoderLimitConfiguration: limits)
                    try pipeline.addHandler(RequestClock(gate: gate, idleMax: Self.idleMax))
                    return try NIOAsyncChannel(
                        wrappingChannelSynchronously: channel, configuration: .init(isOutboundHalfClosureEnabled: true))
                }
            }
        } catch {
            throw ListenError(description: "can't listen on \(endpoint): \(error)")
        }
        runner = Task {
            try await withThrowingDiscardingTaskGroup { group in
                try await listening.executeThenClose { connections in
                    for try await connection in connections {
                        group.addTask { await desk.serve(connection) }
                    }
                }
            }
        }
        self.endpoint = Address(host: endpoint.host, port: listening.channel.localAddress?.port ?? endpoint.port)
    }

    /// Waits until clients have received the finished responses.
    package func flush(until deadline: ContinuousClock.Instant) async { await gate.flush(until: deadline) }

    public func stop() { runner.cancel() }
}
