internal import FlotillaTLS
internal import GRPCCore
internal import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOPosix
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// Opens gRPC connections to one address.
struct Dialer: Sendable {
    typealias Attempt = EventLoopFuture<StreamConnection.Dialed>
    /// Runs on the event loop when the server has sent its settings.
    typealias Greeted = @Sendable (StreamConnection) -> Void

    struct NoRoute: Error, CustomStringConvertible {
        let description: String = "it responds neither directly nor through a host"
    }

    private static let identifyTimeout: TimeAmount = .seconds(1)

    let target: Address
    let security: OutgoingSecurity
    /// `nil` in a server, which connects only directly.
    let routes: ClientRoutes?
    let loop: any EventLoop
    var windowBytes: Int = 8 << 20

    /// Connects by the first route that works.
    func dial(greeted: @escaping Greeted) -> Attempt {
        guard let routes else { return connect(by: .direct, greeted: greeted) }
        guard let endpoint = routes.table.withLock({ $0.endpointToIdentify(before: target) }) else {
            return race(routes, greeted: greeted)
        }
        let identified = loop.makePromise(of: Void.self)
        let timeout = loop.scheduleTask(in: Self.identifyTimeout) { identified.succeed() }
        let greeting = Dialer(target: endpoint, security: security, routes: routes, loop: loop)
        greeting.connect(by: .direct) { $0.leave() }.flatMap { $0.closed }.whenComplete { _ in
            timeout.cancel()
            identified.succeed()
        }
        return identified.futureResult.flatMap { race(routes, greeted: greeted) }
    }

    private func race(_ routes: ClientRoutes, greeted: @escaping Greeted) -> Attempt {
        let preferred = routes.table.withLock { $0.preferred }
        return RouteRace.run(self, routes, preferring: preferred) { route, connection, channel in
            if !routes.table.withLock({ $0.forwarders(to: target, preferring: route).isEmpty }) {
                let monitor = RouteMonitor(route, connection, self, routes)
                try? channel.pipeline.syncOperations.addHandler(monitor, position: .first)
            }
            greeted(connection)
        }
    }

    func connect(by route: Route, greeted: @escaping Greeted) -> Attempt {
        if case .tunnel(let host) = route { return connect(through: host, greeted: greeted) }
        let serverName = routes?.serverName(of: target)
        let socket = Self.openSocket(to: target, on: loop) {
            bootstrap(verifying: serverName) { connection in
                routes?.table.withLock { $0.received(connection.greeting, from: target) }
                greeted(connection)
            }
        }
        return socket.map { StreamConnection.Dialed($0) }
    }

    static func openSocket(
        to address: Address, on loop: any EventLoop, bootstrap: @escaping @Sendable () -> ClientBootstrap
    ) -> EventLoopFuture<any Channel> {
        guard let numeric = try? SocketAddress(ipAddress: address.numericHost, port: address.port) else {
            return NamedConnection.open(to: address, on: loop, bootstrap: bootstrap)
        }
        return bootstrap().connect(to: numeric)
    }

    private func bootstrap(verifying serverName: String?, greeted: @escaping Greeted) -> ClientBootstrap {
        // A peer behind a broken link is detected in seconds, not when TCP gives up after minutes.
        let limits = StreamConnection.Bounds(
            messageBytesMax: CallOptions.responseBytesMax, windowBytes: windowBytes, pingSeconds: 10,
            silentSecondsMax: 15)
        return ClientBootstrap(group: loop).channelOption(.recvAllocator, value: StreamConnection.receiving)
            .channelInitializer { channel in
                loop.makeCompletedFuture {
                    try security.secure(channel, to: target, serverName: serverName)
                    try StreamConnection.add(to: channel, .client(greeted), limits)
                }
            }
    }

    /// Runs an ordinary connection on one end of a socket pair, and copies the other end to a call on the host.
    private func connect(through host: Address, greeted: @escaping Greeted) -> Attempt {
        let inner = loop.makePromise(of: StreamConnection.Dialed.self)
        let outer = Dialer(target: host, security: security, routes: routes, loop: loop, windowBytes: windowBytes)
        let connecting = outer.connect(by: .direct) { connection in
            guard connection.greeting.servesTunnels, let (near, far) = Self.socketPair() else {
                return connection.leave()
            }
            let stream = TunnelStream(to: target)
            connection.call(.request(CallPath.tunnel, at: host, security), stream)
            connection.leave()
            TunnelStream.bootstrap(on: loop).channelInitializer { $0.pipeline.addHandler(stream) }
                .withConnectedSocket(far).whenFailure { _ in stream.heardAll(RPCError(code: .cancelled, message: "")) }
            let serverName = routes?.serverName(of: target) ?? target.host
            let socket = bootstrap(verifying: serverName, greeted: greeted).withConnectedSocket(near)
            inner.completeWith(socket.map { StreamConnection.Dialed($0) { stream.denial } })
        }
        // A failed handshake with the host says nothing about the target's certificate.
        connecting.flatMap { $0.closed }.whenComplete { _ in inner.fail(NoRoute()) }
        return inner.futureResult
    }

    private static func socketPair() -> (CInt, CInt)? {
        var ends: [CInt] = [-1, -1]
        guard socketpair(AF_UNIX, streamSocketType, 0, &ends) == 0 else { return nil }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }
}
