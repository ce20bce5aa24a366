internal import FlotillaDataModel
package import FlotillaRESP
internal import Synchronization

/// Opens and closes the connection, and decides whether a reply can still reach the client.
///
///     open ──EOF──> halfClosed ──pop reply──> probing ──acknowledged──> reading
///                       └──blocked, or delayed──> gone        any state ──> closed ──last write──> released
///
/// EOF does not tell a half-close from a close. So the first byte of a pop's reply goes out alone: a closed socket resets
/// the connection, and the element is still here. A TCP proxy would acknowledge that byte, so a long wait counts too.
extension CommandScheduler {
    enum Presence: Comparable {
        case open, halfClosed, probing, reading
        /// Replies are still written, except for popped elements.
        case gone
        case closed
    }

    /// A client that closes this soon after its last command has not waited for the reply.
    private static let promptMillisecondsMax: UInt64 = 50
    /// Bounds the estimate of a client's timeout.
    private static let timeoutMilliseconds: ClosedRange<UInt64> = 250...2_000
    /// After EOF, a client that has had no reply for this long has given up.
    private static let replyNanosecondsMax: UInt64 = 1_000_000_000
    static let abandonedPop: RESPValue = .error(
        "TRYAGAIN the pop was cancelled, because the client closed its side; keep the connection open for the reply")

    /// - Parameter wake: schedules a call of `receive` on the event loop.
    package func open(_ budget: any ReplyBudget, wake: @escaping @Sendable () -> Void) {
        (mailbox, caller.isKnownToWait) = (Mailbox(caller, budget, wake: wake), true)
        pipeline.work.begin(.client)
    }

    // MARK: - Replies

    package var hasReply: Bool { if case .some = replies.first?.reply { presence != .probing } else { false } }

    /// A non-blocking pop that nobody waits for is a plain write, for example to trim a list.
    func isUndoable(_ pop: TypedCommand?) -> Bool { pop.map { $0.spec.mayBlock || !hasClosedPromptly } ?? false }

    /// The next reply, which the caller must write.
    ///
    /// - Parameter isWritable: if false, popped elements stay here, from where they can still be requeued.
    package func nextReply(isWritable: @autoclosure () -> Bool) -> PendingReply? {
        guard hasReply, let pending = replies.first else { return nil }
        if presence != .open { noteProgress() }
        if presence < .gone, isUndoable(pending.pop), presence == .halfClosed || !isWritable() { return nil }
        replies.removeFirst()
        if presence >= .gone, isUndoable(pending.pop), let result = pending.popped,
            let writes = pending.pop?.requeueWrites(for: result),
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

    private func noteProgress() {
        mayHaveTimedOut = false
        let now = pipeline.host.nanoseconds
        guard now - exchange(&progressAt, with: now) >= Self.replyNanosecondsMax, presence != .reading else { return }
        hasClosedPromptly = false
        enter(.gone)
        // A command may have waited only for the cancelled pops.
        mailbox?.wake()
    }

    /// Call it after `nextReply` has returned `nil`. The caller writes the byte, and calls `endProbe` once the client has
    /// acknowledged it.
    package func beginProbe() -> UInt8? {
        guard presence == .halfClosed, let pending = replies.first, let reply = pending.reply else { return nil }
        var encoded: [UInt8] = []
        reply.encode(to: &encoded, version: pending.version)
        (presence, pending.isFirstByteWritten) = (.probing, true)
        return encoded.first
    }

    package func endProbe() { enter(.reading) }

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

    /// A long pipeline of reads or scripts must not delay a shutdown. Like unread input, it gets no replies.
    func dropQueuedCommands() {
        let dropped = queue.removeWaiting { _ in true }
        for number in dropped { replies.finish(number, .null) }
        for number in (dropped.first ?? replies.nextNumber)..<replies.nextNumber { replies[number].isMuted = true }
        mailbox?.wake()
    }

    /// The client has closed its side. Received commands still run, but none waits for an element.
    ///
    /// - Parameter silentMilliseconds: the time between its last command and the close.
    package func closeInput(silentMilliseconds: UInt64) {
        guard presence == .open else { return }
        let now = pipeline.host.nanoseconds
        progressAt = now - min(now / 1_000_000, silentMilliseconds) * 1_000_000
        hasClosedPromptly = silentMilliseconds < Self.promptMillisecondsMax
        pause.closedAt = now
        if let timeout = clientTimeout(silentMilliseconds: silentMilliseconds, now: now) {
            caller.giveUp(after: timeout)
        }
        enter(isWaitingForElement ? .gone : .halfClosed)
        if !hasClosedPromptly { scheduleReadTimeout(now: now) }
    }

    /// The timeout in nanoseconds after which the client has probably closed, or `nil` if it has not waited.
    private func clientTimeout(silentMilliseconds: UInt64, now: UInt64) -> UInt64? {
        // The fetch for a cache miss is muted too, but its client waits for the command behind it.
        if let first = replies.first, first.isMuted, first.command != nil { return nil }
        let range = Self.timeoutMilliseconds
        if !hasClosedPromptly { return min(max(silentMilliseconds, range.lowerBound), range.upperBound) * 1_000_000 }
        // A client that shares its connection keeps sending while an earlier command times out. So does a bulk load.
        let hasWaited = now >= (replies.first?.command?.start ?? now) + Self.promptMillisecondsMax * 1_000_000
        return hasWaited ? range.upperBound * 1_000_000 : nil
    }

    /// A client that has waited for a read and then closed has probably timed out, and its retries would pile up.
    /// If a reply is written in time, a closed socket resets the connection, and no guess is needed.
    private func scheduleReadTimeout(now: UInt64) {
        guard let mailbox, replies.running > 0, !hasReply, !queue.canStartRound, blocked == nil, hasOnlyReadsLeft
        else { return }
        mayHaveTimedOut = true
        let remaining = Self.replyNanosecondsMax - min(Self.replyNanosecondsMax, now - min(now, startedAt))
        pipeline.host.after(milliseconds: remaining / 1_000_000) { mailbox.add(.readTimeout) }
    }

    /// Cancelling ends a read, but it would leave the outcome of a write unknown.
    private var hasOnlyReadsLeft: Bool { (isEnding || parked == nil && input.heldBytes == 0) && replies.onlyReads }

    /// No reply can be written any more. From now on, call only `drain`.
    ///
    /// - Parameter discardingInput: the node has closed the connection. Otherwise `closeInput` must precede.
    package func close(discardingInput: Bool) {
        if discardingInput {
            hasClosedPromptly = false
            discardUnstarted()
        }
        enter(.closed)
        conversation.subscriptions.removeAll()
        updateSubscriptions()
    }

    private func enter(_ next: Presence) {
        guard next > presence else { return }
        (presence, caller.isKnownToWait) = (next, false)
        // As in Redis, the commands behind an abandoned blocking command never run.
        if next >= .gone, blocked != nil { end(with: nil) }
        advanceBlocked(.cancel)
        guard next >= .gone else { return }
        let removed = queue.removeWaiting { isUndoable(replies[$0].pop) || next == .closed && replies[$0].onlyReads }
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
        if hasOnlyReadsLeft { caller.cancel() }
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
        case .take(let transaction, _, let reading): transaction.hasNoEffect && reading.questions.isEmpty
        case .scatter(let parts, _): parts.allSatisfy { $0.transaction.isRead }
        case .ask(.publish), .ask(.flush), .ask(.slowLog), .ask(.checkScript), .ask(.flushScripts), .ask(.fetch): false
        case .ask: true
        case .say, .silence, .watch, .logIn, .complete, .kill, .end: false
        }
    }
}
