internal import Keyspace
internal import NIOCore
internal import NIOPosix

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// Connects to a host by name, and closes the connection when the name has moved to another address.
enum NamedConnection {
    /// Passes known addresses to NIO's Happy Eyeballs connector.
    private struct Resolved: Resolver, Sendable {
        let addresses: [SocketAddress]
        let loop: any EventLoop

        func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { select(.inet, port) }
        func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { select(.inet6, port) }
        func cancelQueries() {}

        private func select(_ family: NIOBSDSocket.ProtocolFamily, _ port: Int) -> EventLoopFuture<[SocketAddress]> {
            var selected: [SocketAddress] = addresses.filter { $0.protocol == family }
            for index in selected.indices { selected[index].port = port }
            return loop.makeSucceededFuture(selected)
        }
    }

    /// Short, because the caller's next attempt resolves the name again.
    private static let connectTimeout: TimeAmount = .seconds(1)
    /// The connector tries the addresses at this interval.
    private static let timePerAddress: TimeAmount = .milliseconds(250)
    private static let checkInterval: TimeAmount = .milliseconds(500)

    static func open(
        to endpoint: Address, on loop: any EventLoop, bootstrap: @escaping @Sendable () -> ClientBootstrap
    ) -> EventLoopFuture<any Channel> {
        HostLookup.addresses(of: endpoint.host, on: loop).flatMap { addresses in
            bootstrap().resolver(Resolved(addresses: addresses, loop: loop))
                .connectTimeout(connectTimeout + timePerAddress * addresses.count)
                .connect(host: endpoint.host, port: endpoint.port)
        }.map { (channel: any Channel) -> any Channel in
            let checks: RepeatedTask = loop.scheduleRepeatedAsyncTask(initialDelay: checkInterval, delay: checkInterval)
            {
                _ in closeIfMoved(channel, endpoint.host)
            }
            channel.closeFuture.whenComplete { _ in checks.cancel() }
            return channel
        }
    }

    /// Queries DNS only while TCP gets no acknowledgements, so a working connection never depends on DNS.
    private static func closeIfMoved(_ channel: any Channel, _ host: String) -> EventLoopFuture<Void> {
        let done: EventLoopFuture<Void> = channel.eventLoop.makeSucceededVoidFuture()
        guard let socket = channel as? any SocketOptionProvider else { return done }
        #if os(Linux)
            let isStalled = socket.getTCPInfo().map { $0.tcpi_retransmits > 0 || $0.tcpi_probes > 0 }
        #else
            // Elsewhere the HTTP/2 keepalive closes the connection.
            let isStalled = channel.eventLoop.makeSucceededFuture(false)
        #endif
        return isStalled.flatMap { isStalled -> EventLoopFuture<Void> in
            guard isStalled else { return done }
            return HostLookup.addresses(of: host, on: channel.eventLoop).map { addresses in
                guard !addresses.contains(where: { $0.ipAddress == channel.remoteAddress?.ipAddress }) else { return }
                // Closes below the TLS handler, which would wait for the peer's close_notify.
                try? channel.pipeline.syncOperations.addHandler(CloseSocket(), position: .first)
            }
        }.recover { _ in }
    }

    private final class CloseSocket: ChannelOutboundHandler {
        typealias OutboundIn = NIOAny

        func handlerAdded(context: ChannelHandlerContext) { context.close(promise: nil) }
    }
}
