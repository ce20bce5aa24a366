internal import FlotillaAuth
internal import FlotillaDataModel
package import FlotillaRESP
internal import Keyspace

/// Decides when each command of one Redis connection starts, and when the connection ends. Only one thread may use it.
///
///     CommandInput ─ Conversation ─┬─ CommandQueue ─ RequestPipeline ─┬─ Mailbox ─ ReplyQueue
///                                  └─ BlockingCall, Scatter, NodeTask ┘
///
/// Commands take effect in order. `CommandQueue` orders key commands, and `PublicationQueue` consecutive publications.
/// Every other command waits for those before it.
package final class CommandScheduler {
    /// No further command is decoded while the queue holds this many bytes.
    private static let queueBytesMax: Int = 2 * CommandBatch.payloadBytesMax
    private static let get: [UInt8] = Array("GET".utf8)

    /// It must own the scheduler.
    package unowned var delegate: (any ConnectionDelegate)?
    package let caller: Caller
    package var conversation: Conversation
    package var input: CommandInput = CommandInput()
    package var replies: ReplyQueue = ReplyQueue()
    /// Pub/sub messages for the next write, and their charge in the `ReplyBudget`.
    package var pushes: (encoded: [UInt8], charged: Int) = ([], 0)
    /// No more commands start. The connection closes after the last reply.
    package var isEnding: Bool = false

    let pipeline: RequestPipeline
    let isProxy: Bool
    /// `nil` unless the connection is open or draining. It keeps the I/O layer alive.
    package internal(set) var mailbox: Mailbox?
    /// Empty. `receive` reuses its capacity.
    var spareItems: [Mailbox.Item] = []
    var queue: CommandQueue
    var publications: PublicationQueue = PublicationQueue()
    /// The `LargeReply.bytes` of the current round so far.
    var roundBytes: Int = 0
    var blocked: (call: BlockingCall, number: Int)?
    /// The running command must finish before the next one is decoded.
    private var isExclusive: Bool = false
    /// The `READONLY` state of the queued commands.
    private var allowsFollowerReads: Bool = false
    /// A decoded command that waits for the running ones.
    var parked: (turn: Conversation.Turn, isMuted: Bool)?
    /// Of the command that was decoded last.
    private var words: [[UInt8]] = []
    private var startsRead: Bool = false
    private var decodedAt: UInt64 = 0
    var presence: Presence = .open
    var hasClosedPromptly: Bool = false
    var pause: PauseState = PauseState()
    /// The node is shutting down.
    package internal(set) var isStopping: Bool = false
    /// After EOF, the time of the last command or reply, in `PipelineHost.nanoseconds`.
    var progressAt: UInt64 = 0
    /// The start of the running command, round or batch of publications, in the same units.
    var startedAt: UInt64 = 0
    /// The time of the last result, in the same units.
    var resultAt: UInt64?
    /// EOF came during a read, and no reply has been written since.
    var mayHaveTimedOut: Bool = false
    /// The requeue writes of undelivered pops, in reverse order.
    var undelivered: [Transaction] = []

    package init(_ conversation: Conversation, _ pipeline: RequestPipeline, _ caller: Caller) {
        (self.conversation, self.pipeline, self.caller) = (conversation, pipeline, caller)
        isProxy = conversation.isProxied
        queue = CommandQueue(isProxy: isProxy)
        self.conversation.cursors = pipeline.cursors
    }

    package var isFull: Bool { replies.isFull || queue.payloadBytes + publications.payloadBytes >= Self.queueBytesMax }
    package var isFinished: Bool { isEnding && replies.count == 0 }
    /// Further input would only be buffered.
    package var isBackedUp: Bool {
        parked != nil || input.backlogBytes > 0 || replies.running > 0 && isExclusive && input.isDecoderFull
    }
    /// It only waits for the rest of a large command.
    package var awaitsInput: Bool { replies.count == 0 && parked == nil && input.isDecoderFull }

    /// Every command has its reply, so `startCommands` has nothing to decide.
    private var isIdle: Bool {
        replies.running == 0 && input.isEmpty && parked == nil && presence == .open && !pause.isHolding
            && !pause.isOverdue
    }

    /// It may receive its own messages, which must precede any later change of its subscriptions.
    private var isSubscriber: Bool { !conversation.subscriptions.isEmpty }

    package var heldBytes: Int {
        let parkedBytes = parked.map { max($0.turn.payloadBytes, words.reduce(0) { $0 + $1.count }) } ?? 0
        return input.heldBytes + conversation.heldBytes + parkedBytes + queue.payloadBytes + publications.payloadBytes
    }

    // MARK: - Starting commands

    /// Starts commands until one has to wait. Key commands then wait for `startRound`.
    package func startCommands() {
        guard !isIdle else { return }
        decodedAt = pipeline.host.nanoseconds
        guard !holdsCommands(now: decodedAt) else { return }
        conversation.login.update(pipeline.host.authorizer)
        var (count, onlyKeys) = (0, true)
        while !isEnding, !isFull, let (turn, isMuted) = parked.take() ?? decode() {
            startsRead = turn.onlyReads
            if case .take = turn, conversation.lastCommand != "exec" {} else { onlyKeys = false }
            guard start(turn, isMuted) else {
                parked = (turn, isMuted)
                break
            }
            (words, count) = ([], count + (input.deferred == nil ? 1 : 0))
        }
        if count > 0 { delegate?.stateChanged(commands: count, onlyLastCommand: onlyKeys) }
        startPublishing()
    }

    private func decode() -> (turn: Conversation.Turn, isMuted: Bool)? {
        // The result of WATCH or AUTH changes the meaning of the next command.
        guard replies.running == 0 || !isExclusive else { return nil }
        if let deferred = input.deferred.take() { return parse(deferred) }
        if let end = pause.overdueInputEnd, input.receivedBytes - input.heldBytes >= end { pause.overdueInputEnd = nil }
        if let key = input.nextGet(startsRun: conversation.takesGetsPlainly) {
            words = [Self.get, key]
            return (conversation.decodeGet(key), false)
        }
        do throws(ProtocolError) {
            guard let next = try input.nextCommand(isAuthenticated: conversation.isKnown) else {
                if input.backlogBytes == 0 { pause.overdueInputEnd = nil }
                isEnding = presence != .open && input.backlogBytes == 0
                return nil
            }
            guard CacheMiss.isPossible(for: next), let miss = conversation.cacheMiss(of: next) else {
                return parse(next)
            }
            input.deferred = next
            return (.ask(.fetch(miss)), true)
        } catch {
            if error.isRecoverable { return conversation.reject(error) }
            end(with: .error("ERR Protocol error: \(error.message)"))
            return nil
        }
    }

    private func parse(_ command: [[UInt8]]) -> (turn: Conversation.Turn, isMuted: Bool) {
        words = command
        defer { if let event = conversation.auditEvent.take() { delegate?.audit(event) } }
        return conversation.hear(command)
    }

    /// Returns false if the command has to wait for the running ones.
    private func start(_ turn: Conversation.Turn, _ isMuted: Bool) -> Bool {
        switch turn {
        case .silence: break
        case _ where presence == .closed && startsRead: break
        case _ where pause.isOverdue && turn.mayWrite: add(Self.pausedReply, isMuted)
        case .say(let reply):
            if !conversation.subscriptions.changed.isEmpty || conversation.login.principal != caller.principal
                || conversation.allowsFollowerReads != allowsFollowerReads
            {
                // Earlier commands run as the previous user and in the previous mode. No message may overtake the
                // confirmation of its subscription.
                guard replies.running == 0 else { return false }
                (allowsFollowerReads, caller.principal) = (
                    conversation.allowsFollowerReads, conversation.login.principal
                )
                updateSubscriptions()
            }
            add(reply, isMuted)
        case .end(let reply): end(with: isMuted ? nil : reply)
        case .take(let transaction, let session, let reading): return start(transaction, session, reading, isMuted)
        case .ask(.publish(let publication)) where replies.running == publications.count:
            publications.append([publication], reply: nil, number: begin(nil, isMuted, isExclusive: isSubscriber))
        case _ where replies.running > 0: return false
        case .scatter(let parts, let reading): scatter(parts, number: begin(reading, isMuted))
        case .complete(let reading): complete(begin(reading, isMuted), slot: 0, .success(CommandOutcome([], time: 0)))
        case .watch(let transaction):
            let number = begin(nil, isMuted)
            replies[number].watched = transaction
            queue.append(transaction, session: nil, number: number)
        case .logIn(let credentials):
            // Keeps the password out of the slow log.
            words = Array(words.prefix(1))
            start(task: .logIn(credentials), isMuted)
        case .kill(let filter): start(task: .kill(filter), isMuted)
        case .ask(let question):
            start(task: .query(question), isMuted)
            // A fetch is no command of the client, so it has no latency metric.
            if case .fetch = question { replies[replies.nextNumber - 1].command = nil }
        }
        return true
    }

    private func start(
        _ transaction: Transaction, _ session: SessionStamp?, _ reading: Conversation.Reading, _ isMuted: Bool
    ) -> Bool {
        let consumes = transaction.traits.contains(.consumes)
        if consumes, presence == .open, pipeline.work.isStopping { return false }
        func beginCommand(isExclusive: Bool, _ pop: TypedCommand?) -> Int {
            let number = begin(reading, isMuted, isExclusive: isExclusive)
            if consumes {
                (replies[number].consumes, replies[number].pop) = (true, pop)
                noteConsumption()
            }
            return number
        }
        // A numbered pop returns its result again, and a muted one is meant to discard it.
        let pop = transaction.pop.flatMap {
            session == nil && !isMuted && conversation.lastCommand != "exec" ? $0 : nil
        }
        if let pop, presence >= .gone, isUndoable(pop) {
            if pop.spec.mayBlock { end(with: Self.abandonedPop) } else { add(Self.abandonedPop, false) }
            return true
        }
        guard transaction.traits.contains(.typed), conversation.lastCommand != "exec",
            let call = BlockingCall(
                transaction, id: conversation.seed, now: decodedAt / 1_000_000, isCancelled: presence != .open)
        else {
            let isExclusive = !reading.questions.isEmpty || transaction.traits.contains(.script) && isSubscriber
            guard replies.running == 0 || !isExclusive else { return false }
            queue.append(
                transaction, session: session, number: beginCommand(isExclusive: isExclusive, pop))
            return true
        }
        guard replies.running == 0 else { return false }
        guard session == nil else {
            add(.error("ERR a blocking command cannot be numbered; use its non-blocking form"), isMuted)
            return true
        }
        blocked = (call, replies.nextNumber)
        charge(transaction.payloadBytes, to: beginCommand(isExclusive: true, pop))
        advanceBlocked(.timer)
        return true
    }

    private func start(task: NodeTask, _ isMuted: Bool) {
        if let reply = perform(task, number: replies.nextNumber) {
            add(reply, isMuted)
        } else {
            _ = begin(nil, isMuted)
        }
    }

    /// Returns the command's number.
    private func begin(_ reading: Conversation.Reading?, _ isMuted: Bool, isExclusive: Bool = true) -> Int {
        let pending = PendingReply(version: conversation.version, isMuted: isMuted)
        pending.command = (conversation.lastCommand, PendingReply.Words(words), decodedAt)
        (pending.reading, self.isExclusive) = (reading, isExclusive)
        pending.onlyReads = startsRead
        if replies.running == 0 { startedAt = decodedAt }
        replies.append(pending)
        return replies.nextNumber - 1
    }

    func add(_ reply: RESPValue, _ isMuted: Bool) {
        let pending = PendingReply(version: conversation.version, isMuted: isMuted)
        pending.bytes = mailbox?.charge(reply.payloadBytes) ?? 0
        replies.append(pending, reply: reply)
    }

    func updateSubscriptions() {
        guard let mailbox else { return }
        for topic in exchange(&conversation.subscriptions.changed, with: []) {
            delegate?.setSubscribed(
                presence != .closed && conversation.subscriptions.topics.contains(topic), to: topic, mailbox)
        }
    }

    /// Submits the next key commands. Call it only while the client reads its replies.
    package func startRound() {
        let held = exchange(&pause.heldNanoseconds, with: 0)
        // A pending redirect or publication holds back the queue.
        guard !pause.isHolding, queue.canStartRound, replies.running <= queue.count, let mailbox else { return }
        if isStopping, presence == .open, replies.onlyReads || queue.startsWithScript { return dropQueuedCommands() }
        let needsMap = queue.count > 1
        let topology = CommandQueue.Topology(
            map: needsMap ? pipeline.routes.map : nil, ledGroup: needsMap && isProxy ? pipeline.ledGroup : nil,
            logsBatches: pipeline.supports(.commandBatches),
            batchesScripts: needsMap && pipeline.supports(.scriptBatches))
        // After a refused WATCH, a pipelined transaction would run unguarded.
        let isWatch = isExclusive && replies.count > 0 && replies[replies.nextNumber - 1].watched != nil
        var submission = pipeline.newSubmission()
        startedAt = submission.start
        queue.startRound(in: topology) { index, next in
            let request = Request(
                .execute(next.batch), session: next.session, forwards: next.forwards, id: UInt64(index), sink: mailbox)
            (request.ignoresBackpressure, request.isFollowerRead) = (isWatch, allowsFollowerReads)
            (request.waitsForSpace, request.mayMerge) = (next.isAlone, next.isAlone && !isWatch && held == 0)
            (request.heldNanoseconds, request.previousResultAt) = (held, resultAt)
            request.isClientPop = !request.isRead && next.session == nil && next.batch.hasPop
            return pipeline.process(request, in: &submission)
        }
        pipeline.submit(&submission)
    }
}
