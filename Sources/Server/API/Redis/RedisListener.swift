internal import FlotillaListeners
internal import FlotillaTLS
internal import Keyspace
internal import NIOCore
internal import NIOPosix

/// Serves Redis clients. Its ports share one connection limit.
final class RedisListener: Sendable {
    private let gate: ConnectionGate
    private let runners: [Task<Void, any Error>]

    /// Binds and begins to serve. Throws `ListenError`.
    init(_ ports: [(endpoint: Address, service: RedisService)], connectionsMax: Int) async throws {
        gate = ConnectionGate(countMax: connectionsMax)
        var runners: [Task<Void, any Error>] = []
        do {
            for (endpoint, service) in ports { runners.append(try await Self.serve(service, on: endpoint, gate)) }
        } catch {
            for runner in runners { runner.cancel() }
            throw error
        }
        self.runners = runners
    }

    private static func serve(_ service: RedisService, on endpoint: Address, _ gate: ConnectionGate) async throws
        -> Task<Void, any Error>
    {
        try endpoint.checkIsFree()
        let tls = service.backend.options.tls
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
        service.didListen(on: Address(host: endpoint.host, port: listening.channel.localAddress?.port ?? endpoint.port))
        return Task { try await listening.executeThenClose { for try await _ in $0 {} } }
    }

    /// Stops accepting. Each connection closes after the replies to its running commands.
    func drain() {
        for runner in runners { runner.cancel() }
        for channel in gate.channels { channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
    }

    func closeConnections() {
        for channel in gate.channels { channel.close(promise: nil) }
    }

    func stop() {
        for runner in runners { runner.cancel() }
        gate.close()
    }
}
