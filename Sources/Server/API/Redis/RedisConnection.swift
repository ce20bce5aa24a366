internal import DequeModule
internal import FlotillaAdmission
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaScripting
internal import FlotillaTelemetry
internal import Keyspace
internal import NIOCore
internal import RaftHost
internal import Synchronization

/// One connection of a Redis client, on its event loop: commands go to the group as they come, and their answers leave in the
/// same order.
///
/// Commands take effect in the order in which they were sent. `CommandQueue` orders key commands, and
/// every other command that needs the node waits for those before it.
final class RedisConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Commands that aren't answered yet; beyond that none is read.
    private static let answersMax = 1_024
    /// Bytes of answers that may be on their way at once.
    static let answerBytesMax = 16 << 20
    /// No further command is decoded while the queue holds this many bytes.
    private static let queueBytesMax: Int = 2 * CommandBatch.payloadBytesMax
    /// The length of a run of `GET`s that is decoded at once.
    private static let getsTogether = 4...256
    private static let get = Array("GET".utf8)
    /// A thousand shorter answers are next to nothing.
    static let countedBytesMin = 4 << 10
    /// An argument of more is only taken in while there is room for it.
    static let freeBytes = 64 << 10
    /// A client that holds more than `freeBytes` here, and stands still for so long, is closed.
    private static let stallMax: TimeAmount = .seconds(30)
    /// Beside the numbers of a gRPC port's connections, which count up from 1, and HTTP's, which have the highest bit.
    private static let holders: MemoryAccount.Holder = 1 << 62

    /// Closes a connection that holds what others need.
    static func showOut(_ holder: MemoryAccount.Holder, of clients: RedisClients) {
        if holder >> 62 == 1 { clients.close(Int64(holder & ~holders)) }
    }

    private typealias Owed = OwedAnswer

    let desk: RedisDesk
    private let gate: ConnectionGate
    /// While the connection is open: it holds this one.
    var arrivals: RedisArrivals?
    var decoder = CommandDecoder()
    var conversation: Conversation
    var isOpen = false
    /// Under which the gate knows it.
    private var number: ConnectionTable.Number?
    let id: Int64
    let holder: MemoryAccount.Holder
    let load: AnswerLoad

    /// Of commands whose answers have not left, in their order.
    var owed: Deque<OwedAnswer> = []
    /// The number of the first of them.
    var first = 0
    /// Commands without a reply yet.
    var running: Int = 0
    /// The running command must finish before the next one is decoded.
    private(set) var isExclusive: Bool = false
    var queue: CommandQueue
    /// The `READONLY` state of the queued commands.
    private(set) var allowsFollowerReads: Bool = false
    /// It comes after those that are on their way.
    private var next: (turn: Conversation.Turn, isMuted: Bool)?
    /// What `next` was understood from.
    private var words: [[UInt8]] = []
    /// Keys of decoded `GET`s. They precede the decoder's remaining input.
    private var gets: ArraySlice<[UInt8]> = []
    private var heardAt: UInt64 = 0
    /// No more commands are taken.
    var isEnding = false
    /// The client has ended its side: nothing comes after what is here.
    private var hasHeardAll = false
    private var isReading = true
    private var isWorking = false
    /// The gate counts the connection as used.
    private var isInUse = false
    /// Of answers that were known at once, and wait for those before them.
    private var saidBytes = 0
    /// Of answers that have been written, and haven't reached the system.
    var leaving = 0
    private var held = 0
    private var progress = ClientProgress()
    private var writtenBytes = 0
    private var stallTimer: Scheduled<Void>?
    private(set) var caller: Caller = Caller(origin: .unknown)
    /// `nil` until the first bytes arrive.
    var identity: ConnectionIdentity?
    private(set) var address: String = ""
    var loginDeadline: Scheduled<Void>?
    var backlog: PipelineBacklog = PipelineBacklog()
    var chunksLeft: Int = 0
    /// Cancelled when the client closes its side, so that no element is popped for a client that is gone.
    var blockingTask: Task<Void, Never>?
    /// Pub/sub messages for the next write, and their charge in `load`.
    var pushes: (encoded: [UInt8], charged: Int) = ([], 0)
    /// The reply bytes that the client had accepted when the last completed probe began.
    var blockedAtBytes: Int?
    /// A timer of `readsAhead` or `continueBacklog` is pending.
    var (isProbing, isYielding): (Bool, Bool) = (false, false)

    init(_ desk: RedisDesk, _ gate: ConnectionGate) {
        self.desk = desk
        self.gate = gate
        id = desk.meters.clients.number()
        holder = Self.holders | UInt64(id)
        load = AnswerLoad(desk.memory, holder)
        queue = CommandQueue(isProxy: desk.isProxy)
        conversation = Conversation(
            id: id, password: desk.password, isProxied: desk.isProxy, isStandalone: desk.isStandalone)
        conversation.isReplica = { desk.isReplica }
    }

    func channelActive(context: ChannelHandlerContext) {
        conversation.scripts = desk.group.scripts.cache
        conversation.seed = .random(in: .min ... .max)
        let channel = context.channel
        let remote = channel.remoteAddress
        let local = channel.localAddress
        func name(_ address: SocketAddress?) -> String {
            let host = address?.ipAddress ?? ""
            return (host.contains(":") ? "[\(host)]" : host) + ":\(address?.port ?? 0)"
        }
        desk.meters.clients.open(id, name(remote), at: name(local)) { channel.close(promise: nil) }
        let own = NIOLoopBound(self, eventLoop: context.eventLoop)
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        address = remote?.ipAddress ?? ""
        caller = Caller(origin: SessionOrigin(host: address))
        startLoginDeadline(channel)
        arrivals = RedisArrivals(caller, load) { [eventLoop = context.eventLoop] in
            eventLoop.execute { own.value.receiveArrivals(bound.value) }
        }
        (isOpen, number) = (true, gate.number(of: channel))
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        isEnding = true
        desk.meters.clients.end(id)
        conversation.subscriptions.removeAll()
        updateSubscriptions()
        // What it has queued goes.
        (isOpen, conversation) = (false, Conversation(id: id, password: desk.password))
        (owed, next, decoder, gets) = ([], nil, CommandDecoder(), [])
        backlog = PipelineBacklog()
        queue.removeWaitingReads()
        drainAfterClose()
        stallTimer?.cancel()
        blockingTask?.cancel()
        loginDeadline.take()?.cancel()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    // MARK: - Commands

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isEnding else { return }
        if case .none = identity { identify(context.channel) }
        let arrived = unwrapInboundIn(data)
        progress.receivedBytes += arrived.readableBytes
        arrived.withUnsafeReadableBytes { buffer($0, context) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        work(context)
        context.fireChannelReadComplete()
    }

    /// What has come before is still carried out and answered.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .inputClosed? = event as? ChannelEvent {
            hasHeardAll = true
            blockingTask?.cancel()
            work(context)
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { work(context) }
        context.fireChannelWritabilityChanged()
    }

    func work(_ context: ChannelHandlerContext) {
        // What is written may say at once that there is room again.
        guard !isWorking else { return }
        isWorking = true
        defer { isWorking = false }
        chunksLeft = Self.chunksPerTurn
        while true {
            let hasMore = take(context)
            send(context)
            guard hasMore, hasRoom(context) else { break }
        }
        // Admission compares this connection with others by the bytes that each holds.
        hold(heldBytes)
        startRound(context)
        continueBacklog(context)
        if isInUse == (owed.isEmpty && conversation.subscriptions.isEmpty), let number {
            isInUse.toggle()
            if isInUse { gate.begin(number) } else { gate.end(number) }
        }
        // Nothing is understood behind a command that goes alone, however much comes.
        let isBackedUp =
            next != nil || !backlog.isEmpty || running > 0 && isExclusive && decoder.heldBytes > Self.freeBytes
        read(isEnding || hasRoom(context) && !isBackedUp || readsAhead(context), context)
        if holdsMuch { watch(context) }
    }

    private var holdsMuch: Bool { held > 0 || leaving > Self.freeBytes }

    /// Somebody else may need what it holds.
    private func watch(_ context: ChannelHandlerContext) {
        guard stallTimer == nil, isOpen else { return }
        let before = look(context)
        let own = NIOLoopBound(self, eventLoop: context.eventLoop)
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        stallTimer = context.eventLoop.scheduleTask(in: Self.stallMax) {
            let (own, context) = (own.value, bound.value)
            own.stallTimer = nil
            if own.look(context).standsStill(since: before) { return context.close(promise: nil) }
            if own.holdsMuch { own.watch(context) }
        }
    }

    func look(_ context: ChannelHandlerContext) -> ClientProgress {
        var found = progress
        let waiting = try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)
        found.takenBytes = writtenBytes - (waiting ?? 0)
        found.isOwed = leaving > 0
        found.isHalfSent =
            leaving == 0 && owed.isEmpty && next == nil && decoder.heldBytes > Self.freeBytes
        return found
    }

    private func hasRoom(_ context: ChannelHandlerContext) -> Bool {
        owed.count < Self.answersMax && saidBytes < Self.answerBytesMax && queue.payloadBytes < Self.queueBytesMax
            && context.channel.isWritable
    }

    /// Takes commands as they have come. True: there may be more, and there was no room for their answers.
    private func take(_ context: ChannelHandlerContext) -> Bool {
        heardAt = HostClock.nanoseconds()
        conversation.login.update(desk.access.authorizer)
        var hasHeard = false
        defer { if hasHeard { desk.meters.clients.heard(conversation) } }
        while !isEnding, isOpen {
            guard hasRoom(context) else { return true }
            guard let (turn, isMuted) = next.take() ?? hear() else { return false }
            hasHeard = true
            guard start(turn, isMuted) else {
                next = (turn, isMuted)
                return false
            }
            words = []
        }
        return false
    }

    /// The next command, if there is one and it may be understood now.
    private func hear() -> (turn: Conversation.Turn, isMuted: Bool)? {
        // What a connection watches must be known before its next command is understood.
        guard running == 0 || !isExclusive else { return nil }
        if gets.isEmpty, conversation.takesGetsPlainly { gets = decoder.nextGets(Self.getsTogether)[...] }
        if let key = gets.popFirst() {
            words = [Self.get, key]
            desk.meters.commands.add()
            return (conversation.decodeGet(key), false)
        }
        do throws(ProtocolError) {
            guard let words = try decodeCommand() else {
                isEnding = hasHeardAll && backlog.isEmpty
                return nil
            }
            self.words = words
            desk.meters.commands.add()
            defer { if let event = conversation.auditEvent.take() { audit(event) } }
            return conversation.hear(words)
        } catch {
            if error.isRecoverable { return conversation.reject(error) }
            add(.error("ERR Protocol error: \(error.message)"))
            isEnding = true
            return nil
        }
    }

    private func read(_ reads: Bool, _ context: ChannelHandlerContext) {
        guard reads != isReading else { return }
        isReading = reads
        try? context.channel.syncOptions?.setOption(.autoRead, value: reads)
    }

    /// Of what has come and isn't on its way yet.
    var heldBytes: Int {
        let parked = next.map { max($0.turn.payloadBytes, words.reduce(0) { $0 + $1.count }) } ?? 0
        return gets.reduce(backlog.byteCount + decoder.heldBytes + conversation.heldBytes + parked + queue.payloadBytes)
        { $0 + $1.count }
    }

    /// What the process counts for this client.
    func hold(_ bytes: Int) {
        // Not of every small change.
        let bytes = bytes < Self.freeBytes ? 0 : bytes
        if bytes > held { desk.memory.charge(bytes - held, for: holder) }
        if bytes < held { desk.memory.give(held - bytes, from: holder) }
        held = bytes
    }

    /// False: it has to wait for those before it.
    private func start(
        _ turn: Conversation.Turn, _ isMuted: Bool
    ) -> Bool {
        switch turn {
        case .say(let answer):
            if !conversation.subscriptions.changed.isEmpty {
                guard running == 0 else { return false }
                updateSubscriptions()
            }
            if conversation.login.principal != caller.principal
                || conversation.allowsFollowerReads != allowsFollowerReads
            {
                // Earlier commands run as the previous user, and in the previous mode.
                guard running == 0 else { return false }
                allowsFollowerReads = conversation.allowsFollowerReads
                caller.principal = conversation.login.principal
            }
            add(answer, isMuted: isMuted)
        case .logIn(let credentials):
            guard running == 0 else { return false }
            // Keeps the password out of the slow log.
            words = Array(words.prefix(1))
            logIn(credentials, number: begin(Owed(isMuted: isMuted)))
        case .silence: break
        case .end(let answer):
            if let answer { add(answer, isMuted: isMuted) }
            isEnding = true
        case .take(let transaction, let session, let reading):
            if transaction.traits.contains(.typed), conversation.lastCommand != "exec",
                let call = BlockingCall(transaction, reading, desk, caller)
            {
                guard running == 0 else { return false }
                if session == nil {
                    block(call, bytes: transaction.payloadBytes, isMuted: isMuted)
                } else {
                    add(
                        .error("ERR a blocking command cannot be numbered; use its non-blocking form"), isMuted: isMuted
                    )
                }
                return true
            }
            // A script's messages must be published before those of the next command.
            let isExclusive: Bool = !reading.questions.isEmpty || transaction.traits.contains(.script)
            guard running == 0 || !isExclusive else { return false }
            let number: Int = begin(Owed(reading: reading, isMuted: isMuted), isExclusive: isExclusive)
            queue.append(transaction, session: session, number: number)
        case .scatter(let parts, let reading):
            guard running == 0 else { return false }
            scatter(parts, reading, number: begin(Owed(isMuted: isMuted)))
        case .complete(let reading):
            guard running == 0 else { return false }
            complete(
                .executed(
                    number: begin(Owed(reading: reading, isMuted: isMuted)), outcome: KvOutcome([], time: 0),
                    range: 0..<0))
        case .watch(let transaction):
            guard running == 0 else { return false }
            let pending: Owed = Owed(isMuted: isMuted)
            pending.watched = transaction
            queue.append(transaction, session: nil, number: begin(pending))
        case .kill(let filter):
            guard running == 0 else { return false }
            let (answer, endsItself) = desk.meters.clients.kill(filter, by: id)
            add(answer, isMuted: isMuted)
            if endsItself { isEnding = true }
        case .ask(let question):
            guard running == 0 else { return false }
            if let answer = desk.answerAtOnce(question, to: id) {
                add(answer, isMuted: isMuted)
            } else {
                findOut(begin(Owed(isMuted: isMuted))) { [desk, id, caller, database = conversation.database] in
                    await desk.answer(question, to: id, caller, in: database, counts: $0)
                }
            }
        }
        return true
    }

    private func block(_ call: BlockingCall, bytes: Int, isMuted: Bool) {
        guard let arrivals else { return }
        let pending: Owed = Owed(isMuted: isMuted)
        pending.bytes = arrivals.charge(bytes)
        let number: Int = begin(pending)
        blockingTask = Task {
            var call: BlockingCall = call
            let (reply, isLast): (RESPValue, Bool) = await call.run()
            arrivals.add(.reply(number: number, reply, bytes: arrivals.charge(reply.payloadBytes), isLast: isLast))
        }
        if hasHeardAll { blockingTask?.cancel() }
    }

    /// What takes many reads, or questions to other nodes, is found out beside the loop.
    func findOut(
        _ number: Int,
        _ body: @escaping @Sendable (_ counts: @escaping (Int) -> Bool) async -> (RESPValue, isLast: Bool)
    ) {
        Task { [arrivals, load] in
            let counted = Atomic<Int>(0)
            let (answer, isLast) = await body { bytes in
                guard !load.isFull else { return false }
                load.add(bytes)
                counted.add(bytes, ordering: .relaxed)
                return true
            }
            arrivals?.add(.reply(number: number, answer, bytes: counted.load(ordering: .relaxed), isLast: isLast))
        }
    }

    /// - Returns: the command's number.
    private func begin(_ one: Owed, isExclusive: Bool = true) -> Int {
        let number = first + owed.count
        owed.append(one)
        one.version = conversation.version
        one.command = (conversation.lastCommand, Owed.Words(words), heardAt)
        running += 1
        self.isExclusive = isExclusive
        return number
    }

    func add(_ answer: RESPValue, isMuted: Bool = false) {
        let one = Owed(isMuted: isMuted)
        (one.answer, one.version) = (answer, conversation.version)
        let bytes = answer.payloadBytes
        if bytes >= Self.countedBytesMin {
            one.saidBytes = bytes
            saidBytes += bytes
            one.bytes = bytes
            load.add(bytes)
        }
        owed.append(one)
    }

    // MARK: - Answers

    /// Sends what is answered, up to the first command that isn't.
    private func send(_ context: ChannelHandlerContext) {
        recordLatencies()
        var (bytes, loaded): ([UInt8], Int) = exchange(&pushes, with: ([], 0))
        while let one = owed.first, let answer = one.answer {
            if bytes.isEmpty { bytes.reserveCapacity(min(answer.payloadBytes * owed.count, Self.freeBytes)) }
            owed.removeFirst()
            first += 1
            loaded += one.bytes
            saidBytes -= one.saidBytes
            if !one.isMuted { answer.encode(to: &bytes, version: one.version) }
        }
        if bytes.isEmpty {
            load.remove(loaded)
        } else {
            let own = NIOLoopBound(self, eventLoop: context.eventLoop)
            let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
            let count = bytes.count
            leaving += count
            writtenBytes += count
            // Also what nobody counted when it was found: lists of keys, and many short answers.
            let given = leaving < Self.freeBytes ? loaded : max(loaded, count)
            load.add(given - loaded)
            context.writeAndFlush(wrapOutboundOut(context.channel.allocator.buffer(bytes: bytes))).whenComplete {
                [load] _ in
                load.remove(given)
                own.value.leaving -= count
                own.value.progress.takenWrites += 1
                own.value.closeIfDone(bound.value)
            }
        }
        closeIfDone(context)
    }

    private func closeIfDone(_ context: ChannelHandlerContext) {
        if isEnding, owed.isEmpty, leaving == 0, context.channel.isActive { context.close(promise: nil) }
    }
}
