package import NIOCore
package import NIOHTTP1

/// Bounds how long a connection may take to say what it wants, and tells the gate when it is in use: from a request that
/// has come as a whole to the end of its answer. Whoever sends half a request has no claim to its place.
package final class RequestClock: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = HTTPServerRequestPart
    package typealias InboundOut = HTTPServerRequestPart
    package typealias OutboundIn = HTTPServerResponsePart
    package typealias OutboundOut = HTTPServerResponsePart

    /// For a first request, and for the body of any.
    private static let requestMax: TimeAmount = .seconds(10)

    private let gate: ConnectionGate
    /// A connection that asks nothing more for so long is closed.
    private let idleMax: TimeAmount
    private var timer: Scheduled<Void>?
    /// Whole requests that aren't answered yet: a client may send the next one before it has its answer.
    private var unanswered = 0
    /// The answer that is being written, or has been, is the connection's last: what still comes interests nobody.
    private var isLast = false

    package init(gate: ConnectionGate, idleMax: TimeAmount) {
        self.gate = gate
        self.idleMax = idleMax
    }

    package func handlerAdded(context: ChannelHandlerContext) { allow(Self.requestMax, context) }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isLast else { return }
        switch unwrapInboundIn(data) {
        case .head: if unanswered == 0 { allow(Self.requestMax, context) }
        case .body: break
        case .end:
            unanswered += 1
            timer?.cancel()
            timer = nil
            if unanswered == 1, let number = gate.number(of: context.channel) { gate.begin(number) }
        }
        context.fireChannelRead(data)
    }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch unwrapOutboundIn(data) {
        case .head(let head): isLast = head.headers[canonicalForm: "connection"].contains("close")
        case .body: break
        case .end: rest(context)
        }
        context.write(data, promise: promise)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        timer?.cancel()
        timer = nil
        context.fireChannelInactive()
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        timer?.cancel()
        timer = nil
    }

    private func rest(_ context: ChannelHandlerContext) {
        if isLast {
            if unanswered > 0, let number = gate.number(of: context.channel) { gate.end(number) }
            unanswered = 0
            // A slow reader still takes the answer.
            return allow(idleMax, context)
        }
        unanswered = max(0, unanswered - 1)
        guard unanswered == 0 else { return }
        if let number = gate.number(of: context.channel) { gate.end(number) }
        allow(idleMax, context)
    }

    private func allow(_ limit: TimeAmount, _ context: ChannelHandlerContext) {
        timer?.cancel()
        let channel = context.channel
        timer = context.eventLoop.scheduleTask(in: limit) { channel.close(promise: nil) }
    }
}
