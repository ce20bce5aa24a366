internal import FlotillaDataModel
package import FlotillaRESP
internal import Synchronization

/// Opens and closes the connection, and decides whether a reply can still reach the client.
///
///     open ──EOF──> halfClosed ──silence or delay──> gone ──> closed ──last write finished──> released
///
/// TCP does not tell a half-close from a client that has given up. A wrong guess of `gone` costs an error reply, but no
/// element.
extension CommandScheduler {
    enum Presence: Comparable {
        case open
        /// The client has closed its side, and probably still reads.
        case halfClosed
        /// Replies are still written, except for popped elements.
        case gone
        case closed
    }

    /// A client that means to read its replies closes its side right after its last command.
    private static let halfCloseMillisecondsMax: UInt64 = 50
    /// A half-closed client that gets no reply for this long counts as gone.
    private static let replyNanosecondsMax: UInt64 = 1_000_000_000
    static let abandonedPop: RESPValue = .error(
        "TRYAGAIN the pop was cancelled, because the client closed its side; keep the connection open for the reply")

    /// - Parameter wake: schedules a call of `receive` on the event loop.
    package func open(_ budget: any ReplyBudget, wake: @escaping @Sendable () -> Void) {
        mailbox = Mailbox(caller, budget, wake: wake)
        pipeline.work.begin(.client)
    }

    // MARK: - Replies

    package var hasReply: Bool { if case .some = replies.first?.reply { true } else { false } }

    /// The next reply, which the caller must write.
    ///
    /// - Parameter isWritable: if false, popped elements stay here, from where they can still be requeued.
    package func nextReply(isWritable: @autoclosure () -> Bool) -> PendingReply? {
        guard replies.first?.pop == nil || presence >= .gone || isWritable(), let pending = replies.popFinished() else {
            return nil
        }
        guard presence != .open else { return pending }
        let now = pipeline.host.nanoseconds
        if now - exchange(&progressAt, with: now) >= Self.replyNanosecondsMax { enter(.gone) }
        if presence >= .gone, let result = pending.popped, let writes = pending.pop?.requeueWrites(for: result),
            !writes.isEmpty
        {
            undelivered += writes.reversed()
            pending.reply = Self.abandonedPop
        }
        // The last pop is undone first, which restores the order of a list.
        if replies.count == 0, !undelivered.isEmpty {
            pipeline.requeuer.add(exchange(&undelivered, with: []).reversed(), pipeline)
        }
        return pending
    }

    // MARK: - Closing

    /// Discards the remaining input, and closes the connection after this reply.
    package func end(with reply: RESPValue?) {
        if let reply { add(reply, false) }
        (isEnding, input) = (true, CommandInput())
    }

    /// Extends the grace period of a `Shutdown`.
    func noteConsumption() {
        pipeline.work.lastConsumption.store(pipeline.host.nanoseconds / 1_000_000, ordering: .relaxed)
    }

    /// The node is shutting down. Running commands finish. Further ones start only for a client that cannot resend them.
    package func stop() {
        isStopping = true
        if presence == .open { end(with: nil) }
        advanceBlocked(.cancel)
    }

    /// The client has closed its side. Received commands still run, but none waits for an element.
    ///
    /// - Parameter silentMilliseconds: the time between its last command and the close.
    package func closeInput(silentMilliseconds: UInt64) {
        enter(isWaitingForElement || silentMilliseconds >= Self.halfCloseMillisecondsMax ? .gone : .halfClosed)
    }

    /// No reply can be written any more. From now on, call only `drain`.
    package func close(discardingInput: Bool) {
        if discardingInput { end(with: nil) }
        enter(.closed)
        conversation.subscriptions.removeAll()
        updateSubscriptions()
    }

    private func enter(_ next: Presence) {
        guard next > presence else { return }
        (presence, progressAt) = (next, pipeline.host.nanoseconds)
        // As in Redis, the commands behind an abandoned blocking command never run.
        if next >= .gone, blocked != nil { end(with: nil) }
        advanceBlocked(.cancel)
        guard next >= .gone else { return }
        let removed = queue.removeWaiting { replies[$0].pop != nil || next == .closed && replies[$0].onlyReads }
        for number in removed { replies.finish(number, Self.abandonedPop) }
    }

    package var isDraining: Bool { presence == .closed && mailbox != nil }

    /// As in Redis, received writes and publications still execute after a close.
    ///
    /// - Parameter mustFreeMemory: drops those that have not started.
    package func drain(mustFreeMemory: Bool) {
        guard let mailbox else { return }
        _ = receive()
        if mustFreeMemory { discardUnstarted() }
        input.beginTurn()
        var wasFull: Bool
        repeat {
            startCommands()
            wasFull = isFull
            while let pending = nextReply(isWritable: false) { mailbox.budget.remove(pending.bytes) }
        } while wasFull && !isFull
        // Cancelling ends a read, but it would leave the outcome of a write unknown.
        if isEnding || parked == nil && input.heldBytes == 0, replies.onlyReads { caller.cancel() }
        guard isFinished else { return startRound() }
        (self.mailbox, parked, input) = (nil, nil, CommandInput())
        conversation = Conversation(id: conversation.id, password: nil)
        pipeline.work.end(.client)
    }

    func discardUnstarted() {
        end(with: nil)
        parked = nil
        for number in queue.removeWaiting(where: { _ in true }) { replies.finish(number, .null) }
    }
}

extension Conversation.Turn {
    /// It has no effect but its reply.
    var onlyReads: Bool {
        switch self {
        case .take(let transaction, _, let reading): transaction.isRead && reading.questions.isEmpty
        case .scatter(let parts, _): parts.allSatisfy { $0.transaction.isRead }
        case .ask(.publish), .ask(.flush), .ask(.slowLog), .ask(.checkScript): false
        case .ask: true
        case .say, .silence, .watch, .logIn, .complete, .kill, .end: false
        }
    }
}
