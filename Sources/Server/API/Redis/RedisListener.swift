internal import FlotillaAdmission
internal import FlotillaHTTPService
internal import FlotillaTLS
internal import Keyspace
internal import NIOCore
internal import NIOPosix

/// Serves Redis' clients on one address.
final class RedisListener: Sendable {
    /// Where it listens, with the port that the system chose for port 0.
    let endpoint: Address
    private let gate: ConnectionGate
    private let runner: Task<Void, any Error>

    /// Binds and begins to serve. Throws `ListenError`.
    init(_ endpoint: Address, tls: ServerTLS?, connectionsMax: Int, service: RedisService) async throws {
        try endpoint.checkIsFree()
        let gate = ConnectionGate(countMax: connectionsMax)
        self.gate = gate
        let listening: NIOAsyncChannel<Void, Never>
        do {
            listening = try await gate.listen(
                host: endpoint.numericHost, port: endpoint.port, group: MultiThreadedEventLoopGroup.singleton
            ) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
                    try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
                    if let tls {
                        try tls.secure(channel, for: .redis)
                    } else {
                        try channel.pipeline.syncOperations.addHandler(UnexpectedTLSHandler())
                    }
                    try channel.pipeline.syncOperations.addHandler(RedisConnection(service, gate, channel))
                }
            }
        } catch {
            throw ListenError(description: "can't listen on \(endpoint): \(error)")
        }
        runner = Task { try await listening.executeThenClose { for try await _ in $0 {} } }
        self.endpoint = Address(host: endpoint.host, port: listening.channel.localAddress?.port ?? endpoint.port)
    }

    /// Stops accepting. Each connection closes after the replies to its running commands.
    func drain() {
        runner.cancel()
        for channel in gate.channels { channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
    }

    func closeConnections() {
        for channel in gate.channels { channel.close(promise: nil) }
    }

    func stop() {
        runner.cancel()
        gate.close()
    }
}
