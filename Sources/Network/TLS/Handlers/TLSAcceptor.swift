internal import Keyspace
internal import NIOCore
internal import NIOSSL

/// Tells TLS from plaintext by a connection's first byte, and bounds the handshake in time and bytes. It removes itself
/// once the connection is accepted.
final class TLSAcceptor: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The content type of a TLS handshake record. No HTTP or Redis request starts with it.
    static let handshakeByte: UInt8 = 0x16
    private static let timeout: TimeAmount = .seconds(10)
    private static let bytesMax: Int = 64 << 10

    private let tls: ServerTLS
    private let service: ServerTLS.Service
    private let session: TLSSession
    private var received: Int = 0
    private var isRefused: Bool = false
    private var deadline: Scheduled<Void>?

    init(_ tls: ServerTLS, _ service: ServerTLS.Service, _ session: TLSSession) {
        (self.tls, self.service, self.session) = (tls, service, session)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        // In the other modes a silent connection may be an idle plaintext client.
        if tls.mode == .require { startDeadline(context.channel) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        session.onEstablished = nil
        deadline.take()?.cancel()
        tls.handshakeEnded(context.channel)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes: ByteBuffer = Self.unwrapInboundIn(data)
        if received == 0 {
            if bytes.readableBytesView.first == Self.handshakeByte {
                startTLS(context)
            } else {
                startPlaintext(context)
            }
        }
        received += bytes.readableBytes
        context.fireChannelRead(data)
        if session.identity == .plaintext, !isRefused {
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        } else if received > Self.bytesMax {
            if isRefused { return context.close(promise: nil) }
            afterVerification(context) { if self.session.identity == nil { context.close(promise: nil) } }
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event as? ChannelEvent == .inputClosed, session.identity == nil else {
            return context.fireUserInboundEventTriggered(event)
        }
        afterVerification(context) { context.fireUserInboundEventTriggered(event) }
    }

    /// NIOSSL takes a custom verifier's result in a later task of the event loop. Requests and the end of the input can
    /// arrive before that, and must not count against the handshake.
    private func afterVerification(_ context: ChannelHandlerContext, _ task: @escaping () -> Void) {
        context.eventLoop.assumeIsolated().execute(task)
    }

    private func startDeadline(_ channel: any Channel) {
        guard deadline == nil else { return }
        deadline = channel.eventLoop.scheduleTask(in: Self.timeout) { channel.close(promise: nil) }
    }

    private func startTLS(_ context: ChannelHandlerContext) {
        startDeadline(context.channel)
        tls.handshakeBegan(context.channel)
        // The removal waits too, because a removed handler can no longer forward a deferred event.
        session.onEstablished = { [self] in
            afterVerification(context) { context.pipeline.syncOperations.removeHandler(self, promise: nil) }
        }
        let handler = session.startVerification().serverHandler(for: service)
        do { try context.pipeline.syncOperations.addHandler(handler, position: .after(self)) } catch {
            context.close(promise: nil)
        }
    }

    private func startPlaintext(_ context: ChannelHandlerContext) {
        guard tls.mode == .require else { return session.establish(.plaintext) }
        isRefused = true
        let refusal: String = ServerTLS.plaintextRefusal
        tls.certificates.log?.connectionFailed(
            "refused a plaintext connection from \(context.remoteAddress?.ipAddress ?? "a client"): \(refusal)")
        let reply: String
        switch service {
        case .grpc: return session.establish(.plaintext)
        case .redis: reply = "-ERR \(refusal); enable it in the client (redis-cli --tls --cacert ca.crt)\r\n"
        case .http: reply = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n\(refusal); use https://\n"
        }
        context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(string: reply)), promise: nil)
        // A full close with unread input would reset the connection and could discard the reply.
        context.close(mode: .output, promise: nil)
    }
}
