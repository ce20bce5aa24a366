package import Bytes
package import GRPCCore
package import Keyspace
package import NIOCore
internal import NIOPosix

/// Copies bytes between a `Tunnel/Connect` call and a socket, with backpressure in both directions. A host's socket
/// leads to the replica, and a client's to its own connection. Confined to the call's event loop.
package final class TunnelStream: StreamSpeaker, ChannelDuplexHandler, @unchecked Sendable {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The decisions and the accounting of the host's side.
    package protocol Host: AnyObject, Sendable {
        /// Throws unless the host forwards to this address.
        func destination(_ address: String) throws(RPCError) -> Address
        /// Throws if the caller may open no more sockets.
        func admit(_ channel: any Channel) throws(RPCError)
        /// The input that the host reads now may have arrived during a pause.
        var wasPaused: Bool { get }
        /// Returns the lease on the memory of the message that has just arrived.
        func takeMessage() -> (any Sendable)?
    }

    private static let connectTimeout: TimeAmount = .seconds(1)
    /// The time for which a socket may still write after its call has ended.
    private static let linger: TimeAmount = .seconds(1)

    /// `nil` in a client.
    private let host: (any Host)?
    /// A client's first message.
    private var unsentAddress: Address?
    private var hasDestination: Bool
    private var bell: StreamBell?
    private var context: ChannelHandlerContext?
    /// The socket is not read again before the call has taken these bytes.
    private var unsent: ByteBuffer?
    private var isReadHeld: Bool = false
    private var outcome: CallStatus?

    package init(on host: any Host) { (self.host, hasDestination) = (host, false) }

    init(to address: Address) { (host, unsentAddress, hasDestination) = (nil, address, true) }

    /// In a client: the host has refused the caller's identity, as the destination would.
    var denial: RPCError? { if case .failed(let error)? = outcome, error.isDenial { error } else { nil } }

    // MARK: - The call

    package func begin(_ bell: StreamBell) { self.bell = bell }

    /// The client may have given up on the requests that have arrived during a pause, and they would undo later writes.
    private func closeAfterPause() {
        guard host?.wasPaused == true else { return }
        let channel = context.take()?.channel
        finish(.failed(RPCError(code: .unavailable, message: "the host was paused, and has closed the tunnel")))
        channel?.close(promise: nil)
    }

    package var listens: Bool { !hasDestination || context?.channel.isWritable == true }
    package var status: CallStatus? { unsent == nil ? outcome : nil }

    package func receive(_ message: UnsafeRawBufferPointer) throws {
        let lease = host?.takeMessage()
        closeAfterPause()
        guard outcome == nil else { return }
        var reader = ProtobufReader(message)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes) where !hasDestination: try connect(to: String(decoding: reader.blob(), as: UTF8.self))
            case (2, .bytes):
                guard let context else {
                    throw RPCError(code: .invalidArgument, message: "the first message must have only an address")
                }
                let bytes = context.channel.allocator.buffer(bytes: try reader.blob())
                context.writeAndFlush(Self.wrapOutboundOut(bytes)).whenComplete { _ in withExtendedLifetime(lease) {} }
            default: try reader.skip(field)
            }
        }
    }

    package func speak(into message: inout ByteWriter) -> Bool {
        if let address = unsentAddress.take() {
            message.field(1, address.description)
            return true
        }
        guard let bytes = unsent.take() else { return false }
        message.field(2, expecting: bytes.readableBytes) { $0.bytes += bytes.readableBytesView }
        if exchange(&isReadHeld, with: false) { context?.read() }
        return true
    }

    package func heardAll(_ failure: RPCError?) { finish(CallStatus(failure)) }

    package func end() {
        bell = nil
        finish(.ok)
    }

    private func finish(_ status: CallStatus) {
        outcome = outcome ?? status
        bell?.ring()
        guard let channel = context.take()?.channel else { return }
        let deadline = channel.eventLoop.scheduleTask(in: Self.linger) { channel.close(promise: nil) }
        channel.writeAndFlush(ByteBuffer()).whenComplete { _ in
            deadline.cancel()
            channel.close(promise: nil)
        }
    }

    private func connect(to text: String) throws {
        guard let host, let loop = bell?.eventLoop else { return }
        let address = try host.destination(text)
        hasDestination = true
        let connecting = Dialer.openSocket(to: address, on: loop) {
            Self.bootstrap(on: loop).connectTimeout(Self.connectTimeout)
        }
        connecting.whenComplete { [self] result in
            do {
                let channel = try result.get()
                do {
                    try host.admit(channel)
                    try channel.pipeline.syncOperations.addHandler(self)
                } catch {
                    channel.close(promise: nil)
                    throw error
                }
            } catch {
                let message = "the host cannot connect to \(address): \(error)"
                finish(.failed(error as? RPCError ?? RPCError(code: .unavailable, message: message)))
            }
        }
    }

    // MARK: - The socket

    /// Its sockets read at most 64 KiB at a time.
    static func bootstrap(on loop: any EventLoop) -> ClientBootstrap {
        ClientBootstrap(group: loop).channelOption(.maxMessagesPerRead, value: 1)
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if let outcome { finish(outcome) } else { bell?.ring() }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        unsent.setOrWriteImmutableBuffer(Self.unwrapInboundIn(data))
        bell?.ring()
    }

    package func read(context: ChannelHandlerContext) {
        isReadHeld = unsent != nil
        if !isReadHeld { context.read() }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) { bell?.ring() }
    package func channelInactive(context: ChannelHandlerContext) { finish(.ok) }
    package func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
