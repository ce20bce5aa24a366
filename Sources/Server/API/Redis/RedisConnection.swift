internal import DequeModule
internal import FlotillaAdmission
internal import FlotillaRESP
internal import FlotillaTelemetry
internal import Keyspace
internal import NIOCore
internal import RaftHost
internal import Synchronization

/// One connection of a Redis client, on its event loop: commands go to the group as they come, and their answers leave in the
/// same order.
///
/// Commands take effect in the order in which they were sent. Consecutive local writes run concurrently because the log
/// orders them, and consecutive local reads because `ReadOrder` does. Every other command waits for those before it.
final class RedisConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Commands that aren't answered yet; beyond that none is read.
    private static let answersMax = 1_024
    /// Bytes of answers that may be on their way at once.
    static let answerBytesMax = 16 << 20
    /// So many `GET`s in a row are read as one. What comes behind them waits, which for a few isn't worth it.
    private static let getsTogether = 4...256
    private static let get = Array("GET".utf8)
    /// A thousand shorter answers are next to nothing.
    private static let countedBytesMin = 4 << 10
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

    enum Finish: Sendable {
        case outcome(Result<KvOutcome, KvError>)
        /// - Parameters:
        ///   - counted: bytes of it that `load` has already.
        ///   - isLast: the connection ends behind it.
        case answer(RESPValue, counted: Int = 0, isLast: Bool = false)
        /// The answers to the first so many of `gets`.
        case values(RESPValue, count: Int)

        /// Of what was read; nobody counts little.
        var bytes: Int {
            switch self {
            case .answer(_, let counted, _): return counted
            case .values(let answers, _):
                return answers.payloadBytes < RedisConnection.countedBytesMin ? 0 : answers.payloadBytes
            case .outcome(.failure): return 0
            case .outcome(.success(let outcome)):
                let bytes = outcome.answers.reduce(0) { $0 + $1.payloadBytes }
                return bytes < RedisConnection.countedBytesMin ? 0 : bytes
            }
        }
    }

    let desk: RedisDesk
    private let gate: ConnectionGate
    /// While the connection is open: it holds this one.
    var arrivals: RedisArrivals?
    var decoder = CommandDecoder()
    var conversation: Conversation
    var isOpen = false
    /// Under which the gate knows it.
    private var number: ConnectionTable.Number?
    private let id: Int64
    let holder: MemoryAccount.Holder
    let load: AnswerLoad
    private let isFull: @Sendable () -> Bool

    /// Of commands whose answers have not left, in their order.
    var owed: Deque<OwedAnswer> = []
    /// The number of the first of them.
    var first = 0
    /// Commands on their way, all of one kind.
    private var running = 0
    private var kind = Kind.alone
    /// It comes after those that are on their way.
    private var next: (turn: Conversation.Turn, isMuted: Bool)?
    /// What `next` was understood from.
    private var words: [[UInt8]] = []
    /// Keys of `GET`s that are read as one. Those that are left afterwards come before what the decoder has.
    private var gets: ArraySlice<[UInt8]> = []
    /// Commands that were refused here, by their numbers: other nodes are asked, one after the other.
    var refused: [Int: KvError] = [:]
    /// Nobody knows whether an earlier write is still on its way.
    private var hasLostTrack = false
    private var heardAt: UInt64 = 0
    /// The last write had to wait for its turn: others would overtake it.
    var isHeldUp = false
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
    /// About how long an answer is, by those that came last.
    private var answerBytes = 1 << 20
    /// Of answers that have been written, and haven't reached the system.
    var leaving = 0
    private var held = 0
    private var progress = ClientProgress()
    private var writtenBytes = 0
    private var stallTimer: Scheduled<Void>?
    private var origin = SessionOrigin.unknown
    var readOrder: ReadOrder = ReadOrder()
    var backlog: PipelineBacklog = PipelineBacklog()
    var chunksLeft: Int = 0
    /// The reply bytes that the client had accepted when the last completed probe began.
    var blockedAtBytes: Int?
    /// A timer of `readsAhead` or `continueBacklog` is pending.
    var (isProbing, isYielding): (Bool, Bool) = (false, false)

    init(_ desk: RedisDesk, _ gate: ConnectionGate) {
        self.desk = desk
        self.gate = gate
        id = desk.meters.clients.number()
        holder = Self.holders | UInt64(id)
        let load = AnswerLoad(desk.memory, holder)
        (self.load, isFull) = (load, { load.isFull })
        conversation = Conversation(id: id, password: desk.password, isProxied: desk.proxy != nil)
    }

    func channelActive(context: ChannelHandlerContext) {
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
        arrivals = RedisArrivals(load) { [eventLoop = context.eventLoop] in
            eventLoop.execute { own.value.arrive(bound.value) }
        }
        (isOpen, number) = (true, gate.number(of: channel))
        origin = SessionOrigin(host: remote?.ipAddress ?? "")
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        isEnding = true
        desk.meters.clients.end(id)
        // What it has queued goes.
        (isOpen, conversation) = (false, Conversation(id: id, password: desk.password))
        arrivals = nil
        (owed, next, decoder, gets, refused) = ([], nil, CommandDecoder(), [], [:])
        backlog = PipelineBacklog()
        hold(0)
        stallTimer?.cancel()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    // MARK: - Commands

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isEnding else { return }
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
        repeatReads()
        continueBacklog(context)
        if isInUse == owed.isEmpty, let number {
            isInUse = !owed.isEmpty
            if isInUse { gate.begin(number) } else { gate.end(number) }
        }
        // Nothing is understood behind a command that goes alone, however much comes.
        let isBackedUp =
            next != nil || !backlog.isEmpty || running > 0 && kind == .alone && decoder.heldBytes > Self.freeBytes
        read(isEnding || hasRoom(context) && !isBackedUp || readsAhead(context), context)
        hold(heldBytes)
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
        owed.count < Self.answersMax && saidBytes < Self.answerBytesMax && context.channel.isWritable
    }

    /// Takes commands as they have come. True: there may be more, and there was no room for their answers.
    private func take(_ context: ChannelHandlerContext) -> Bool {
        // What has come together goes to the group together.
        var submission = GroupFront.Submission()
        submission.isReading = { [arrivals] in arrivals?.gather($0) }
        defer { desk.front.submit(&submission) }
        var hasHeard = false
        defer { if hasHeard { desk.meters.clients.heard(conversation) } }
        while !isEnding, isOpen {
            guard hasRoom(context) else { return true }
            if startGets(&submission) { hasHeard = true }
            guard let (turn, isMuted) = next.take() ?? hear(at: submission.start) else { return false }
            hasHeard = true
            guard start(turn, isMuted, context, &submission) else {
                next = (turn, isMuted)
                return false
            }
            words = []
        }
        return false
    }

    /// A pipeline of `GET`s is read as one request. False: none comes next, or it has to go the way of all commands.
    private func startGets(_ submission: inout GroupFront.Submission) -> Bool {
        guard running == 0, next == nil, gets.isEmpty, conversation.takesGetsPlainly, desk.proxy == nil else {
            return false
        }
        let keys = decoder.nextGets(Self.getsTogether)
        guard !keys.isEmpty else { return false }
        conversation.noteGets()
        (gets, words, heardAt) = (keys[...], [Self.get, keys[0]], submission.start)
        let (number, version) = (begin(.alone, Owed(isMuted: false)), conversation.version)
        desk.front.readValues(of: keys, isFull: isFull, in: &submission) { [arrivals] values in
            arrivals?.count(number, .values(.values(values, version: version), count: values.count))
        }
        return true
    }

    /// The next command, if there is one and it may be understood now.
    private func hear(at now: UInt64) -> (turn: Conversation.Turn, isMuted: Bool)? {
        // What a connection watches must be known before its next command is understood.
        guard running == 0 || kind != .alone else { return nil }
        do throws(ProtocolError) {
            var words = gets.popFirst().map { [Self.get, $0] }
            if words == nil { (gets, words) = ([], try decodeCommand()) }
            guard let words else {
                isEnding = hasHeardAll && backlog.isEmpty
                return nil
            }
            self.words = words
            heardAt = now
            desk.meters.commands.add()
            return conversation.hear(words)
        } catch {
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
        return gets.reduce(backlog.byteCount + decoder.heldBytes + conversation.heldBytes + parked) { $0 + $1.count }
    }

    /// What the process counts for this client.
    private func hold(_ bytes: Int) {
        // Not of every small change.
        let bytes = bytes < Self.freeBytes ? 0 : bytes
        if bytes > held { desk.memory.charge(bytes - held, for: holder) }
        if bytes < held { desk.memory.give(held - bytes, from: holder) }
        held = bytes
    }

    private func mayStart(_ wanted: Kind) -> Bool {
        guard running > 0 else { return true }
        return wanted == kind && wanted != .alone && !isHeldUp && !readOrder.isBlocked
            && running < Self.answerBytesMax / max(answerBytes, 1_024)
    }

    /// False: it has to wait for those before it.
    private func start(
        _ turn: Conversation.Turn, _ isMuted: Bool, _ context: ChannelHandlerContext,
        _ submission: inout GroupFront.Submission
    ) -> Bool {
        switch turn {
        case .say(let answer): add(answer, isMuted: isMuted)
        case .silence: break
        case .end(let answer):
            if let answer { add(answer, isMuted: isMuted) }
            isEnding = true
        case .take(let transaction, var stamp, let reading):
            let isElsewhere = desk.isElsewhere(transaction.steps[0].key)
            let kind: Kind = reading.questions.isEmpty ? kind(of: transaction, isElsewhere: isElsewhere) : .alone
            guard mayStart(kind) else { return false }
            // Large writes would fill with themselves the room that they need to be passed on.
            if desk.proxy != nil || kind == .reads, running > 0, load.isHalfFull { return false }
            stamp?.origin = origin.rawValue
            let one = Owed(reading: reading, key: transaction.steps[0].key, isMuted: isMuted)
            one.isConcurrentRead = kind == .reads
            if kind == .reads || desk.proxy != nil && !isElsewhere { (one.asked, one.stamp) = (transaction, stamp) }
            keep(turn, for: one)
            let number = begin(kind, one)
            if kind == .reads { readOrder.start(number) }
            guard !isElsewhere, let arrivals else { return ask(transaction, stamp, teller(number)) }
            isHeldUp = !desk.front.transact(transaction, stamp, id: UInt64(number), reply: arrivals, in: &submission)
        case .scatter(let parts, let reading):
            guard mayStart(.alone) else { return false }
            let one = Owed(reading: reading, isMuted: isMuted)
            keep(turn, for: one)
            desk.proxy?.carryOut(parts, isFull: isFull, done: teller(begin(.alone, one)))
        case .complete(let reading):
            guard mayStart(.alone) else { return false }
            teller(begin(.alone, Owed(reading: reading, isMuted: isMuted)))(.success(KvOutcome([], time: 0)))
        case .watch(let transaction):
            guard mayStart(.alone) else { return false }
            let one = Owed(
                key: transaction.steps[0].key, isMuted: isMuted)
            one.watched = transaction
            if desk.proxy != nil { one.asked = transaction }
            let number = begin(.alone, one)
            guard !desk.isElsewhere(one.key), let arrivals else { return ask(transaction, nil, teller(number)) }
            _ = desk.front.transact(
                transaction, id: UInt64(number), reply: arrivals, mayBeCrowded: false, in: &submission)
        case .kill(let filter):
            guard mayStart(.alone) else { return false }
            let (answer, endsItself) = desk.meters.clients.kill(filter, by: id)
            add(answer, isMuted: isMuted)
            if endsItself { isEnding = true }
        case .ask(let question):
            guard mayStart(.alone) else { return false }
            if let answer = desk.answerAtOnce(question, to: id) {
                add(answer, isMuted: isMuted)
            } else {
                findOut(begin(.alone, Owed(isMuted: isMuted))) { [desk, id] in
                    await desk.answer(question, to: id, counts: $0)
                }
            }
        }
        return true
    }

    /// What takes many reads, or questions to other nodes, is found out beside the loop.
    private func findOut(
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
            arrivals?.add(number, .answer(answer, counted: counted.load(ordering: .relaxed), isLast: isLast))
        }
    }

    /// Has another node carry it out.
    private func ask(_ transaction: KvTransaction, _ stamp: SessionStamp?, _ tell: @escaping RedisProxy.Done) -> Bool {
        if let proxy = desk.proxy, !load.isFull {
            proxy.carryOut(transaction, stamp, done: tell)
        } else {
            tell(.failure(GroupFront.crowded))
        }
        return true
    }

    /// What other nodes may be asked is kept here until it is answered, which may take seconds.
    private func keep(_ turn: Conversation.Turn, for one: Owed) {
        guard desk.proxy != nil || one.isConcurrentRead, case let bytes = turn.payloadBytes,
            bytes >= Self.countedBytesMin
        else { return }
        // It isn't in the decoder any more.
        hold(heldBytes)
        one.bytes += bytes
        load.add(bytes)
    }

    /// - Returns: the command's number.
    private func begin(_ kind: Kind, _ one: Owed) -> Int {
        let number = first + owed.count
        owed.append(one)
        one.version = conversation.version
        one.command = (conversation.lastCommand, Owed.Words(words), heardAt)
        running += 1
        self.kind = kind
        return number
    }

    /// What any thread may call when a command has come to something.
    private func teller(_ number: Int) -> RedisProxy.Done {
        { [arrivals] in arrivals?.count(number, .outcome($0)) }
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

    private func arrive(_ context: ChannelHandlerContext) {
        let now = HostClock.nanoseconds()
        for arrival in arrivals?.take() ?? [] where owed.indices.contains(arrival.number - first) {
            if acceptsRead(arrival) { finished(arrival.number, arrival.finish, at: now) }
        }
        passOnRefused()
        if isOpen { work(context) }
    }

    /// Once nothing else is on its way: nothing keeps writes to other nodes in their order.
    func passOnRefused() {
        while running == refused.count, let (number, error) = refused.min(by: { $0.key < $1.key }) {
            refused[number] = nil
            let one = owed[number - first]
            let isOvertaken: Bool = owed[(number - first)...].contains(where: \.isCarriedOut)
            if let asked = one.asked.take(), !isOvertaken, !hasLostTrack {
                _ = ask(asked, one.stamp, teller(number))
            } else {
                finished(number, .outcome(.failure(error)), at: HostClock.nanoseconds())
            }
        }
    }

    private func finished(_ number: Int, _ finish: Finish, at now: UInt64) {
        let one = owed[number - first]
        one.bytes += finish.bytes
        let answer: RESPValue
        var commands = 1
        switch finish {
        case .values(let found, let count):
            (answer, commands) = (found, count)
            gets.removeFirst(count)
            desk.meters.commands.add(UInt64(count))
        case .answer(let found, _, let isLast):
            answer = found
            if isLast { isEnding = true }
        case .outcome(.success(let outcome)):
            one.isCarriedOut = true
            if let watched = one.watched {
                answer = conversation.watches(watched, outcome)
            } else {
                answer = one.reading?(outcome) ?? .ok
            }
            if case .array(let answers) = answer, let questions = one.reading?.questions, !questions.isEmpty {
                return findOut(number) { [desk, id] in
                    (await desk.complete(answers, questions, for: id, counts: $0), false)
                }
            }
        case .outcome(.failure(let error)):
            if one.asked != nil, desk.forwards(after: error) {
                (isHeldUp, refused[number]) = (true, error)
                return
            }
            if error.code == .outcomeUnknown { (isEnding, hasLostTrack) = (true, true) }
            let slot = Slot.of(one.key)
            guard let refusal = desk.refusal(error, slot: slot) else { return find(error, slot, number) }
            answer = refusal
        }
        if let command = one.command, commands > 0 {
            desk.meters.answered(command.name, times: commands, from: command.start, to: now, of: id) {
                command.words.shortened
            }
            one.command = nil
        }
        if answer.isRedirection { desk.meters.redirects.add() }
        answerBytes = max(answer.payloadBytes / max(commands, 1), answerBytes * 3 / 4)
        running -= 1
        if running == 0 { isHeldUp = false }
        one.answer = answer
    }

    /// Who would serve the command is asked for; it is on its way until then.
    private func find(_ error: KvError, _ slot: Int, _ number: Int) {
        // Its client will send it again: what comes after it must not be carried out before.
        isHeldUp = true
        findOut(number) { [desk] _ in (await desk.findRefusal(error, slot: slot), false) }
    }

    /// Sends what is answered, up to the first command that isn't.
    private func send(_ context: ChannelHandlerContext) {
        var (bytes, loaded): ([UInt8], Int) = ([], 0)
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
                own.value.repeatReads()
                own.value.closeIfDone(bound.value)
            }
        }
        closeIfDone(context)
    }

    private func closeIfDone(_ context: ChannelHandlerContext) {
        if isEnding, owed.isEmpty, leaving == 0, context.channel.isActive { context.close(promise: nil) }
    }
}
