internal import Glibc
public import NIOCore
internal import NIOPosix

/// Stands at a listening socket: asks the gate about each connection, and waits when the system gives no more.
package final class AcceptHandler: ChannelInboundHandler {
    package typealias InboundIn = any Channel
    package typealias InboundOut = any Channel

    /// How long nothing is accepted when there are no descriptors or buffers; whoever knocks waits in the backlog.
    private static let pause: TimeAmount = .milliseconds(100)

    private let gate: ConnectionGate
    private let placement: LoopPlacement?
    private var resumption: Scheduled<Void>?

    package init(gate: ConnectionGate, placement: LoopPlacement? = nil) {
        (self.gate, self.placement) = (gate, placement)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel = unwrapInboundIn(data)
        placement?.noteAccepted(channel)
        guard gate.admit(channel) else {
            channel.close(promise: nil)
            return
        }
        context.fireChannelRead(data)
    }

    /// An error that went on would end the sequence of connections, and with it the server.
    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard error is IOError else { return context.fireErrorCaught(error) }
        guard resumption == nil else { return }
        // The socket stays readable: without this the loop would do nothing but fail to accept.
        try? context.channel.syncOptions?.setOption(.autoRead, value: false)
        let channel = NIOLoopBound(context.channel, eventLoop: context.eventLoop)
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        resumption = context.eventLoop.scheduleTask(in: Self.pause) {
            handler.value.resumption = nil
            try? channel.value.syncOptions?.setOption(.autoRead, value: true)
        }
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        resumption?.cancel()
        resumption = nil
    }
}

extension ConnectionGate {
    /// Listens behind the gate.
    /// - Parameters:
    ///   - initializer: of the listening channel.
    ///   - connection: sets up a connection.
    public func listen<Output: Sendable>(
        host: String, port: Int, group: any EventLoopGroup,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void> = {
            $0.eventLoop.makeSucceededVoidFuture()
        },
        connection: @escaping @Sendable (any Channel) -> EventLoopFuture<Output>
    ) async throws -> NIOAsyncChannel<Output, Never> {
        let placement = LoopPlacement.of(group)
        return try await ServerBootstrap(group: placement?.acceptingLoop ?? group, childGroup: group)
            .serverChannelOption(.backlog, value: Self.backlog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            // Accepted sockets inherit these.
            .serverChannelOption(.socketOption(.so_keepalive), value: 1)
            .serverChannelOption(Keepalive.option(TCP_KEEPIDLE), value: Keepalive.idleSeconds)
            .serverChannelOption(Keepalive.option(TCP_KEEPINTVL), value: Keepalive.intervalSeconds)
            .serverChannelOption(Keepalive.option(TCP_KEEPCNT), value: Keepalive.probes)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptHandler(gate: self, placement: placement))
                }.flatMap { initializer(channel) }
            }
            // getaddrinfo refuses an IPv6 literal on a host whose only IPv6 address is loopback.
            .bind(
                to: (try? SocketAddress(ipAddress: host, port: port))
                    ?? SocketAddress.makeAddressResolvingHost(host, port: port), childChannelInitializer: connection)
    }
}
