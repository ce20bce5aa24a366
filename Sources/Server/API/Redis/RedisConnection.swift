internal import FlotillaAdmission
internal import FlotillaAuth
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTLS
internal import FlotillaTelemetry
internal import Keyspace
internal import Logging
internal import NIOCore
internal import RaftHost

/// The channel handler of one Redis client. It passes bytes and events to a `CommandScheduler`, and writes its replies.
final class RedisConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Marks a Redis connection among memory holders. Those of gRPC count from 1, and those of HTTP have the highest bit.
    private static let holderFlag: MemoryAccount.Holder = 1 << 62

    static func evict(_ holder: MemoryAccount.Holder, of clients: RedisClients) {
        if holder >> 62 == 1 { clients.close(Int64(holder & ~holderFlag)) }
    }

    let service: RedisService
    let channel: any Channel
    let id: Int64
    let address: String
    let scheduler: CommandScheduler
    let budget: AnswerLoad
    /// `nil` until the first bytes arrive.
    private(set) var identity: ConnectionIdentity?
    var blockingTimer: Scheduled<Void>?
    private let flow: FlowControl
    private let gate: ConnectionGate
    private var gateNumber: ConnectionTable.Number?
    private var loginDeadline: Scheduled<Void>?
    private var (isOpen, isWorking): (Bool, Bool) = (false, false)
    /// The node has closed the connection, so its remaining input is discarded.
    private var isEvicted: Bool = false
    private var hasBlocked: Bool = false
    private var lastInput: NIODeadline = .distantPast
    /// The gate does not count the connection as idle.
    private var isInUse: Bool = false
    private var reportedActivity: RedisClients.Activity = RedisClients.Activity()

    init(_ service: RedisService, _ gate: ConnectionGate, _ channel: any Channel) {
        (self.service, self.gate, self.channel) = (service, gate, channel)
        (id, address) = (service.meters.clients.number(), channel.remoteAddress?.ipAddress ?? "")
        var conversation = Conversation(
            id: id, password: service.password, isProxied: service.isProxy, isStandalone: service.isStandalone)
        conversation.isReplica = { service.isReplica }
        (conversation.scripts, conversation.seed) = (service.caches.scripts, .random(in: .min ... .max))
        (conversation.sharesCaches, conversation.isSentinel) = (service.isProxy, service.isSentinel)
        scheduler = CommandScheduler(conversation, service.pipeline, Caller(origin: SessionOrigin(host: address)))
        budget = AnswerLoad(service.memory, Self.holderFlag | UInt64(id))
        flow = FlowControl(channel, scheduler, service.memory, Self.holderFlag | UInt64(id))
        scheduler.delegate = self
    }

    func channelActive(context: ChannelHandlerContext) {
        func name(_ address: SocketAddress?) -> String {
            let host = address?.ipAddress ?? ""
            return (host.contains(":") ? "[\(host)]" : host) + ":\(address?.port ?? 0)"
        }
        let (channel, loop) = (channel, context.eventLoop)
        service.meters.clients.open(id, name(channel.remoteAddress), at: name(channel.localAddress)) {
            channel.close(promise: nil)
        }
        let (bound, boundContext) = (NIOLoopBound(self, eventLoop: loop), NIOLoopBound(context, eventLoop: loop))
        scheduler.open(budget) {
            loop.execute { bound.value.receive(boundContext.value) }
        }
        flow.resume = { self.work(context) }
        PauseDetector.process.noteAccepted(channel)
        (isOpen, gateNumber) = (true, gate.number(of: channel))
        if service.backend.options.requiresTLS {
            loginDeadline = loop.assumeIsolated().scheduleTask(in: .seconds(AuthLimits.loginSeconds), requireLogin)
        }
        context.fireChannelActive()
        if !service.pipeline.work.admitsClients { channel.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        isOpen = false
        service.meters.clients.end(id)
        if !isEvicted { scheduler.closeInput(silentMilliseconds: inputAgeMilliseconds) }
        scheduler.close(discardingInput: isEvicted)
        flow.stop()
        loginDeadline.take()?.cancel()
        receive(context)
        context.fireChannelInactive()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        isEvicted = true
        context.close(mode: mode, promise: promise)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !scheduler.isEnding else { return }
        if case .none = identity { identify() }
        lastInput = .now()
        unwrapInboundIn(data).withUnsafeReadableBytes { flow.buffer($0) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        work(context)
        context.fireChannelReadComplete()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent {
            // The kernel counts a TLS close alert as data.
            scheduler.closeInput(
                silentMilliseconds: identity == .plaintext ? channel.silentMilliseconds : inputAgeMilliseconds)
            work(context)
        } else if event is ChannelShouldQuiesceEvent {
            scheduler.stop()
            work(context)
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if channel.isWritable { work(context) }
        context.fireChannelWritabilityChanged()
    }

    private var inputAgeMilliseconds: UInt64 {
        UInt64(clamping: (NIODeadline.now() - lastInput).nanoseconds / 1_000_000)
    }

    /// Requires that the TLS handshake is complete.
    private func identify() {
        identity = channel.connectionIdentity
        scheduler.conversation.login.connect(as: channel.connectionIdentity)
        scheduler.caller.principal = scheduler.conversation.login.principal
    }

    private func requireLogin() {
        if identity == nil, channel.connectionIdentity != .plaintext { identify() }
        scheduler.conversation.login.update(service.access.authorizer)
        if !scheduler.conversation.isKnown { channel.close(promise: nil) }
    }

    private func receive(_ context: ChannelHandlerContext) {
        guard isOpen else { return flow.drain() }
        guard let reason = scheduler.receive() else { return work(context) }
        service.backend.log.warning("closing Redis subscriber \(id) at \(address), because \(reason)")
        channel.close(promise: nil)
    }

    private func work(_ context: ChannelHandlerContext) {
        // A write can report a change of writability before it returns.
        guard isOpen, !exchange(&isWorking, with: true) else { return }
        defer { isWorking = false }
        scheduler.input.beginTurn()
        var wasFull: Bool
        repeat {
            if channel.isWritable { scheduler.startCommands() }
            wasFull = !flow.acceptsCommands
            repeat { write(context) } while isOpen && channel.isWritable && scheduler.hasReply
        } while isOpen && wasFull && flow.acceptsCommands
        guard isOpen else { return }
        // Admission compares this connection with others by the bytes that each holds.
        flow.update()
        if channel.isWritable { scheduler.startRound() }
        reportActivity()
        if scheduler.isWaitingForElement, !exchange(&hasBlocked, with: true) { channel.limitUnacknowledgedTime() }
        if isInUse == (scheduler.replies.count == 0 && scheduler.conversation.subscriptions.isEmpty), let gateNumber {
            isInUse.toggle()
            if isInUse { gate.begin(gateNumber) } else { gate.end(gateNumber) }
        }
    }

    /// It rarely changes from turn to turn, so most turns take no lock.
    private func reportActivity() {
        guard case let activity = flow.activity, exchange(&reportedActivity, with: activity) != activity else { return }
        service.meters.clients.update(activity, of: id)
    }

    private func write(_ context: ChannelHandlerContext) {
        let (bytes, charged) = encodeReplies()
        defer { flow.closeIfFinished() }
        guard !bytes.isEmpty else { return budget.remove(charged) }
        // Small replies and key lists were not charged when they were produced.
        let count = bytes.count
        let total = flow.beginWrite(count) < FlowControl.freeBytes ? charged : max(charged, count)
        budget.add(total - charged)
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.writeAndFlush(wrapOutboundOut(channel.allocator.buffer(bytes: bytes))).whenComplete { [budget] _ in
            budget.remove(total)
            bound.value.flow.endWrite(count)
            if !bound.value.isWorking { bound.value.reportActivity() }
        }
    }

    /// Also records latencies. Equal commands that arrived together take one lock.
    private func encodeReplies() -> (bytes: [UInt8], charged: Int) {
        var (bytes, charged) = exchange(&scheduler.pushes, with: ([], 0))
        var run: (first: PendingReply?, count: Int) = (nil, 0)
        func recordRun() {
            guard let (name, words, start) = run.first?.command else { return }
            let now = HostClock.nanoseconds()
            service.meters.answered(name, times: run.count, from: start, to: now, of: id) { words.shortened }
        }
        while let pending = scheduler.nextReply(isWritable: channel.isWritable && bytes.count < FlowControl.freeBytes),
            let reply = pending.reply
        {
            if bytes.isEmpty {
                bytes.reserveCapacity(min(reply.payloadBytes * (scheduler.replies.count + 1), FlowControl.freeBytes))
            }
            if pending.command?.start != run.first?.command?.start || pending.command?.name != run.first?.command?.name
            {
                recordRun()
                run = (pending, 0)
            }
            (run.count, charged) = (run.count + 1, charged + pending.bytes)
            if reply.isRedirection { service.meters.redirects.add() }
            let start = bytes.count
            if !pending.isMuted { reply.encode(to: &bytes, version: pending.version) }
            if pending.isFirstByteWritten { bytes.remove(at: start) }
        }
        if let byte = scheduler.beginProbe() {
            bytes.append(byte)
            channel.limitUnacknowledgedTime()
            flow.awaitProbe(after: .microseconds(200))
        }
        recordRun()
        return (bytes, charged)
    }
}
