package import FlotillaTLS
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
    package static let readExport: String = "/flotilla.v1.Peer/ReadExport"
    package static let watch: String = "/flotilla.v1.Watch/Watch"
    package static let tunnel: String = "/flotilla.v1.Tunnel/Connect"
}

extension StreamSpeaker {
    /// Makes a call over a connection of its own. Returns when that has ended or can't be had, or the task is cancelled.
    /// A failed TLS handshake or a denied tunnel is passed to `heardAll`.
    package func call(_ path: String, at endpoint: Address, security: OutgoingSecurity, routes: ClientRoutes? = nil)
        async
    {
        let loop = EventLoops.next().loop
        let connecting = Dialer(target: endpoint, security: security, routes: routes, loop: loop).dial {
            $0.call(.request(path, at: endpoint, security), self)
            $0.leave()
        }
        let (life, end) = AsyncStream<Never>.makeStream()
        connecting.flatMap { $0.closed }.whenComplete { result in
            if case .success(let failure?) = result { self.heardAll(failure) }
            end.finish()
        }
        for await _ in life {}
        connecting.whenSuccess { $0.channel.close(promise: nil) }
    }
}

extension StreamConnection {
    struct Dialed: Sendable {
        let channel: any Channel
        /// Completes when the channel has closed, with the handshake failure or the denial if that was the cause.
        let closed: EventLoopFuture<RPCError?>

        /// On the event loop, right after the channel has connected.
        init(_ channel: any Channel, denial: @escaping @Sendable () -> RPCError? = { nil }) {
            let connection: StreamConnection? = try? channel.pipeline.syncOperations.handler(
                type: StreamConnection.self)
            self.channel = channel
            closed = channel.closeFuture.map {
                connection?.handshakeFailure.map { RPCError(handshake: $0) } ?? denial()
            }
        }
    }
}
