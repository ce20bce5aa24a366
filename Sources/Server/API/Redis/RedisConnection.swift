internal import Bytes
internal import FlotillaAuth
internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTLS
internal import FlotillaTelemetry
internal import Keyspace
internal import Logging
internal import NIOCore
internal import RaftHost
internal import Synchronization

/// The channel handler of one Redis client. It passes bytes and events to a `CommandScheduler`, and writes its replies.
/// Only its event loop may use it.
final class RedisConnection: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Marks a Redis connection among memory holders. Those of gRPC count from 1, and those of HTTP have the highest bit.
    private static let holderFlag: MemoryAccount.Holder = 1 << 62
    /// More input or output does not wait for the `ConnectionBatch`, so that it is charged or sent at once.
    private static let batchedBytesMax: Int = 8 << 10

    static func evict(_ holder: MemoryAccount.Holder, of clients: RedisClients) {
        if holder >> 62 == 1 { clients.close(Int64(holder & ~holderFlag)) }
    }

    let service: RedisService
    let channel: any Channel
    let id: Int64
    let address: String
    let record: RedisClients.Record
    let scheduler: CommandScheduler
    let budget: AnswerLoad
    /// `nil` until the TLS handshake completes, or the first plaintext arrives.
    private(set) var identity: ConnectionIdentity?
    var blockingTimer: Scheduled<Void>?
    private let flow: FlowControl
    private let gate: ConnectionGate
    private let batch: ConnectionBatch
    /// `nil` unless the connection is open.
    private var context: ChannelHandlerContext?
    private var gateNumber: ConnectionTable.Number?
    private var loginDeadline: Scheduled<Void>?
    private var (isDue, hasNewInput, isWorking, needsFlush): (Bool, Bool, Bool, Bool) = (false, false, false, false)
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
        (batch, record) = (.of(channel.eventLoop), RedisClients.Record(channel))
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
        let loop = context.eventLoop
        service.meters.clients.open(id, record)
        scheduler.open(budget) { [self] in
            if loop.inEventLoop { workSoon() } else { loop.execute { self.workSoon() } }
        }
        flow.resume = workSoon
        PauseDetector.process.noteAccepted(channel)
        (self.context, gateNumber) = (context, gate.number(of: channel))
        if service.backend.options.requiresTLS {
            loginDeadline = loop.assumeIsolated().scheduleTask(in: .seconds(AuthLimits.loginSeconds), requireLogin)
        }
        context.fireChannelActive()
        if !service.pipeline.work.admitsClients { channel.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        service.meters.clients.end(id)
        if !isEvicted { scheduler.closeInput(silentMilliseconds: inputAgeMilliseconds) }
        scheduler.close(discardingInput: isEvicted)
        flow.stop()
        loginDeadline.take()?.cancel()
        flow.drain()
        context.fireChannelInactive()
    }

    /// A reply that was written may hold a popped element, so it must not stay in the channel.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        isEvicted = true
        flush()
        context.close(mode: mode, promise: promise)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        startNewInput()
        flush()
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !scheduler.isEnding else { return }
        if case .none = identity { identify() }
        lastInput = .now()
        unwrapInboundIn(data).withUnsafeReadableBytes { flow.buffer($0) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        hasNewInput = true
        workSoon()
        if scheduler.input.heldBytes > Self.batchedBytesMax { work() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent {
            startNewInput()
            // The kernel counts a TLS close alert as data.
            scheduler.closeInput(
                silentMilliseconds: identity == .plaintext ? channel.silentMilliseconds : inputAgeMilliseconds)
            workSoon()
        } else if event is ChannelShouldQuiesceEvent {
            startNewInput()
            scheduler.stop()
            workSoon()
        } else if event is ConnectionIdentity {
            identify()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if channel.isWritable, !isWorking { workSoon() }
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
        stateChanged(commands: 0, onlyLastCommand: false)
    }

    private func requireLogin() {
        scheduler.conversation.login.update(service.access.authorizer)
        if !scheduler.conversation.isKnown { channel.close(promise: nil) }
    }

    private func workSoon() { if !exchange(&isDue, with: true) { batch.add(self) } }

    /// The connection's turn in its `ConnectionBatch`.
    func takeTurn() {
        isDue = false
        guard isOpen else { return flow.drain() }
        guard let reason = scheduler.receive() else { return work() }
        service.backend.log.warning("closing Redis subscriber \(id) at \(address), because \(reason)")
        channel.close(promise: nil)
    }

    /// Commands start before an event that arrived after them. Results wait, since the event may end their delivery.
    private func startNewInput() { if hasNewInput { work() } }

    /// Requires that the connection is in the batch, which flushes its replies.
    private func work() {
        // A flush can report an error before it returns.
        guard let context, !exchange(&isWorking, with: true) else { return }
        hasNewInput = false
        defer { isWorking = false }
        scheduler.input.beginTurn()
        var wasFull: Bool
        repeat {
            if channel.isWritable { scheduler.startCommands() }
            wasFull = !flow.acceptsCommands
            while isOpen, write(context), channel.isWritable {}
            flow.closeIfFinished()
        } while isOpen && wasFull && flow.acceptsCommands
        guard isOpen else { return }
        // Admission compares this connection with others by the bytes that each holds.
        flow.update()
        if channel.isWritable { scheduler.startRound() }
        if scheduler.isWaitingForElement, !exchange(&hasBlocked, with: true) { channel.limitUnacknowledgedTime() }
        if isInUse == (scheduler.replies.count == 0 && scheduler.conversation.subscriptions.isEmpty), let gateNumber {
            isInUse.toggle()
            if isInUse { gate.begin(gateNumber) } else { gate.end(gateNumber) }
        }
    }

    func flush() {
        if exchange(&needsFlush, with: false) { context?.flush() }
        reportActivity()
    }

    private var isOpen: Bool { context != nil }

    /// It rarely changes from turn to turn, so most turns take no lock.
    private func reportActivity() {
        guard case let activity = flow.activity, exchange(&reportedActivity, with: activity) != activity else { return }
        record.state.withLock { $0.activity = activity }
    }

    /// Returns whether further replies are ready.
    private func write(_ context: ChannelHandlerContext) -> Bool {
        guard scheduler.hasReply || !scheduler.pushes.encoded.isEmpty || scheduler.pushes.charged > 0 else {
            return false
        }
        var bytes = exchange(&batch.scratch, with: [])
        let charged = encodeReplies(to: &bytes)
        let (count, buffer) = (bytes.count, bytes.isEmpty ? nil : channel.allocator.buffer(bytes: bytes))
        bytes.recycle()
        batch.scratch = bytes
        guard let buffer else {
            budget.remove(charged)
            return scheduler.hasReply
        }
        // Small replies and key lists were not charged when they were produced.
        let unflushed = flow.beginWrite(count)
        let total = unflushed < FlowControl.freeBytes ? charged : max(charged, count)
        budget.add(total - charged)
        context.write(wrapOutboundOut(buffer)).whenComplete { [self] _ in
            budget.remove(total)
            flow.endWrite(count)
            reportActivity()
        }
        needsFlush = true
        if unflushed > Self.batchedBytesMax { flush() }
        return scheduler.hasReply
    }

    /// Also records latencies. Equal commands that arrived together take one lock.
    ///
    /// - Returns: the replies' charge in the budget.
    private func encodeReplies(to bytes: inout [UInt8]) -> Int {
        var (pushes, charged) = exchange(&scheduler.pushes, with: ([], 0))
        if !pushes.isEmpty { swap(&bytes, &pushes) }
        var run: (first: PendingReply?, count: Int) = (nil, 0)
        func recordRun() {
            guard let (name, words, start) = run.first?.command else { return }
            let now = HostClock.nanoseconds()
            service.meters.answered(name, times: run.count, from: start, to: now, of: id) { words.shortened }
        }
        while let pending = scheduler.nextReply(isWritable: channel.isWritable && bytes.count < FlowControl.freeBytes),
            let reply = pending.reply
        {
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
        return charged
    }
}
