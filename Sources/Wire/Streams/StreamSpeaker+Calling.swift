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
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        let connecting =
            if endpoint.isIPv4, let address = try? SocketAddress(ipAddress: endpoint.numericHost, port: endpoint.port) {
                prepare(bootstrap, path, endpoint).connect(to: address)
            } else {
                // Of several addresses the first that answers.
                prepare(bootstrap, path, endpoint).connect(host: endpoint.host, port: endpoint.port)
            }
        let (life, end) = AsyncStream<Never>.makeStream()
        connecting.flatMap { $0.closeFuture }.whenComplete { _ in end.finish() }
        for await _ in life {}
        connecting.whenSuccess { $0.close(promise: nil) }
    }

    private func prepare(_ bootstrap: ClientBootstrap, _ path: String, _ endpoint: Address) -> ClientBootstrap {
        // A peer behind a cut link is found out in seconds, not when TCP gives up after minutes.
        let limits = StreamConnection.Bounds(
            messageBytesMax: CallOptions.responseBytesMax, windowBytes: 8 << 20, pingSeconds: 10, silentSecondsMax: 15)
        return bootstrap.channelOption(.recvAllocator, value: StreamConnection.receiving).channelInitializer {
            channel in
            channel.eventLoop.makeCompletedFuture {
                try StreamConnection.add(to: channel, .client(.request(path, at: endpoint), self), limits)
            }
        }
    }
}
