internal import GRPCCore
package import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOPosix

/// The calls whose messages are coded by hand.
package enum CallPath {
    package static let session = "/flotilla.v1.Kv/Session"
    package static let call = "/flotilla.v1.Kv/Call"
    package static let raft = "/flotilla.v1.Peer/Raft"
}

extension StreamSpeaker {
    /// Makes a call over a connection of its own. Returns when that has ended or can't be had, or the task is cancelled.
    package func call(_ path: String, at endpoint: Address) async {
        let connecting = StreamConnection.dial(endpoint, on: MultiThreadedEventLoopGroup.singleton.next()) {
            $0.call(.request(path, at: endpoint), self)
            $0.leave()
        }
        let (life, end) = AsyncStream<Never>.makeStream()
        connecting.flatMap { $0.closeFuture }.whenComplete { _ in end.finish() }
        for await _ in life {}
        connecting.whenSuccess { $0.close(promise: nil) }
    }
}

extension StreamConnection {
    /// - Parameter greeted: on the loop, unless the channel fails or closes before.
    static func dial(
        _ endpoint: Address, on loop: any EventLoop, windowBytes: Int = 8 << 20,
        greeted: @escaping @Sendable (StreamConnection) -> Void
    ) -> EventLoopFuture<any Channel> {
        // A peer behind a cut link is found out in seconds, not when TCP gives up after minutes.
        let limits = Bounds(
            messageBytesMax: CallOptions.responseBytesMax, windowBytes: windowBytes, pingSeconds: 10,
            silentSecondsMax: 15)
        let bootstrap = ClientBootstrap(group: loop).channelOption(.recvAllocator, value: receiving)
            .channelInitializer { channel in
                loop.makeCompletedFuture { try add(to: channel, .client(greeted), limits) }
            }
        if endpoint.isIPv4, let address = try? SocketAddress(ipAddress: endpoint.numericHost, port: endpoint.port) {
            return bootstrap.connect(to: address)
        }
        // Of several addresses the first that answers.
        return bootstrap.connect(host: endpoint.host, port: endpoint.port)
    }
}
