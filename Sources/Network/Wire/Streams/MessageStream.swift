internal import Bytes
package import GRPCCore
internal import Keyspace
internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2

/// One stream of a `StreamConnection`, between its frames and its speaker. Of the connection's event loop alone.
final class MessageStream: @unchecked Sendable {
    /// Less costs less than what counts and watches it; it is covered by the stream's own share of the budget.
    private static let countedBytesMin = 16 << 10
    /// What a frame that waits takes beside its bytes.
    private static let frameOverhead = 256
    /// While so much hasn't reached the socket, the speaker isn't asked for more.
    private static let unsentBytesMax = 64 << 10
    /// A counted message has its place already: in so many seconds it must go on by `countedBytesMin`.
    private static let stallSecondsMax = 10
    /// So long answers may wait for their client, and a second more for each `slowestBytes` of them.
    private static let untakenSecondsMax = 30
    private static let slowestBytes = 128 << 10

    private enum Hearing {
        case open
        /// The other side has ended; the speaker has not had all of it.
        case ending
        case over
    }

    let id: HTTP2StreamID
    private let connection: StreamConnection
    private let speaker: any StreamSpeaker
    private let budget: (any StreamBudget)?
    private var bell: StreamBell?
    /// It is in the connection's list.
    var isDue = false
    /// From `grpc-timeout`; `nil` once it has passed.
    var deadline: NIODeadline?
    private var hasExpired: Bool = false

    private var reader: MessageReader
    private var hearing = Hearing.open
    /// What has come waits for the speaker to listen.
    private var isBehind = false
    private var hasOtherEnded = false
    /// What a server has ended with.
    private var failure: RPCError?
    /// Of the window, since it was last opened.
    private var usedBytes = 0
    private var stall = (seconds: 0, bytes: 0)

    /// Own headers, until they are sent: with the first message, or at once.
    private var head: HPACKHeaders?
    var greets: Bool
    private var hasEnded = false
    /// A client has sent all its requests, and goes on hearing.
    private var isHalfClosed = false
    private var reset: HTTP2ErrorCode?
    /// Of messages since the last one whose way to the socket is followed, and of those up to it that aren't there yet.
    private var unfollowedBytes = 0
    private var unsentBytes = 0
    private var untakenSeconds = 0

    init(_ id: HTTP2StreamID, of connection: StreamConnection, head: HPACKHeaders, _ call: StreamCall) {
        self.id = id
        self.connection = connection
        self.head = head
        (speaker, budget, greets) = (call.speaker, call.budget, call.greets)
        reader = MessageReader(bytesMax: connection.limits.messageBytesMax)
    }

    var hasUnsentMessages: Bool { isDue || unsentBytes > 0 || hasEnded }
    var hasGreeted: Bool { head == nil }

    func begin(on eventLoop: any EventLoop) {
        let bell = StreamBell(of: self, on: eventLoop)
        self.bell = bell
        speaker.begin(bell)
    }

    func wake() { connection.wake(self) }

    func closed() {
        (hearing, hasEnded, reset, bell) = (.over, true, nil, nil)
        reader = MessageReader(bytesMax: 0)
        speaker.end()
        budget?.close()
    }

    // MARK: - In

    func received(_ frame: HTTP2Frame.FramePayload.Data) {
        usedBytes += frame.data.readableBytes + (frame.paddingBytes.map { $0 + 1 } ?? 0)
        stall.bytes += frame.data.readableBytes
        if hearing == .open, case .byteBuffer(let bytes) = frame.data { reader.add(bytes) }
        if frame.endStream { return otherEnded([:]) }
        hear()
        if usedBytes >= connection.limits.windowBytes / 2 { wake() }
    }

    func otherEnded(_ trailers: HPACKHeaders) {
        if !connection.serves, case .failed(let error) = trailers.status { failure = error }
        hasOtherEnded = true
        if hearing == .open { hearing = .ending }
        hear()
    }

    private func hear() {
        guard hearing != .over else { return }
        defer { reader.settle() }
        do {
            while !reader.isEmpty {
                // A client's stream is gone with the last frame: only the window holds its server back.
                isBehind = connection.serves && !speaker.listens
                if isBehind { return }
                let message = try reader.next { [budget] (bytes) throws(RPCError) in
                    if bytes >= Self.countedBytesMin { try budget?.admit(bytes) }
                }
                guard let message else { break }
                stall = (0, 0)
                try message.withUnsafeReadableBytes { try speaker.receive($0) }
            }
        } catch {
            return stopHearing(error as? RPCError ?? RPCError(code: .invalidArgument, message: "\(error)"))
        }
        guard hearing == .ending else { return }
        stopHearing(failure ?? (reader.isEmpty ? nil : cutShort))
    }

    private var cutShort: RPCError {
        connection.serves
            ? RPCError(code: .invalidArgument, message: "the call ended with an incomplete request")
            : RPCError(code: .internalError, message: "the call ended with an incomplete response")
    }

    private func stopHearing(_ failure: RPCError?) {
        hearing = .over
        reader = MessageReader(bytesMax: 0)
        speaker.heardAll(failure)
        // A server that has ended, or can't be understood, has nothing more to say.
        if !connection.serves { abort(.cancel) }
    }

    private func abort(_ code: HTTP2ErrorCode) {
        guard bell != nil else { return }
        (hearing, hasEnded, reset) = (.over, true, code)
        wake()
    }

    // MARK: - Out

    /// Reads on if somebody listens again, and writes what there is to say.
    func look(_ context: ChannelHandlerContext, _ writer: inout ByteWriter) {
        bell?.reset()
        hear()
        if let code = reset.take() {
            write(.rstStream(code), context)
            // Of one that still waited for a place at its server nobody says that it is closed.
            if !connection.serves { connection.forget(id) }
            return
        }
        guard !hasEnded else { return }
        if hasExpired { return end(.failed(.deadlineExceeded), context) }
        // A client that isn't heard any more may wait until it has sent all, before it takes what it is owed.
        if !hasOtherEnded, usedBytes >= connection.limits.windowBytes / 2,
            hearing == .over || !isBehind && speaker.listens
        {
            write(.windowUpdate(windowSizeIncrement: exchange(&usedBytes, with: 0)), context)
        }
        if greets { writeHead(context) }
        while !hasEnded, !isHalfClosed, unsentBytes < Self.unsentBytesMax {
            writer.bytes.removeAll(keepingCapacity: true)
            guard speaker.speak(into: &writer) else { break }
            writeHead(context)
            // A client's last message ends its side of the stream, which saves an empty frame.
            if !connection.serves, case .ok? = speaker.status { isHalfClosed = true }
            write(writer.bytes, context)
        }
        guard !hasEnded, let status = speaker.status else { return }
        if connection.serves { end(status, context) } else { endRequests(status, context) }
    }

    private func endRequests(_ status: CallStatus, _ context: ChannelHandlerContext) {
        guard case .ok = status else { return abort(.cancel) }
        guard !exchange(&isHalfClosed, with: true) else { return }
        write(.data(.init(data: .byteBuffer(ByteBuffer()), endStream: true)), context)
    }

    private func writeHead(_ context: ChannelHandlerContext) {
        if let headers = head.take() { write(.headers(.init(headers: headers)), context) }
    }

    private func write(_ message: [UInt8], _ context: ChannelHandlerContext) {
        var buffer = ByteBufferAllocator().buffer(capacity: MessageReader.prefixBytes + message.count)
        buffer.writeMultipleIntegers(UInt8(0), UInt32(message.count))
        buffer.writeBytes(message)
        unfollowedBytes += buffer.readableBytes + Self.frameOverhead
        let payload = HTTP2Frame.FramePayload.data(.init(data: .byteBuffer(buffer), endStream: isHalfClosed))
        guard unfollowedBytes >= Self.countedBytesMin else { return write(payload, context) }
        let bytes = exchange(&unfollowedBytes, with: 0)
        let lease = budget?.hold(bytes)
        unsentBytes += bytes
        write(payload, context) { [self] in
            withExtendedLifetime(lease) {}
            if unsentBytes >= Self.unsentBytesMax { wake() }
            unsentBytes -= bytes
            untakenSeconds = 0
        }
    }

    private func end(_ status: CallStatus, _ context: ChannelHandlerContext) {
        (hearing, hasEnded) = (.over, true)
        let last = HTTP2Frame.FramePayload.headers(
            .init(headers: .trailers(status, isAlone: head != nil), endStream: true))
        guard !hasOtherEnded else { return write(last, context) }
        // Tells a client that is still sending to stop; not before, since it would overtake what waits.
        write(last, context) { [self] in abort(.noError) }
    }

    /// - Parameter done: it has reached the socket, or never will.
    private func write(
        _ payload: HTTP2Frame.FramePayload, _ context: ChannelHandlerContext, done: (@Sendable () -> Void)? = nil
    ) {
        let promise = done.map { done in
            let promise = context.eventLoop.makePromise(of: Void.self)
            promise.futureResult.whenComplete { _ in done() }
            return promise
        }
        connection.write(HTTP2Frame(streamID: id, payload: payload), context, promise)
    }

    // MARK: - Time

    func checkDeadline(now: NIODeadline) {
        guard let deadline, deadline <= now else { return }
        (self.deadline, hasExpired, hearing) = (nil, true, .over)
        wake()
    }

    /// In a server: ends a call whose client holds something here and stands still.
    func pass(seconds: Int) {
        // While nobody listens, a message that stands still is not the client's fault.
        let isAwaited = hearing == .open && reader.length ?? 0 >= Self.countedBytesMin && speaker.listens
        stall = isAwaited && stall.bytes < Self.countedBytesMin ? (stall.seconds + seconds, stall.bytes) : (0, 0)
        if stall.seconds >= Self.stallSecondsMax { stopHearing(.noMemory) }
        guard budget?.allowsSlowReader != true else { return }
        untakenSeconds = unsentBytes > 0 || hasEnded ? untakenSeconds + seconds : 0
        // Behind answers that nobody takes, a status would not arrive either.
        if untakenSeconds > Self.untakenSecondsMax + unsentBytes / Self.slowestBytes { abort(.cancel) }
    }
}

extension RPCError {
    package static let deadlineExceeded: RPCError = RPCError(
        code: .deadlineExceeded, message: "the deadline has passed")
    /// Nothing was done of the message; clients understand it as «try again».
    package static let noMemory = RPCError(
        KvError(.busy, "the server has no memory for this call now", retryAfterMilliseconds: 100))
}
