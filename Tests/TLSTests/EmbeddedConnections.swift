import FlotillaTLS
import Keyspace
import NIOCore
import NIOEmbedded
import Testing

func channel(_ setUp: (EmbeddedChannel) throws -> Void) throws -> EmbeddedChannel {
    let channel = EmbeddedChannel()
    try setUp(channel)
    channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
    return channel
}

func close(_ channels: [EmbeddedChannel]) {
    for channel in channels {
        channel.close(promise: nil)
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
    }
}

private func deliver(_ bytes: ByteBuffer, to channel: EmbeddedChannel) throws {
    try channel.writeInbound(bytes)
    channel.embeddedEventLoop.run()
    try channel.throwIfErrorCaught()
}

/// Connects, idles past the handshake timeout, sends writes of many sizes, and returns the identity that the server sees.
func handshake(from caller: CertificateStore, to listener: CertificateStore, at host: String) throws
    -> ConnectionIdentity
{
    let server = try channel { try ServerTLS(listener, mode: .require).secure($0, for: .grpc) }
    let client = try channel { try OutgoingSecurity(caller).secure($0, to: Address(host: host, port: 1)) }
    defer { close([server, client]) }
    func exchange() throws {
        while let request: ByteBuffer = try client.readOutbound() {
            try deliver(request, to: server)
            while let reply: ByteBuffer = try server.readOutbound() { try deliver(reply, to: client) }
        }
    }
    try exchange()
    server.embeddedEventLoop.advanceTime(by: .seconds(11))
    var (sent, received) = (ByteBuffer(), ByteBuffer())
    for (index, size) in [9, 0, 100, 16_384, 1, 300_000, 5].enumerated() {
        let bytes = ByteBuffer(repeating: UInt8(index), count: size)
        sent.writeImmutableBuffer(bytes)
        client.writeAndFlush(bytes, promise: nil)
    }
    try exchange()
    while let bytes: ByteBuffer = try server.readInbound() { received.writeImmutableBuffer(bytes) }
    #expect(received == sent)
    return server.connectionIdentity
}
