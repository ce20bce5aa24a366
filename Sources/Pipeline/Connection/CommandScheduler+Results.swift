internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// Turns results into replies.
extension CommandScheduler {
    /// Empties the mailbox. Returns the reason if a subscriber must be disconnected.
    package func receive() -> String? {
        var closeReason: String?
        for item in mailbox?.take() ?? [] {
            switch item {
            case .result(let index, let result, let bytes):
                // The charge ends when the oldest pending reply is written, together with the rest of its round.
                replies[replies.firstNumber].bytes += bytes
                for completion in queue.finish(index, result) { complete(completion) }
            case .scattered(let number, let result): complete(number, slot: 0, result)
            case .blocking(let id, let event): if blocked?.call.client.id == id { advanceBlocked(event) }
            case .reply(let number, let reply, let bytes, let isLast):
                replies[number].bytes += bytes
                replies.finish(number, reply)
                if isLast { isEnding = true }
            case .login(let number, let result):
                conversation.login.update(pipeline.host.authorizer)
                replies.finish(number, conversation.finishLogin(result))
                (replies[number].version, caller.principal) = (conversation.version, conversation.login.principal)
                delegate?.stateChanged(commands: 0)
            case .message(let publication, let topic, let bytes):
                pushes.charged += bytes
                if !push(publication, for: topic) { closeReason = "its permission was revoked" }
            case .overflow: closeReason = "it does not read its messages fast enough"
            }
        }
        if closeReason != nil { isEnding = true }
        return closeReason
    }

    /// Returns false if the user may no longer read the channel.
    private func push(_ publication: Publication, for topic: Topic) -> Bool {
        guard !isEnding, presence != .probing, presence != .closed, conversation.subscriptions.topics.contains(topic)
        else { return true }
        conversation.login.update(pipeline.host.authorizer)
        guard conversation.login.rights?.canRead(publication.channel) == true else { return false }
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
        case .failure(let error): complete(.failed(number: number, slot: slot, error))
        case .success(let outcome):
            charge(outcome.payloadBytes, to: number)
            complete(.executed(number: number, outcome: outcome, range: outcome.answers.indices))
        }
    }

    private func complete(_ completion: CommandQueue.Completion) {
        switch completion {
        case .executed(let number, let outcome, let range):
            let pending = replies[number]
            if let watched = pending.watched { return replies.finish(number, conversation.watches(watched, outcome)) }
            if pending.consumes { noteConsumption() }
            if pending.pop != nil { pending.popped = outcome.answers[range].first }
            let reply = pending.reading?(outcome.answers[range], time: outcome.time) ?? .ok
            let (questions, messages) = (
                pending.reading?.questions ?? [:], Publication.attached(to: outcome.answers[range])
            )
            guard !questions.isEmpty || !messages.isEmpty else { return replies.finish(number, reply) }
            if let whole = perform(.complete(reply, questions, messages), number: number) {
                replies.finish(number, whole)
            }
        case .failed(let number, let slot, let error):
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
    }

    /// Runs a command with keys in several slots, a few slots at a time.
    func scatter(_ parts: [Conversation.Part], number: Int) {
        guard let mailbox else { return }
        charge(parts.reduce(0) { $0 + $1.transaction.payloadBytes }, to: number)
        let (pipeline, caller) = (pipeline, caller)
        let state = Mutex(Scatter(parts))
        @Sendable func perform(_ step: Scatter.Step) {
            switch step {
            case .wait: break
            case .done(let result): mailbox.add(.scattered(number: number, result))
            case .ask(let wave) where mailbox.budget.isFull && parts[wave.lowerBound].transaction.isRead:
                perform(.done(.failure(.unreadResponses)))
            case .ask(let wave):
                for index in wave {
                    pipeline.execute(CommandBatch(parts[index].transaction), for: caller, forwards: true) { result in
                        perform(state.withLock { $0.heard(result, of: index) })
                    }
                }
            }
        }
        perform(state.withLock { $0.next() })
    }
}
