internal import Bytes
internal import FlotillaTLS
package import NIOCore
package import NIOHPACK
package import NIOHTTP2

/// Who speaks over a stream, and on which terms.
package struct StreamCall {
    package let speaker: any StreamSpeaker
    let budget: (any StreamBudget)?
    package let greets: Bool
    /// A server ends the call with DEADLINE_EXCEEDED after this time.
    package var timeoutNanoseconds: UInt64?

    /// - Parameter greets: headers are sent at once, and not with the first message.
    package init(_ speaker: any StreamSpeaker, budget: (any StreamBudget)? = nil, greets: Bool) {
        self.speaker = speaker
        self.budget = budget
        self.greets = greets
    }
}

/// gRPC over the frames of one HTTP/2 connection, without a channel, a task or a sequence for a stream (decision 0043).
///
/// Frames, their compression, the states of streams and what may be sent are `NIOHTTP2Handler`'s, which stands before it. That calls
/// back from within writes; so whatever happens only makes a stream due, and `work` writes for all of them, with one flush. Of its
/// event loop alone.
package final class StreamConnection: ChannelDuplexHandler, @unchecked Sendable {
    package typealias InboundIn = HTTP2Frame
    package typealias OutboundIn = HTTP2Frame
    package typealias OutboundOut = HTTP2Frame

    package enum Reception {
        case served(StreamCall)
        /// All that is answered.
        case refused(HPACKHeaders)
    }

    package enum Side {
        /// Is told when the server has said its first word: from then on calls can be made.
        case client(@Sendable (StreamConnection) -> Void)
        case server((HPACKHeaders) -> Reception)
    }

    package struct Bounds: Sendable {
        let messageBytesMax: Int
        /// What a stream may bring that isn't read.
        let windowBytes: Int
        /// After so long a silence the other side is asked, and after so long one it is taken to be gone.
        let pingSeconds: Int
        let silentSecondsMax: Int

        package init(messageBytesMax: Int, windowBytes: Int, pingSeconds: Int, silentSecondsMax: Int) {
            self.messageBytesMax = messageBytesMax
            self.windowBytes = windowBytes
            self.pingSeconds = pingSeconds
            self.silentSecondsMax = silentSecondsMax
        }
    }

    /// Notices GOAWAY. `NIOHTTP2Handler` says it when it has given a connection up, and from then on keeps what comes unread.
    private final class Farewell: NIOHTTP2FrameDelegate {
        private(set) var isSaid = false

        func wroteFrame(_ frame: HTTP2Frame) { if case .goAway = frame.payload { isSaid = true } }
    }

    /// Time passes in such steps. They are counted: a process that was paused blames nobody else for it.
    private static let stepSeconds = 5
    /// A client that has asked nothing for so long makes room; it comes back by itself.
    private static let idleSecondsMax = 600
    /// The calls at once on a connection that this side opens; more take another connection. A server allows as many
    /// watches.
    package static let callsMax: Int = 1_024
    /// What a server announces; more calls wait at the client. Watches never end, so they must not take all streams.
    private static let streamsMax: Int = 2 * callsMax
    private static let frameBytesMax = 256 << 10
    /// Larger headers are a connection error in HTTP/2. The limit for one call is far lower.
    private static let headerBytesMax: Int = 256 << 10
    /// One scan of the streams handles all deadlines that are this close together.
    private static let deadlineResolution: TimeAmount = .milliseconds(5)
    private static let goAwayWaitMax: TimeAmount = .milliseconds(200)
    /// A read that fills its buffer is followed by another one, and heartbeats would have shrunk it to nothing.
    package static var receiving: AdaptiveRecvByteBufferAllocator {
        AdaptiveRecvByteBufferAllocator(minimum: 8 << 10, initial: 8 << 10, maximum: frameBytesMax)
    }

    let limits: Bounds
    private let side: Side
    private let farewell = Farewell()
    private var context: ChannelHandlerContext?
    private var streams: [HTTP2StreamID: MessageStream] = [:]
    private var due: [MessageStream] = []
    /// Those that were due when `work` began; between its calls, only their room.
    private var looked: [MessageStream] = []
    /// Streams that are refused, and have not been told.
    private var refusals: [HTTP2StreamID: HPACKHeaders] = [:]
    private var writer = ByteWriter()
    /// What the other side may still send, over all streams.
    private var window = 65_535
    /// A larger one waits for the socket.
    private var isGranting = false
    private var lastStream = HTTP2StreamID.rootStream
    /// Of a client's next call.
    private var nextStream = 1
    private var willWork = false
    private var hasWritten = false
    private var isReadHeld = false
    private var isGreeted = false
    /// No more calls are to be made here.
    private var isLeaving = false
    private var hasAnnouncedShutdown: Bool = false
    private var timer: Scheduled<Void>?
    /// One timer for the earliest deadline, because most calls end long before theirs.
    private var deadlineTimer: (time: NIODeadline, task: Scheduled<Void>)?
    private var silentSeconds = 0
    private var idleSeconds = 0
    /// Set only before the first call, so no request was sent.
    private(set) var handshakeFailure: TLSError?
    /// In a client, once the server has sent its settings.
    private(set) var greeting: ServerGreeting = ServerGreeting()
    private var hasCalledWatch: Bool = false

    var hasWatch: Bool { hasCalledWatch && !streams.isEmpty }
    var serves: Bool { if case .server = side { true } else { false } }

    private init(_ side: Side, _ limits: Bounds) {
        self.side = side
        self.limits = limits
    }

    /// Sets a channel up, on its event loop and before it is active.
    package static func add(to channel: any Channel, _ side: Side, _ limits: Bounds, greeting: ServerGreeting? = nil)
        throws
    {
        let connection = StreamConnection(side, limits)
        var whole = NIOHTTP2Handler.ConnectionConfiguration()
        whole.initialSettings = [
            HTTP2Setting(parameter: .initialWindowSize, value: limits.windowBytes),
            HTTP2Setting(parameter: .maxFrameSize, value: frameBytesMax),
            HTTP2Setting(parameter: .maxHeaderListSize, value: headerBytesMax),
            connection.serves
                ? HTTP2Setting(parameter: .maxConcurrentStreams, value: streamsMax)
                : HTTP2Setting(parameter: .enablePush, value: 0),
        ]
        whole.initialSettings += greeting?.settings ?? []
        // By default 200 pings or cancelled calls in half a minute end a connection, with word that none of its calls was begun. But
        // grpc-go pings with nearly every answer, and all calls may time out or be refused at once.
        whole.controlFrameRateLimit.windowLength = .milliseconds(1)
        whole.maximumRecentlyResetStreams = 2 * streamsMax
        whole.maximumSequentialContinuationFrames = headerBytesMax / (16 << 10)
        var each = NIOHTTP2Handler.StreamConfiguration()
        each.streamResetFrameRateLimit.maximumCount = streamsMax
        each.streamResetFrameRateLimit.windowLength = .milliseconds(10)
        try channel.pipeline.syncOperations.addHandlers(
            NIOHTTP2Handler(
                mode: connection.serves ? .server : .client, frameDelegate: connection.farewell,
                connectionConfiguration: whole, streamConfiguration: each),
            connection)
    }

    // MARK: - A client's calls

    /// False: nothing was begun, and no more will be on this connection.
    @discardableResult
    func call(_ head: HPACKHeaders, _ speaker: any StreamSpeaker) -> Bool {
        guard let context, !isLeaving, streams.count < Self.callsMax, nextStream <= Int(HTTP2StreamID.maxID) else {
            leave()
            return false
        }
        idleSeconds = 0
        if head.first(name: ":path") == CallPath.watch { hasCalledWatch = true }
        open(HTTP2StreamID(nextStream), head: head, StreamCall(speaker, greets: true), context)
        nextStream += 2
        return true
    }

    /// The connection ends with the calls that are under way.
    func leave() {
        isLeaving = true
        if streams.isEmpty { context?.eventLoop.execute { [self] in context?.close(promise: nil) } }
    }

    func ping() {
        guard let context else { return }
        write(.ping(HTTP2PingData(), ack: false), context)
        workSoon()
    }

    func forget(_ id: HTTP2StreamID) {
        refusals[id] = nil
        streams.removeValue(forKey: id)?.closed()
        if isLeaving, !serves { leave() }
    }

    // MARK: - Life

    package func channelActive(context: ChannelHandlerContext) {
        self.context = context
        setTimer(context)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        timer.take()?.cancel()
        deadlineTimer.take()?.task.cancel()
        (due, refusals) = ([], [:])
        for stream in exchange(&streams, with: [:]).values { stream.closed() }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if !isGreeted, handshakeFailure == nil { handshakeFailure = error as? TLSError }
        // Of a frame that has waited for the socket while its stream ended: other calls go on.
        let isOfStream = error is NIOHTTP2Errors.StreamError || error is NIOHTTP2Errors.NoSuchStream
        if !isOfStream || farewell.isSaid { context.close(promise: nil) }
    }

    /// Answers that are ready leave first.
    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard willWork, self.context != nil else { return context.close(mode: mode, promise: promise) }
        context.eventLoop.assumeIsolated().execute { context.close(mode: mode, promise: promise) }
    }

    /// Whether a response waits for HTTP/2 flow control or for the socket. Call it on the event loop.
    package static func hasUnsentMessages(on channel: any Channel) -> Bool {
        let connection = try? channel.pipeline.syncOperations.handler(type: StreamConnection.self)
        return connection?.streams.values.contains { $0.hasUnsentMessages } ?? false
    }

    /// Asks the client once to start further calls elsewhere. Calls on their way are still accepted (RFC 9113, 6.8).
    package static func announceShutdown(on channel: any Channel) {
        channel.pipeline.handler(type: StreamConnection.self).whenSuccess { connection in
            guard connection.isGreeted, !connection.farewell.isSaid,
                let codec = try? channel.pipeline.syncOperations.context(handlerType: NIOHTTP2Handler.self),
                !exchange(&connection.hasAnnouncedShutdown, with: true)
            else { return }
            // `NIOHTTP2Handler` refuses new streams after any GOAWAY, which grpcio does not retry, so this one bypasses it.
            let header: [UInt8] = [0, 0, 8, 7, 0, 0, 0, 0, 0]
            let highestStreamAndNoError: [UInt8] = [0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0]
            codec.writeAndFlush(NIOAny(channel.allocator.buffer(bytes: header + highestStreamAndNoError)), promise: nil)
        }
    }

    /// Tells the client which calls were accepted, so that it can safely retry later ones on another node. Completes
    /// when the frame is written, or after `goAwayWaitMax`.
    package static func sendGoAway(on channel: any Channel) -> EventLoopFuture<Void> {
        channel.pipeline.handler(type: StreamConnection.self).flatMap { connection in
            guard let context = connection.context else { return channel.eventLoop.makeSucceededVoidFuture() }
            let written: EventLoopPromise<Void> = context.eventLoop.makePromise()
            context.eventLoop.scheduleTask(in: goAwayWaitMax) { written.succeed() }
            let payload: HTTP2Frame.FramePayload = .goAway(
                lastStreamID: connection.lastStream, errorCode: .noError, opaqueData: nil)
            connection.work(context)
            context.writeAndFlush(wrapOutboundOut(HTTP2Frame(streamID: .rootStream, payload: payload))).cascade(
                to: written)
            return written.futureResult
        }
    }

    private func checkDeadlines(at time: NIODeadline) {
        guard let context, time < deadlineTimer?.time ?? .distantFuture else { return }
        deadlineTimer?.task.cancel()
        let task: Scheduled<Void> = context.eventLoop.scheduleTask(deadline: time) { [self] in
            deadlineTimer = nil
            let now: NIODeadline = max(time, .now())
            for stream in streams.values { stream.checkDeadline(now: now) }
            if let next: NIODeadline = streams.values.compactMap(\.deadline).min() {
                checkDeadlines(at: max(next, now + Self.deadlineResolution))
            }
        }
        deadlineTimer = (time, task)
    }

    private func setTimer(_ context: ChannelHandlerContext) {
        timer = context.eventLoop.scheduleTask(in: .seconds(Int64(Self.stepSeconds))) { [self] in
            if let context = self.context { step(context) }
        }
    }

    private func step(_ context: ChannelHandlerContext) {
        silentSeconds += Self.stepSeconds
        idleSeconds = streams.isEmpty ? idleSeconds + Self.stepSeconds : 0
        // A server that has taken a connection and says nothing hangs.
        guard isGreeted || serves, silentSeconds < limits.silentSecondsMax, !isLeaving || !streams.isEmpty else {
            return context.close(promise: nil)
        }
        setTimer(context)
        if silentSeconds == limits.pingSeconds { ping() }
        if idleSeconds >= Self.idleSecondsMax {
            isLeaving = true
            // A call that is on its way isn't begun, and its client may make it again.
            write(.goAway(lastStreamID: lastStream, errorCode: .noError, opaqueData: nil), context)
        }
        if serves { for stream in streams.values { stream.pass(seconds: Self.stepSeconds) } }
        workSoon()
    }

    // MARK: - In

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.context != nil else { return }
        let frame = Self.unwrapInboundIn(data)
        switch frame.payload {
        case .data(let data): streams[frame.streamID]?.received(data)
        case .headers(let head):
            if case .server(let receive) = side, streams[frame.streamID] == nil, refusals[frame.streamID] == nil {
                (idleSeconds, lastStream) = (0, frame.streamID)
                switch receive(head.headers) {
                case .served(let call): open(frame.streamID, head: .response, call, context)
                case .refused(let headers):
                    refusals[frame.streamID] = headers
                    workSoon()
                }
            }
            if head.endStream { streams[frame.streamID]?.otherEnded(head.headers) }
        case .settings(.settings(let settings)) where !isGreeted:
            (isGreeted, greeting) = (true, ServerGreeting(settings))
            workSoon()
            if case .client(let greeted) = side { greeted(self) }
        case .goAway where !serves:
            // To begin one now would end the connection, and the others with it.
            for stream in streams.values where !stream.hasGreeted { forget(stream.id) }
            leave()
        default: break
        }
    }

    package func channelReadComplete(context: ChannelHandlerContext) { silentSeconds = 0 }

    private func open(_ id: HTTP2StreamID, head: HPACKHeaders, _ call: StreamCall, _ context: ChannelHandlerContext) {
        let stream = MessageStream(id, of: self, head: head, call)
        streams[id] = stream
        if let timeout: UInt64 = call.timeoutNanoseconds {
            let deadline: NIODeadline = context.eventLoop.now + .nanoseconds(Int64(min(timeout, 1 << 60)))
            stream.deadline = deadline
            checkDeadlines(at: deadline)
        }
        stream.begin(on: context.eventLoop)
        if call.greets { wake(stream) }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let update: NIOHTTP2WindowUpdatedEvent = Self.cast(event) {
            guard update.streamID == .rootStream, let size = update.inboundWindowSize else { return }
            window = size
            if window <= limits.windowBytes / 2 { workSoon() }
        } else if let end: StreamClosedEvent = Self.cast(event) {
            forget(end.streamID)
        }
    }

    /// There are several for each frame, and `as?` takes long. `Event` is the type of what an `Any` holds (SE-0352, from Swift 6 on).
    @inline(__always)
    private static func cast<Event, Wanted>(_ event: Event) -> Wanted? {
        Event.self == Wanted.self ? unsafeBitCast(event, to: Wanted.self) : nil
    }

    /// No window holds headers back: a client that takes nothing could have any number of them pile up.
    package func read(context: ChannelHandlerContext) {
        isReadHeld = serves && !context.channel.isWritable
        if !isReadHeld { context.read() }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        // Also if the room is used up again by now: the client takes what it is sent.
        if exchange(&isReadHeld, with: false) { context.read() }
    }

    // MARK: - Out

    func wake(_ stream: MessageStream) {
        guard context != nil, !exchange(&stream.isDue, with: true) else { return }
        due.append(stream)
        workSoon()
    }

    private func workSoon() {
        guard !exchange(&willWork, with: true) else { return }
        context?.eventLoop.execute { [self] in if let context { work(context) } }
    }

    private func work(_ context: ChannelHandlerContext) {
        willWork = false
        // Streams hold their senders back, each by itself; the connection never does.
        if isGreeted, !isGranting, window <= limits.windowBytes / 2 {
            isGranting = true
            let granted = context.eventLoop.makePromise(of: Void.self)
            granted.futureResult.whenSuccess { [self] in
                isGranting = false
                workSoon()
            }
            let more = limits.windowBytes - exchange(&window, with: limits.windowBytes)
            write(
                HTTP2Frame(streamID: .rootStream, payload: .windowUpdate(windowSizeIncrement: more)), context, granted)
        }
        while let (id, refusal) = refusals.first {
            write(HTTP2Frame(streamID: id, payload: .headers(.init(headers: refusal, endStream: true))), context)
            // Unless that has closed it, the client is still sending.
            if refusals.removeValue(forKey: id) != nil {
                write(HTTP2Frame(streamID: id, payload: .rstStream(.noError)), context)
            }
        }
        swap(&due, &looked)
        for stream in looked {
            stream.isDue = false
            stream.look(context, &writer)
        }
        looked.removeAll(keepingCapacity: true)
        if writer.bytes.capacity > Self.frameBytesMax { writer = ByteWriter() }
        if exchange(&hasWritten, with: false) { context.flush() }
    }

    private func write(_ payload: HTTP2Frame.FramePayload, _ context: ChannelHandlerContext) {
        write(HTTP2Frame(streamID: .rootStream, payload: payload), context)
    }

    func write(_ frame: HTTP2Frame, _ context: ChannelHandlerContext, _ promise: EventLoopPromise<Void>? = nil) {
        hasWritten = true
        context.write(Self.wrapOutboundOut(frame), promise: promise)
    }
}
