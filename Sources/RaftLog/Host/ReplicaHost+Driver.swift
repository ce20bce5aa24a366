internal import Engines
package import RaftLog
internal import Synchronization

/// Rounds of the driver, on the thread of whoever has the turn.
extension ReplicaHost: HostedGroup {
    /// Rounds in which whoever has brought an input goes on for others.
    private static var roundsMax: Int { 4 }

    /// Takes it to the driver, now or as soon as whoever is at it comes to it. False: the host has stopped.
    @discardableResult
    func post(_ input: ReplicaInput) -> Bool { takeTurn(inbox.post(input)) }

    @discardableResult
    func post(adding add: (inout [ReplicaInput]) -> Void) -> Bool { takeTurn(inbox.post(adding: add)) }

    /// The loop's thread takes it to the driver: for threads that others may have to wait for, since they have little
    /// of the processor or more to do.
    func leave(_ inputs: [ReplicaInput]) {
        guard case .turn = inbox.post(adding: { $0 += inputs }), !passTurn() else { return }
        takeTurn(roundsMax: Self.roundsMax)
    }

    private func takeTurn(_ posted: TurnQueue<ReplicaInput>.Posted) -> Bool {
        if case .turn = posted { takeTurn(roundsMax: Self.roundsMax) }
        if case .closed = posted { return false }
        return true
    }

    func takeTurn(roundsMax: Int) {
        driving.withLock { driving in
            var rounds = 0
            while inbox.next(into: &driving.inputs) {
                round(&driving)
                rounds += 1
                if rounds >= roundsMax, inbox.endIfEmpty() || passTurn() { return }
            }
        }
    }

    /// False: the loop's thread is gone, and the caller goes on.
    private func passTurn() -> Bool { loop.clock.post { [self] in takeTurn(roundsMax: Self.roundsMax) } }

    var nextTick: Milliseconds { tickIsDue.load(ordering: .relaxed) }

    /// The group's time, extrapolated from this replica's last round as leader or its last follower read.
    package var time: GroupTime? { publishedTime.withLock { $0 }?.advanced(to: HostClock.monotonic()) }

    func tick() -> Bool { post(.tick) }

    /// See `ProposalHold`. The tick ends an idle group's rest, so that the hold expires on time.
    package func holdProposals(for duration: Milliseconds) { post { $0 += [.holdProposals(duration), .tick] } }

    package func releaseProposals() { post(.releaseProposals) }

    private func round(_ driving: inout Driving) {
        let now = HostClock.monotonic()
        driving.driver.observe(wall: HostClock.wall(), now: now)
        var waitsOnly = true
        for input in driving.inputs where !driving.gather(input, now: now) {
            handle(input, &driving.driver, now: now)
            waitsOnly = false
        }
        driving.takeGathered(now: now)
        for input in driving.inputs {
            handle(input, &driving.driver, now: now)
            waitsOnly = false
        }
        let isTick = now >= driving.nextTick
        if isTick {
            driving.tick(
                work: engine.workDone &+ loop.writes(unheardBy: layout.gid) &+ loop.writerClock.steps,
                isFull: loop.isOutOfRoom.load(ordering: .relaxed), now: now)
        } else if waitsOnly {
            // Most of what many connections bring, each for itself.
            return
        }
        // Before reads are answered, which judge expiry by it.
        if let time = driving.driver.readTime(now: now) { publishedTime.withLock { $0 = time } }
        repeat {
            let effects = driving.driver.effects(now: now)
            carryOut(effects, driving.driver.core)
            driving.driver.recycle(consume effects)
        } while driving.driver.hasMoreToWrite
        let endsRest = driving.endsRest(now: now)
        tickIsDue.store(driving.nextTick, ordering: .relaxed)
        if endsRest { loop.rouse() }
        // Before anyone hears of what is new in it.
        publish(driving.driver, condition: nil, sent: 0, looksAround: isTick)
        for event in driving.news() {
            if case .roleChanged = event { unreadable.withLock { $0 = nil } }
            // What is committed waits for the writer too, and its callers can have it from the next leader.
            let stuck =
                if case .resigned(.diskStands) = event { waiters.withLock { $0.takeProposals() } } else { [Waiter]() }
            tell { [self] in
                for proposal in stuck { proposal.fail(.unknown) }
                observe(event)
                if case .roleChanged(.follower, _, _) = event { reading.forget() }
            }
        }
    }

    /// Whoever has the turn may be an event loop: what takes long, or may, is said by a thread of its own.
    private func tell(_ news: @escaping @Sendable () -> Void) { if !tidings.post(news) { news() } }

    private func handle(_ input: ReplicaInput, _ driver: inout ReplicaDriver, now: Milliseconds) {
        switch input {
        case .message(let message): driver.receive(message, now: now)
        case .lostTouch(let peer): driver.lostTouch(with: peer, now: now)
        case .propose(let payload, let token, let isUrgent):
            if case .failure(let error) = driver.propose(payload, token: token, isUrgent: isUrgent, now: now) {
                let waiter = waiters.withLock { $0.take(token) }
                switch error.refusal {
                case .notLeader(let hint): waiter?.fail(.notLeader(hint: hint))
                case .busy: waiter?.fail(.busy)
                }
            }
        case .read(let token, let isUrgent):
            if !driver.read(token: token, isUrgent: isUrgent) {
                let waiter = waiters.withLock { $0.take(token) }
                waiter?.fail(driver.core.isLeader ? .busy : .notLeader(hint: driver.core.leader))
            }
        case .followerRead(let token):
            if !driver.readOnAnyReplica(token: token) {
                waiters.withLock { $0.take(token) }?.fail(driver.core.leader == nil ? .notLeader(hint: nil) : .busy)
            }
        case .confirmResults(let index, let token): driver.confirmResults(after: index, token: token, now: now)
        case .change(let change, let done): done(driver.propose(change))
        case .transfer(let target?): _ = driver.transferLeadership(to: target)
        case .transfer(nil): _ = driver.handOver()
        case .completed(let completion): driver.completed(completion)
        case .entries(let entries, let peer): driver.provideEntries(entries, to: peer)
        case .entriesUnreadable(let peer): driver.entriesUnreadable(for: peer)
        case .snapshotStarted(let peer, let position): driver.snapshotStarted(to: peer, index: position.index)
        case .snapshotEnded(let peer, let position):
            driver.snapshotEnded(to: peer, index: position?.index)
            guard position != nil else { return }
            unreadable.withLock { $0 = nil }
            publish(driver, condition: nil, sent: 1)
        case .install(let snapshot): driver.install(snapshot, now: now)
        case .staged: driver.staged()
        case .holdLog(let duration): driver.holdLog(for: duration, now: now)
        case .limitLog(let bytes): driver.limitLog(toBytes: bytes)
        case .keepUnarchivedLog(let keeps): driver.keepUnarchivedLog(keeps)
        case .didArchiveLog(let index): driver.didArchiveLog(through: index)
        case .expedite: driver.tick(now: now)
        // Every round looks at the time.
        case .tick: break
        // `Driving.gather` takes these.
        case .holdProposals, .releaseProposals: break
        }
    }

    private func carryOut(_ effects: ReplicaDriver.Effects, _ core: RaftCore) {
        if !effects.messages.isEmpty { transport.send(effects.messages, membership: core.membership) }
        if let write = effects.write { writes.post(write) }
        if !effects.readyReads.isEmpty {
            var reads: [ClientRead] = []
            for token in effects.readyReads {
                switch waiters.withLock({ $0.take(token) }) {
                case .reads(let more): if reads.isEmpty { reads = more } else { reads += more }
                case .read(let done): reading.answerFromEngine(done)
                case .proposal, nil: break
                }
            }
            if !reads.isEmpty { configuration.clientLoop { [reading, reads] in reading.answer(reads) } }
        }
        if effects.isOutvoted {
            tell {
                self.noteDamage(.corruption(place: "the rows that an entry read; other replicas got another result"))
            }
        }
        if !effects.failedReads.isEmpty || !effects.unknownProposals.isEmpty {
            let (reads, proposals) = waiters.withLock { table in
                (
                    effects.failedReads.compactMap { table.take($0) },
                    effects.unknownProposals.compactMap { table.take($0) }
                )
            }
            let hint = core.leader
            // They may be very many.
            tell {
                for read in reads { read.fail(.notLeader(hint: hint)) }
                for proposal in proposals { proposal.fail(.unknown) }
            }
        }
        for needed in effects.neededEntries { logReads.post(needed) }
        for member in effects.neededSnapshots {
            let number = exported.withLock { exported in
                exported.attempts += 1
                exported.latest[member.id] = (exported.attempts, nil)
                return exported.attempts
            }
            transport.sendSnapshot(from: core.id, to: member) { [self] delivered in
                let ended = exported.withLock { exported -> (position: LogPosition?, isLatest: Bool) in
                    // One of an earlier office says nothing of the one that is on its way now.
                    guard exported.latest[member.id]?.number == number else { return (nil, false) }
                    return (exported.latest.removeValue(forKey: member.id)?.position, true)
                }
                if ended.isLatest { post(.snapshotEnded(to: member.id, delivered ? ended.position : nil)) }
            }
        }
        if !effects.discardedFamilies.isEmpty { chores.post(.drop(effects.discardedFamilies)) }
    }

    typealias NeededEntries = (peer: ReplicaID, from: LogIndex, through: LogIndex)

    /// For a follower that is behind, among the chores.
    func readEntries(_ needed: NeededEntries) {
        do throws(EngineError) {
            let snapshot = try engine.snapshot()
            defer { snapshot.close() }
            let entries = try layout.readEntries(
                from: needed.from, through: needed.through, bytesMax: configuration.driver.core.appendBytesMax,
                in: snapshot)
            unreadable.withLock { $0 = nil }
            post(.entries(entries, to: needed.peer))
        } catch {
            // First: what comes of it may be done before this thread goes on.
            unreadable.withLock { $0 = error }
            if case .corruption = error { observe(.damaged(error)) }
            // The driver waits for an answer, and asking again would bring the same.
            post(.entriesUnreadable(for: needed.peer))
        }
    }
}
