package import Keyspace
package import NIOCore
internal import NIOSSL
internal import NIOTLS

/// Sits between NIOSSL and the application protocol. It holds back writes until the peer is identified, merges small
/// writes into one TLS record, and translates handshake errors. The `ConnectionIdentity` is fired as an inbound event.
final class TLSSession: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private struct Write {
        var bytes: ByteBuffer
        var promise: EventLoopPromise<Void>?
    }

    private static let recordBytes: Int = 16 << 10
    /// NIOSSL keeps an output buffer as large as its largest flush for the life of the connection.
    private static let flushBytes: Int = 128 << 10

    /// `nil` until the handshake completes or the connection turns out to be plaintext.
    private(set) var identity: ConnectionIdentity?
    var onEstablished: (() -> Void)?
    private let store: CertificateStore
    /// `nil` in a server.
    private let dialed: Address?
    private let serverName: String?
    /// `nil` on a plaintext connection.
    private var verification: PeerVerification?
    private var writes: CircularBuffer<Write> = CircularBuffer()
    private var context: ChannelHandlerContext?

    init(_ store: CertificateStore, dialed: Address?, serverName: String? = nil) {
        (self.store, self.dialed, self.serverName) = (store, dialed, serverName)
    }

    /// Starts verifying the peer with the current certificates. The caller installs the result's NIOSSL handler.
    func startVerification() -> PeerVerification {
        let verification = PeerVerification(store.current, dialed: dialed, serverName: serverName)
        self.verification = verification
        return verification
    }

    func establish(_ identity: ConnectionIdentity) {
        self.identity = identity
        onEstablished.take()?()
        context?.fireUserInboundEventTriggered(identity)
        if let context { flush(context: context) }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        while let write: Write = writes.popFirst() { write.promise?.fail(ChannelError.ioOnClosedChannel) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if identity != nil { context.fireChannelRead(data) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent, let verification else {
            return context.fireUserInboundEventTriggered(event)
        }
        let peer = peerCertificate(context).map(CertificateSummary.init)
        if let refusal = verification.refusal(of: peer) { return fail(refusal, context) }
        establish(peer?.identity ?? .anonymous)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Many clients omit close_notify. All our protocols delimit their messages, so truncation is detected anyway.
        if case .uncleanShutdown? = error as? NIOSSLError { return }
        // In TLS 1.3 a client learns only after its handshake that its certificate was rejected.
        guard identity == nil || dialed != nil else { return context.fireErrorCaught(error) }
        guard let cause = verification?.cause(of: error, peer: identity == nil ? peerCertificate(context) : nil) else {
            return context.fireErrorCaught(error)
        }
        fail(cause, context)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        writes.append(Write(bytes: Self.unwrapOutboundIn(data), promise: promise))
    }

    /// Reentrant: a completed write may trigger further writes and flushes.
    func flush(context: ChannelHandlerContext) {
        guard identity != nil else { return }
        var unflushed: Int = 0
        while let write: Write = nextWrite() {
            unflushed += write.bytes.readableBytes
            context.write(Self.wrapOutboundOut(write.bytes), promise: write.promise)
            if unflushed >= Self.flushBytes {
                unflushed = 0
                context.flush()
            }
        }
        context.flush()
    }

    private func nextWrite() -> Write? {
        guard var write: Write = writes.popFirst() else { return nil }
        if write.bytes.readableBytes > Self.flushBytes, let head = write.bytes.readSlice(length: Self.flushBytes) {
            writes.prepend(write)
            return Write(bytes: head, promise: nil)
        }
        var (count, total): (Int, Int) = (0, write.bytes.readableBytes)
        for next in writes {
            guard total + next.bytes.readableBytes <= Self.recordBytes else { break }
            (count, total) = (count + 1, total + next.bytes.readableBytes)
        }
        guard count > 0 else { return write }
        var merged: Write = Write(bytes: ByteBufferAllocator().buffer(capacity: total), promise: write.promise)
        merged.bytes.writeImmutableBuffer(write.bytes)
        for _ in 0..<count {
            let next: Write = writes.removeFirst()
            merged.bytes.writeImmutableBuffer(next.bytes)
            merged.promise.setOrCascade(to: next.promise)
        }
        return merged
    }

    private func peerCertificate(_ context: ChannelHandlerContext) -> NIOSSLCertificate? {
        try? context.pipeline.syncOperations.nioSSL_peerCertificate()
    }

    private func fail(_ cause: String, _ context: ChannelHandlerContext) {
        let peer: String = dialed?.description ?? context.channel.remoteAddress?.ipAddress ?? "a client"
        let error: TLSError = TLSError("the TLS handshake with \(peer) failed: \(cause)")
        store.log?.connectionFailed(error.description)
        context.fireErrorCaught(error)
        context.close(promise: nil)
    }
}

extension Channel {
    /// Call it on the event loop. The value is final once the application protocol has received its first byte.
    package var connectionIdentity: ConnectionIdentity {
        guard let session: TLSSession = try? pipeline.syncOperations.handler(type: TLSSession.self) else {
            // A closed channel has lost its handlers, and plaintext may have more rights than anonymous TLS.
            return isActive ? .plaintext : .anonymous
        }
        return session.identity ?? .anonymous
    }
}
