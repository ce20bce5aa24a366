package import NIOCore

/// Ends a TLS handshake on a plaintext Redis port, whose parser would wait for the end of an inline command.
package final class UnexpectedTLSHandler: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    package init() {}

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard Self.unwrapInboundIn(data).readableBytesView.starts(with: [TLSAcceptor.handshakeByte, 3]) else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
        let reply: ByteBuffer = ByteBuffer(string: "-ERR this port does not use TLS\r\n")
        context.writeAndFlush(Self.wrapOutboundOut(reply), promise: nil)
        context.close(promise: nil)
    }
}
