package import FlotillaAdmission
internal import FlotillaHTTPService
package import FlotillaTLS
package import GRPCCore
public import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOPosix
internal import Wire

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
    package init(
        _ endpoint: Address, tls: ServerTLS? = nil, services: [any RegistrableRPCService], connectionsMax: Int,
        memory: MemoryBudget
    ) async throws {
        try endpoint.checkIsFree()
        let gate = ConnectionGate(countMax: connectionsMax)
        self.gate = gate
        for ledger in [memory.clients, memory.peers] { ledger.showsOut { gate.showOut($0) } }
        let desk = CallDesk(services, gate: gate, memory: memory)
        let listening: NIOAsyncChannel<Void, Never>
        do {
            listening = try await gate.listen(
                host: endpoint.numericHost, port: endpoint.port, group: MultiThreadedEventLoopGroup.singleton
            ) { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard let number = gate.number(of: channel) else { return }
                    try? channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
                    try? channel.syncOptions?.setOption(.recvAllocator, value: StreamConnection.receiving)
                    let origin = SessionOrigin(host: channel.remoteAddress?.ipAddress ?? "")
                    var known: ConnectionIdentity?
                    let side: StreamConnection.Side = .server { headers in
                        let identity: ConnectionIdentity = known ?? channel.connectionIdentity
                        known = identity
                        if identity == .plaintext, tls?.mode == .require { return .refused(Self.plaintextRefusal) }
                        return desk.receive(headers, number, origin, identity)
                    }
                    // An error would end the listener.
                    do {
                        try tls?.secure(channel, for: .grpc)
                        try StreamConnection.add(to: channel, side, Self.limits)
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

    /// Stops listening and ends open calls: streams of peers and clients have no natural end.
    public func stop() async {
        accepting.cancel()
        _ = try? await accepting.value
        await gate.closeAndWait()
        routing.cancel()
        _ = try? await routing.value
    }
}

/// Finds who serves a call.
private final class CallDesk: Sendable {
    private struct Route {
        var ledger: MemoryLedger
        var make: @Sendable (StreamAccount, SessionOrigin, _ timeout: String?) -> StreamCall
    }

    let transport = RouterTransport()
    let router: RPCRouter<RouterTransport>
    private let routes: [String: Route]
    private let gate: ConnectionGate

    init(_ services: [any RegistrableRPCService], gate: ConnectionGate, memory: MemoryBudget) {
        var router = RPCRouter<RouterTransport>()
        var routes: [String: Route] = [:]
        for service in services { service.registerMethods(with: &router) }
        for method in router.methods {
            routes["/" + method.fullyQualifiedMethod] = Route(ledger: memory.peers) { [transport] account, _, timeout in
                let metadata: Metadata = timeout.map { ["grpc-timeout": .string($0)] } ?? [:]
                return StreamCall(RoutedCall(method, metadata, transport, account), budget: account, greets: false)
            }
        }
        for service in services {
            for (path, make) in (service as? any SpeakingService)?.calls ?? [:] {
                routes[path] = Route(ledger: service is KvService ? memory.clients : memory.peers) {
                    account, origin, timeout in
                    make(account, Caller(origin: origin, timeoutNanoseconds: timeout.flatMap(GRPCTimeout.nanoseconds)))
                }
            }
        }
        (self.router, self.routes, self.gate) = (router, routes, gate)
    }

    func receive(
        _ headers: HPACKHeaders, _ connection: ConnectionTable.Number, _ origin: SessionOrigin,
        _ identity: ConnectionIdentity
    ) -> StreamConnection.Reception {
        func refused(_ error: RPCError) -> StreamConnection.Reception {
            .refused(.trailers(.failed(error), isAlone: true))
        }
        var (path, isPost, isGRPC, isPlain) = ("", false, false, true)
        var timeout: String?
        // HTTP/2 has no capitals in names.
        for (name, value, _) in headers {
            switch name {
            case ":path": path = value
            case ":method": isPost = value == "POST"
            case "content-type": isGRPC = value == "application/grpc" || value == "application/grpc+proto"
            case "grpc-encoding": isPlain = isPlain && value == "identity"
            case "grpc-timeout": timeout = value
            default: break
            }
        }
        guard isGRPC else { return .refused([":status": "415"]) }
        guard isPost else { return refused(RPCError(code: .invalidArgument, message: "gRPC requires the POST method")) }
        guard isPlain else {
            return refused(
                RPCError(
                    code: .unimplemented, message: "compressed messages are not supported; disable compression",
                    metadata: ["grpc-accept-encoding": "identity"]))
        }
        guard let route = routes[path] else {
            let name = String(decoding: path.utf8.prefix(128), as: UTF8.self)
            return refused(RPCError(code: .unimplemented, message: "this node doesn't serve \(name)"))
        }
        guard let account = StreamAccount(ledger: route.ledger, holder: connection, gate: gate) else {
            return refused(.noMemory)
        }
        return .served(route.make(account, origin, timeout))
    }
}
