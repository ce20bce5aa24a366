internal import Bytes
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// Turns results into replies.
extension CommandScheduler {
    /// Empties the mailbox. Returns the reason if a subscriber must be disconnected.
    package func receive() -> String? {
        var items = exchange(&spareItems, with: [])
        mailbox?.take(into: &items)
        defer {
            items.recycle(bytesMax: 1 << 10)
            spareItems = items
        }
        var closeReason: String?
        for item in items {
            switch item {
            case .result(let index, let result, let bytes):
                // The charge ends when the oldest pending reply is written, together with the rest of its round.
                replies[replies.firstNumber].bytes += bytes
                roundBytes += LargeReply.bytes(of: result)
                let completions = queue.finish(index, result)
                if !completions.isEmpty { complete(completions, bytes: exchange(&roundBytes, with: 0)) }
                noteResult()
            case .encoded(let number, let reply, let messages): finish(number, reply, messages)
            case .scattered(let number, let result):
                complete(number, slot: 0, result)
                noteResult()
            case .blocking(let id, let event): if blocked?.call.client.id == id { advanceBlocked(event) }
            case .reply(let number, let reply, let bytes, let isLast):
                replies[number].bytes += bytes
                replies.finish(number, reply)
                if isLast { isEnding = true }
                noteResult()
            case .published(let finished):
                publications.finishBatch()
                for (number, reply) in finished { replies.finish(number, reply) }
                noteResult()
            case .login(let number, let result):
                conversation.login.update(pipeline.host.authorizer)
                replies.finish(number, conversation.finishLogin(result))
                (replies[number].version, caller.principal) = (conversation.version, conversation.login.principal)
                delegate?.stateChanged(commands: 0, onlyLastCommand: false)
            case .message(let publication, let topic, let bytes):
                pushes.charged += bytes
                if !push(publication, for: topic) { closeReason = "its permission was revoked" }
            case .readTimeout: if mayHaveTimedOut, !hasReply { caller.cancel() }
            case .pauseTimer: pause.hasTimer = false
            case .overflow: closeReason = "it does not read its messages fast enough"
            }
        }
        if closeReason != nil { isEnding = true }
        if publications.count > 0, !holdsCommands(now: pipeline.host.nanoseconds) { startPublishing() }
        return closeReason
    }

    /// Returns false if the user may no longer read the channel.
    private func push(_ publication: Publication, for topic: Topic) -> Bool {
        guard !isEnding, presence != .probing, presence != .closed, conversation.subscriptions.topics.contains(topic)
        else { return true }
        conversation.login.update(pipeline.host.authorizer)
        guard let rights = conversation.login.rights else { return false }
        guard publication.isSentinelEvent || rights.canRead(publication.key ?? publication.channel) else {
            return topic.isAllowed(by: rights)
        }
        publication.message(for: topic).encode(to: &pushes.encoded, version: conversation.version)
        return true
    }

    func perform(_ task: NodeTask, number: Int) -> RESPValue? {
        mailbox.flatMap { delegate?.perform(task, number: number, $0) }
    }

    func charge(_ bytes: Int, to number: Int) { replies[number].bytes += mailbox?.charge(bytes) ?? 0 }

    /// Completes a command that did not pass the `CommandQueue`.
    func complete(_ number: Int, slot: Int, _ result: Result<CommandOutcome, KvError>) {
        switch result {
        case .failure(let error): fail(number, slot: slot, error)
        case .success(let outcome):
            charge(outcome.payloadBytes, to: number)
            complete(
                [.executed(number: number, outcome: outcome, range: outcome.answers.indices)],
                bytes: LargeReply.bytes(of: result))
        }
    }

    /// - Parameter bytes: see `LargeReply.bytes`.
    private func complete(_ completions: [CommandQueue.Completion], bytes: Int) {
        var large: [LargeReply] = []
        for completion in completions {
            switch completion {
            case .failed(let number, let slot, let error): fail(number, slot: slot, error)
            case .executed(let number, let outcome, let range):
                let (pending, results) = (replies[number], outcome.answers[range])
                if pending.consumes { noteConsumption() }
                if pending.pop != nil { pending.popped = results.first }
                if let watched = pending.watched {
                    replies.finish(number, conversation.watches(watched, outcome))
                } else if bytes >= LargeReply.bytesMin, let reading = pending.reading {
                    large.append(
                        LargeReply(
                            number: number, reading: reading, results: results, time: outcome.time,
                            version: pending.version))
                } else {
                    finish(
                        number, pending.reading?(results, time: outcome.time) ?? .ok, Publication.attached(to: results))
                }
            }
        }
        guard !large.isEmpty, let mailbox else { return }
        pipeline.host.offload(bytes: bytes) { [large] in for item in large.map({ $0.encode() }) { mailbox.add(item) } }
    }

    private func finish(_ number: Int, _ reply: RESPValue, _ messages: [Publication]) {
        let questions = replies[number].reading?.questions ?? [:]
        guard !questions.isEmpty || !messages.isEmpty else { return replies.finish(number, reply) }
        guard !questions.isEmpty else { return publications.append(messages, reply: reply, number: number) }
        if let whole = perform(.complete(reply, questions, messages), number: number) { replies.finish(number, whole) }
    }

    private func fail(_ number: Int, slot: Int, _ error: KvError) {
        // The write may still execute, after any later command.
        if error.code == .outcomeUnknown { isEnding = true }
        if error.code == .outcomeUnknown, let pop = replies[number].pop {
            pipeline.requeuer.reportLoss(from: pop.key, because: error.message, pipeline)
        }
        guard presence != .closed else {
            // Each further command would wait for the same outage.
            if error.code.isTransient, error.code != .wrongGroup { discardUnstarted() }
            return replies.finish(number, .null)
        }
        if let reply = perform(.refuse(error, slot: slot), number: number) { replies.finish(number, reply) }
    }

    /// Runs a command with keys in several slots, a few slots at a time.
    func scatter(_ parts: [Conversation.Part], number: Int) {
        guard let mailbox else { return }
        charge(parts.reduce(0) { $0 + $1.transaction.payloadBytes }, to: number)
        let (pipeline, caller) = (pipeline, caller)
        let state = Mutex(Scatter(parts))
        /// - Parameter start: of the previous wave.
        @Sendable func perform(_ step: Scatter.Step, after start: UInt64) {
            switch step {
            case .wait: break
            case .done(let result): mailbox.add(.scattered(number: number, result))
            case .ask(let wave) where mailbox.budget.isFull && parts[wave.lowerBound].transaction.isRead:
                perform(.done(.failure(.unreadResponses)), after: start)
            case .ask(let wave):
                let now = pipeline.host.nanoseconds
                let isLate = pipeline.isLate(stepAfter: start, of: caller)
                for index in wave {
                    let done: @Sendable (Result<CommandOutcome, KvError>) -> Void = { result in
                        perform(state.withLock { $0.heard(result, of: index) }, after: now)
                    }
                    if isLate, !parts[index].transaction.isRead {
                        done(.failure(.dropped))
                    } else {
                        pipeline.execute(
                            CommandBatch(parts[index].transaction), for: caller, forwards: true, done: done)
                    }
                }
            }
        }
        perform(state.withLock { $0.next() }, after: startedAt)
    }
}
