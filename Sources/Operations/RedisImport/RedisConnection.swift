internal import FlotillaDataModel
internal import FlotillaTLS
internal import Keyspace
internal import NIOCore
internal import NIOPosix

/// A command for a Redis server. Its words are `name`, `data` and `options`, in this order.
struct RedisRequest {
    let name: [String]
    let data: [[UInt8]]
    let options: [String]

    init(_ name: String..., data: [[UInt8]] = [], options: [String] = []) {
        (self.name, self.data, self.options) = (name, data, options)
    }

    fileprivate func encode(to bytes: inout [UInt8]) {
        func endLine() {
            bytes.append(UInt8(ascii: "\r"))
            bytes.append(UInt8(ascii: "\n"))
        }
        func header(_ kind: Unicode.Scalar, count: Int) {
            bytes.append(UInt8(ascii: kind))
            for digit in String(count).utf8 { bytes.append(digit) }
            endLine()
        }
        func write(_ word: some Collection<UInt8>) {
            header("$", count: word.count)
            bytes += word
            endLine()
        }
        header("*", count: name.count + data.count + options.count)
        for word in name { write(word.utf8) }
        for word in data { write(word) }
        for word in options { write(word.utf8) }
    }
}

/// A connection to a Redis server that runs one pipeline at a time.
final class RedisConnection {
    /// Enough for the smallest page of `HSCAN`, which is a bucket that can hold several of the largest elements.
    static let replyBytesMax: Int = 8 * Limits.valueBytesMax

    private let channel: any Channel
    private let handler: NIOLoopBound<ReplyHandler>

    /// - Parameters:
    ///   - identity: the host that the server's certificate must name.
    ///   - timeout: limits connecting, and each wait for more bytes of a reply.
    init(to address: Address, identity: Address, security: OutgoingSecurity, timeout: Duration) async throws {
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(.init(timeout))
        do {
            (channel, handler) = try await bootstrap.connect(host: address.numericHost, port: address.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = ReplyHandler(address, timeout: timeout)
                    try security.secure(channel, to: identity)
                    try channel.pipeline.syncOperations.addHandler(handler)
                    return (channel, NIOLoopBound(handler, eventLoop: channel.eventLoop))
                }
            }
        } catch {
            let cause = (error as? NIOConnectionError).map { $0.connectionErrors.first?.error } ?? error
            throw RedisSourceError(
                "cannot connect to Redis at \(address): \(cause.map { "\($0)" } ?? "unknown host"); check --from",
                isUnavailable: true)
        }
    }

    deinit { channel.close(promise: nil) }

    /// Returns one reply per request, or `nil` for a reply that did not fit into `bytesMax` with the earlier ones.
    func send(_ requests: some Collection<RedisRequest>, bytesMax: Int) async throws -> [Reply?] {
        guard !requests.isEmpty else { return [] }
        var bytes = [UInt8]()
        for request in requests { request.encode(to: &bytes) }
        let buffer = ByteBuffer(bytes: bytes)
        return try await channel.eventLoop.flatSubmit { [channel, handler, buffer, count = requests.count] in
            handler.value.send(buffer, on: channel, ReplyDecoder(expecting: count, bytesMax: bytesMax))
        }.get()
    }

    /// For requests with short replies.
    func send(_ requests: some Collection<RedisRequest>) async throws -> [Reply] {
        try await send(requests, bytesMax: Self.replyBytesMax).map { reply in
            guard let reply else { throw RedisSourceError.malformed }
            return reply
        }
    }

    func send(_ request: RedisRequest) async throws -> Reply { try await send([request])[0] }
}

private final class ReplyHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let address: Address
    private let timeout: Duration
    private var decoder: ReplyDecoder?
    private var promise: EventLoopPromise<[Reply?]>?
    private var timer: Scheduled<Void>?
    private var failure: (any Error)?
    private var hasReceived: Bool = false

    init(_ address: Address, timeout: Duration) { (self.address, self.timeout) = (address, timeout) }

    func send(_ requests: ByteBuffer, on channel: any Channel, _ decoder: ReplyDecoder) -> EventLoopFuture<[Reply?]> {
        if let failure { return channel.eventLoop.makeFailedFuture(failure) }
        let promise = channel.eventLoop.makePromise(of: [Reply?].self)
        (self.decoder, self.promise) = (decoder, promise)
        restartTimer(on: channel.eventLoop)
        channel.writeAndFlush(requests, promise: nil)
        return promise.futureResult
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        hasReceived = true
        guard decoder != nil else {
            // Protected mode and the client limit send an error before any request.
            return fail(RedisSourceError(reply: String(String(buffer: bytes).trimmingPrefix { $0 == "-" })))
        }
        do { try bytes.withUnsafeReadableBytes { try decoder?.consume($0) } } catch { return fail(error) }
        guard decoder?.isComplete == true, let replies = decoder.take()?.replies else {
            return restartTimer(on: context.eventLoop)
        }
        timer.take()?.cancel()
        promise.take()?.succeed(replies)
    }

    func channelInactive(context: ChannelHandlerContext) { fail(lost("closed the connection")) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail(error is TLSError ? error : lost("disconnected: \(error)"))
    }

    private func restartTimer(on loop: any EventLoop) {
        timer?.cancel()
        timer = loop.assumeIsolated().scheduleTask(in: .init(timeout)) {
            self.fail(self.lost("did not reply within --timeout"))
        }
    }

    private func lost(_ cause: String) -> RedisSourceError {
        let remedy =
            hasReceived
            ? "check its log and its load"
            : "check the server, and whether it needs redis://, rediss:// or a client certificate (--from-tls-cert)"
        return RedisSourceError("Redis at \(address) \(cause); \(remedy)", isUnavailable: true)
    }

    private func fail(_ error: any Error) {
        (failure, decoder) = (failure ?? error, nil)
        timer.take()?.cancel()
        promise.take()?.fail(error)
    }
}
