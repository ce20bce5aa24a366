package import FlotillaListeners
package import FlotillaPipeline
package import FlotillaTLS
package import GRPCCore
public import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOPosix
internal import Wire

package typealias GRPCService = RegistrableRPCService

/// A gRPC server on one address (decision 0043).
public final class GRPCListener: Sendable {
    /// HTTP/2's own window of 64 KiB would throttle appends. A client that is gone without a word is found out.
    private static let limits = StreamConnection.Bounds(
        messageBytesMax: Limits.requestBytesMax, windowBytes: MemoryBudget.windowBytes, pingSeconds: 60,
        silentSecondsMax: 80)

    private static let plaintextRefusal: HPACKHeaders = .trailers(
        .failed(
            RPCError(
                code: .unauthenticated,
                message: "\(ServerTLS.plaintextRefusal); give the cluster's CA certificate (--certs-dir or --tls-ca)")),
        isAlone: true)

    private let accepting: Task<Void, any Error>
    private let routing: Task<Void, any Error>
    private let gate: ConnectionGate
    /// Where it listens, with the port that the system chose for port 0.
    public let endpoint: Address

    /// Binds and begins to serve.
    /// - Parameters:
    ///   - connectionsMax: connections at once.
    ///   - memory: what calls are counted in.
    ///   - clusterID: empty until the server knows its cluster.
    ///   - isReady: what the health service reports.
    package init(
        _ endpoint: Address, tls: ServerTLS? = nil, access: AccessControl, services: [any RegistrableRPCService],
        connectionsMax: Int,
        memory: MemoryBudget, work: OpenWork = OpenWork(), clusterID: @escaping @Sendable () -> [UInt8] = { [] },
        isReady: @escaping @Sendable () async -> Bool = { true }
    ) async throws {
        try endpoint.checkIsFree()
        let gate = ConnectionGate(countMax: connectionsMax)
        self.gate = gate
        for ledger in [memory.clients, memory.peers, memory.watchers] { ledger.showsOut { gate.showOut($0) } }
        let desk = CallDesk(
            services, access: access, gate: gate, memory: memory, work: work, readiness: SharedReadiness(isReady))
        let hostPort = services.contains { $0 is TunnelService } ? endpoint.port : nil
        let listening: NIOAsyncChannel<Void, Never>
        do {
            listening = try await gate.listen(
                host: endpoint.numericHost, port: endpoint.port, group: MultiThreadedEventLoopGroup.singleton
            ) { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard let number = gate.number(of: channel) else { return }
                    try? channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
                    try? channel.syncOptions?.setOption(.recvAllocator, value: StreamConnection.receiving)
                    PauseDetector.process.noteAccepted(channel)
                    let login: ConnectionLogin = ConnectionLogin(channel, access)
                    let side: StreamConnection.Side = .server { headers in
                        if login.identity == .plaintext, tls?.mode == .require {
                            return .refused(Self.plaintextRefusal)
                        }
                        return desk.receive(headers, number, login)
                    }
                    // An error would end the listener.
                    do {
                        try tls?.secure(channel, for: .grpc)
                        let greeting = ServerGreeting(clusterID: clusterID(), hostPort: hostPort)
                        try StreamConnection.add(to: channel, side, Self.limits, greeting: greeting)
                    } catch {
                        channel.close(promise: nil)
                    }
                }
            }
        } catch {
            throw ListenError(description: "can't listen on \(endpoint): \(error)")
        }
        accepting = Task { try await listening.executeThenClose { for try await _ in $0 {} } }
        routing = Task { try await GRPCServer(transport: desk.transport, router: desk.router).serve() }
        self.endpoint = Address(host: endpoint.host, port: listening.channel.localAddress?.port ?? endpoint.port)
    }

    /// Stops accepting connections, and waits until clients have closed theirs after a GOAWAY.
    func redirectClients(within timeout: Duration) async {
        let deadline = ContinuousClock.now + timeout
        accepting.cancel()
        _ = try? await accepting.value
        // A connection may still be in its handshake.
        while gate.count > 0, .now < deadline {
            for channel in gate.channels { StreamConnection.announceShutdown(on: channel) }
            guard (try? await Task.sleep(for: .milliseconds(20))) != nil else { return }
        }
    }

    /// Waits until clients have received the finished responses.
    func flush(until deadline: ContinuousClock.Instant) async {
        await gate.flush(until: deadline, hasOutput: StreamConnection.hasUnsentMessages)
    }

    /// Flushes finished responses and sends GOAWAY on every connection. Call it before the process exits.
    func sendGoAway() async {
        for written in gate.channels.map(StreamConnection.sendGoAway) { try? await written.get() }
    }

    /// Stops listening and ends open calls: streams of peers and clients have no natural end.
    public func stop() async {
        accepting.cancel()
        _ = try? await accepting.value
        await gate.closeAndWait()
        routing.cancel()
        _ = try? await routing.value
    }
}
