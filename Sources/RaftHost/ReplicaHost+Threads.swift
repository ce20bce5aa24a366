public import Engines
internal import Glibc
public import RaftLog
internal import Synchronization

extension ReplicaHost {
    // MARK: - Driver

    /// Rounds in which whoever has brought an input goes on for others.
    private static var roundsMax: Int { 4 }

    /// Takes it to the driver, now or as soon as whoever is at it comes to it. False: the host has stopped.
    @discardableResult
    func post(_ input: ReplicaInput) -> Bool { takeTurn(inbox.post(input)) }

    @discardableResult
    func post(_ inputs: [ReplicaInput]) -> Bool { takeTurn(inbox.post(inputs)) }

    /// The replica's own thread takes it to the driver: for threads that others may have to wait for, since they have little
    /// of the processor or more to do.
    func leave(_ inputs: [ReplicaInput]) {
        guard case .turn = inbox.post(inputs), !inbox.pass() else { return }
        takeTurn(roundsMax: Self.roundsMax)
    }

    private func takeTurn(_ posted: TurnQueue<ReplicaInput>.Posted) -> Bool {
        if case .turn = posted { takeTurn(roundsMax: Self.roundsMax) }
        if case .closed = posted { return false }
        return true
    }

    private func takeTurn(roundsMax: Int) {
        driving.withLock { driving in
            var rounds = 0
            while inbox.next(into: &driving.inputs) {
                round(&driving)
                rounds += 1
                if rounds >= roundsMax, inbox.pass() { return }
            }
        }
    }

    /// The host's own thread: has time pass, and goes on where others have done enough.
    func keepTime() {
        while true {
            let nextTick = driving.withLock { $0.nextTick }
            // Whoever is at it may not have come to the last tick.
            switch inbox.wait(until: max(nextTick, HostClock.monotonic() + 1)) {
            case .turn: takeTurn(roundsMax: .max)
            case .time: post(.tick)
            case .roused: break
            case .closed: return
            }
        }
    }

    private func round(_ driving: inout Driving) {
        let now = HostClock.monotonic()
        driving.driver.observe(wall: HostClock.wall(), now: now)
        var waitsOnly = true
        for input in driving.inputs where !driving.gather(input) {
            handle(input, &driving.driver, now: now)
            waitsOnly = false
        }
        for input in driving.takeGathered(now: now) {
            handle(input, &driving.driver, now: now)
            waitsOnly = false
        }
        let isTick = now >= driving.nextTick
        if isTick {
            driving.tick(
                work: engine.workDone &+ writtenOut.load(ordering: .relaxed),
                isFull: isOutOfRoom.load(ordering: .relaxed), now: now)
        } else if waitsOnly {
            // Most of what many connections bring, each for itself.
            return
        }
        repeat {
            carryOut(driving.driver.effects(now: now), driving.driver.core)
        } while driving.driver.hasMoreToWrite
        if driving.endsRest(now: now) { inbox.rouse() }
        // Before anyone hears of what is new in it.
        publish(driving.driver, condition: nil, sent: 0, looksAround: isTick)
        for event in driving.news() {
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

    func runHerald() {
        var batch: [@Sendable () -> Void] = []
        while tidings.take(into: &batch) { for news in batch { news() } }
    }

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
        case .change(let change, let done): done(driver.propose(change))
        case .transfer(let target?): _ = driver.transferLeadership(to: target)
        case .transfer(nil): _ = driver.handOver()
        case .completed(let completion): driver.completed(completion)
        case .entries(let entries, let peer): driver.provideEntries(entries, to: peer)
        case .entriesUnreadable(let peer): driver.entriesUnreadable(for: peer)
        case .snapshotStarted(let peer, let position): driver.snapshotStarted(to: peer, index: position.index)
        case .snapshotEnded(let peer, let position):
            driver.snapshotEnded(to: peer, index: position?.index)
            if position != nil { publish(driver, condition: nil, sent: 1) }
        case .install(let snapshot): driver.install(snapshot, now: now)
        case .staged: driver.staged()
        // Every round looks at the time.
        case .tick: break
        }
    }

    private func carryOut(_ effects: ReplicaDriver.Effects, _ core: RaftCore) {
        if !effects.messages.isEmpty { transport.send(effects.messages, membership: core.membership) }
        if let write = effects.write { writes.post(write) }
        if !effects.readyReads.isEmpty {
            let ready = waiters.withLock { table in
                effects.readyReads.compactMap { table.take($0) }
            }
            var reads: [ClientRead] = []
            for waiter in ready {
                switch waiter {
                case .reads(let more): reads += more
                case .read(let done): reading.answerFromEngine(done)
                case .proposal: break
                }
            }
            if !reads.isEmpty { configuration.clientLoop { [reading, reads] in reading.answer(reads) } }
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
        for needed in effects.neededEntries {
            chores.post(.readEntries(peer: needed.peer, from: needed.from, through: needed.through))
        }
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

    // MARK: - Writer

    func runWriter(_ initial: GroupStorage<Machine>) {
        var storage = initial
        var requests: [WriteRequest] = []
        var bound = BatchBound()
        while writes.take(into: &requests) {
            do throws(EngineError) {
                // What has queued goes into one batch and one sync, within reason: the driver judges a disk by what it
                // finishes, and everybody waits for the whole batch.
                var rest = requests[...]
                while let first = rest.first {
                    var bytes = first.bytes
                    var count = 1
                    while count < rest.count, bytes + rest[rest.startIndex + count].bytes <= bound.bytes {
                        bytes += rest[rest.startIndex + count].bytes
                        count += 1
                    }
                    bound.wrote(bytes, in: try write(Array(rest.prefix(count)), &storage))
                    rest.removeFirst(count)
                }
            } catch {
                // An fsync that failed once may have lost anything since the last that succeeded: stop, say so.
                published.withLock { $0.condition = error }
                writes.close()
                inbox.close()
                dismissWaiters()
                observe(.failed(error))
                return
            }
        }
    }

    /// More answers than this take longer than to wake a thread.
    private static var quickAnswersMax: Int { 64 }

    /// - Returns: How long the disk took, and what was made for it.
    private func write(
        _ requests: [WriteRequest], _ storage: inout GroupStorage<Machine>
    ) throws(EngineError) -> Milliseconds {
        let start = HostClock.monotonic()
        let (batch, outcomes) = try writing.withLock { _ throws(EngineError) in try execute(requests, &storage) }
        let time = HostClock.monotonic() - start
        let completed = outcomes.map { ReplicaInput.completed($0.completion) }
        var late = 0
        for outcome in outcomes {
            late += outcome.abandoned.count + outcome.replies.count { !WaiterTable.isEarly($0.token) }
        }
        let isLong = late > Self.quickAnswersMax
        if isLong { leave(completed) }
        if late > 0 {
            for outcome in outcomes {
                for token in outcome.abandoned { waiters.withLock { $0.take(token) }?.fail(.unknown) }
            }
            answer(outcomes, early: false)
        }
        // One round only: nobody else can write what comes of it.
        if !isLong, case .turn = inbox.post(completed) { takeTurn(roundsMax: 1) }
        if !batch.unmapped.isEmpty { chores.post(.drop(batch.unmapped)) }
        if batch.tookFamilies { chores.post(.stock) }
        return time
    }

    private func execute(
        _ requests: [WriteRequest], _ storage: inout GroupStorage<Machine>
    ) throws(EngineError) -> (StorageBatch, [GroupStorage<Machine>.Outcome]) {
        var view = try engine.snapshot()
        defer { view.close() }
        var batch = StorageBatch(view: view) { [self] () throws(EngineError) in
            try whenThereIsRoom { () throws(EngineError) in try families.take() }
        }
        batch.reserve(for: requests)
        batch.writeOut = { [self] (full) throws(EngineError) in
            try writeWhenThereIsRoom(full)
            writtenOut.add(1, ordering: .relaxed)
            view.close()
            view = try engine.snapshot()
            return view
        }
        var outcomes: [GroupStorage<Machine>.Outcome] = []
        outcomes.reserveCapacity(requests.count)
        for request in requests { outcomes.append(try storage.execute(request, in: &batch)) }
        batch.writeOut = nil
        view.close()
        // Whoever hears that something is done needs to know that a majority has it. That it was written here matters to who reads
        // here, and reads wait for that.
        if outcomes.contains(where: { !$0.replies.isEmpty }) {
            configuration.clientLoop { [self, outcomes] in answer(outcomes, early: true) }
        }
        try writeWhenThereIsRoom(batch)
        return (batch, outcomes)
    }

    private func answer(_ outcomes: [GroupStorage<Machine>.Outcome], early: Bool) {
        for outcome in outcomes {
            for answer in outcome.replies where WaiterTable.isEarly(answer.token) == early {
                let token = answer.token
                guard case .proposal(let together, let place, _)? = waiters.withLock({ $0.take(token) }) else {
                    continue
                }
                // This host has made them.
                unsafeDowncast(together, to: Proposals<Machine.Reply>.self).all[place]
                    .done(.applied(answer.position, answer.reply))
            }
        }
    }

    private func writeWhenThereIsRoom(_ batch: StorageBatch) throws(EngineError) {
        try whenThereIsRoom { () throws(EngineError) in
            let start = HostClock.nanoseconds()
            try reading.write(batch.batch, durability: batch.durability)
            if batch.durability != .buffered {
                observe(.synced(nanoseconds: HostClock.nanoseconds() - start))
            }
        }
    }

    /// A full disk is not the end: nothing was written, and it is tried again until there is room or the host
    /// stops. Meanwhile the driver, whose writes don't complete, gives leadership up by itself.
    private func whenThereIsRoom<Result>(_ body: () throws(EngineError) -> Result) throws(EngineError) -> Result {
        var wasFull = false
        while true {
            do throws(EngineError) {
                let result = try body()
                if wasFull {
                    isOutOfRoom.store(false, ordering: .relaxed)
                    published.withLock { $0.condition = nil }
                }
                return result
            } catch {
                guard !waiters.withLock({ $0.isStopped }) else { throw error }
                switch error {
                case .noSpace(let place):
                    if !isOutOfRoom.exchange(true, ordering: .relaxed) { observe(.noSpace(place)) }
                // Somebody else holds the file: a backup tool, a person with a shell. Nothing was written.
                case .busy: break
                default: throw error
                }
                published.withLock { $0.condition = error }
                wasFull = true
                usleep(200_000)
            }
        }
    }

    // MARK: - Chores: whatever takes long and nobody waits for

    func runChores() {
        var batch: [Chore] = []
        var complaint: EngineError?
        var reclaimAt: Milliseconds?
        while chores.take(into: &batch, until: reclaimAt) {
            if let time = reclaimAt, time <= HostClock.monotonic() { batch.append(.reclaim) }
            for chore in batch {
                do throws(EngineError) {
                    try carryOut(chore, &reclaimAt)
                    // What went wrong before is over; what others have to say stays.
                    if let said = complaint {
                        published.withLock { if $0.condition == said { $0.condition = nil } }
                        complaint = nil
                    }
                } catch {
                    if case .closed = error { return }
                    complaint = error
                    published.withLock { $0.condition = error }
                }
            }
        }
    }

    /// - Parameter reclaimAt: when the next slice is due; `nil`: there is nothing to reclaim.
    private func carryOut(_ chore: Chore, _ reclaimAt: inout Milliseconds?) throws(EngineError) {
        switch chore {
        case .readEntries(let peer, let from, let through):
            do throws(EngineError) {
                let snapshot = try engine.snapshot()
                defer { snapshot.close() }
                let entries = try layout.readEntries(
                    from: from, through: through, bytesMax: configuration.driver.core.appendBytesMax, in: snapshot)
                post(.entries(entries, to: peer))
            } catch {
                // First: what comes of it may be done before this thread goes on.
                if case .corruption = error { observe(.damaged(error)) }
                // The driver waits for an answer, and asking again would bring the same.
                post(.entriesUnreadable(for: peer))
                throw error
            }
        case .drop(let unmapped):
            reclaimAt = reclaimAt ?? 0
            for (number, family) in unmapped.enumerated() {
                do throws(EngineError) { try engine.dropFamily(family) } catch {
                    later(.drop(Array(unmapped[number...])), after: error)
                    throw error
                }
            }
        case .reclaim:
            // One slice at a time: whatever else is to be done comes between them.
            do throws(EngineError) {
                reclaimAt = nil
                let start = HostClock.monotonic()
                guard try engine.reclaim() else { return }
                let end = HostClock.monotonic()
                reclaimAt = end + max(1, Milliseconds(SliceRest.after(.milliseconds(end - start)) / .milliseconds(1)))
            } catch {
                later(.reclaim, after: error)
                throw error
            }
        case .stock:
            do throws(EngineError) { try families.stock(configuration.spareFamilies) } catch {
                later(.stock, after: error)
                throw error
            }
        }
    }

    /// A full disk is not the end: dropping may make room, and others may.
    private func later(_ chore: Chore, after error: EngineError) {
        guard case .noSpace = error else { return }
        usleep(200_000)
        chores.post(chore)
    }

    // MARK: - Families in motion (on threads of the caller, who may wait)

    /// Exports the group at disk speed into files, and lets go of the engine's snapshot. `formats`: those that the
    /// receiver takes. `member`: for whom; its log is kept meanwhile.
    public func exportSnapshot(
        for member: ReplicaID?, formats: [String], to directory: String
    ) throws(EngineError) -> ExportedSnapshot {
        do throws(EngineError) { return try exportedSnapshot(for: member, formats, directory) } catch {
            noteDamage(error)
            throw error
        }
    }

    private func exportedSnapshot(
        for member: ReplicaID?, _ formats: [String], _ directory: String
    ) throws(EngineError) -> ExportedSnapshot {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        let (header, physical) = try SnapshotHeader.read(layout, in: snapshot)
        if let member {
            exported.withLock { $0.latest[member]?.position = header.applied.position }
            leave([.snapshotStarted(to: member, header.applied.position)])
            observe(.snapshotSending(to: member, position: header.applied.position))
        }
        var exported = ExportedSnapshot(header: header, manifests: [])
        for (number, family) in physical.enumerated() {
            exported.manifests.append(
                try export(family, from: snapshot, formats: formats, to: "\(directory)/\(number)"))
        }
        return exported
    }

    /// Exports one family into a new directory, in the best form that `formats` holds.
    public func export(
        _ family: FamilyID, from snapshot: any ReadSnapshot, formats: [String], to directory: String
    ) throws(EngineError) -> FamilyManifest {
        try makeDirectories(directory, isPassing: true)
        let format = engine.capabilities.format(for: formats)
        return try engine.export(family, from: snapshot, format: format, to: directory)
    }

    /// Loads a received snapshot into unmapped families and hands it to the driver.
    public func install(
        _ header: SnapshotHeader, manifests: [FamilyManifest], from directory: String
    ) throws(EngineError) {
        guard manifests.count == header.families.count else { throw .corruption(place: "snapshot header") }
        var loaded: [FamilyID] = []
        do throws(EngineError) {
            for (number, manifest) in manifests.enumerated() {
                loaded.append(try load(manifest, from: "\(directory)/\(number)"))
            }
        } catch {
            chores.post(.drop(loaded))
            throw error
        }
        leave([.install(SnapshotInstall(header: header, families: loaded))])
    }

    /// Loads an exported family into a new one that nothing maps.
    public func load(_ manifest: FamilyManifest, from directory: String) throws(EngineError) -> FamilyID {
        let family = try families.take()
        do throws(EngineError) { try engine.ingest(manifest, from: directory, into: family) } catch {
            chores.post(.drop([family]))
            throw error
        }
        return family
    }

    /// Notes, durably, that a loaded family is what the log calls `name`, and tries again what waits for it.
    public func stage(_ name: String, _ staged: StagedFamily) throws(EngineError) {
        var batch = WriteBatch()
        layout.putStaged(name, staged, in: &batch)
        try engine.write(batch, durability: .synced)
        leave([.staged])
    }

    /// What a staged family becomes, and what is to be noted of it.
    public struct StagedChange: Sendable {
        /// `nil`: the row goes.
        public var rows: [(key: [UInt8], value: [UInt8]?)]
        public var note: [UInt8]

        public init(rows: [(key: [UInt8], value: [UInt8]?)], note: [UInt8]) {
            self.rows = rows
            self.note = note
        }
    }

    /// Changes a staged family and its note, durably and in one write. False if the log has mapped it meanwhile, or it was
    /// changed: then nothing happens.
    ///
    /// - Parameters:
    ///   - note: as of which it is changed.
    ///   - change: gets a row of the family as it is now.
    public func changeStaged(
        _ name: String, noted note: [UInt8],
        _ change: (_ row: ([UInt8]) throws(EngineError) -> [UInt8]?) throws(EngineError) -> StagedChange
    ) throws(EngineError) -> Bool {
        // The writer maps what is staged by what it has read: between its look and its write nobody may change that.
        try writing.withLock { _ throws(EngineError) in try changeStagedAlone(name, noted: note, change) }
    }

    private func changeStagedAlone(
        _ name: String, noted note: [UInt8],
        _ change: (_ row: ([UInt8]) throws(EngineError) -> [UInt8]?) throws(EngineError) -> StagedChange
    ) throws(EngineError) -> Bool {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        guard let staged = try layout.staged(name, in: snapshot), staged.note == note else { return false }
        let change = try change { (key) throws(EngineError) in
            try staged.family.flatMap { (family) throws(EngineError) in try snapshot.get(family, key: key) }
        }
        var family = staged.family
        if family == nil, !change.rows.isEmpty { family = try families.take() }
        var batch = WriteBatch()
        if let family {
            for row in change.rows {
                if let value = row.value {
                    batch.put(family, key: row.key, value: value)
                } else {
                    batch.delete(family, key: row.key)
                }
            }
        }
        layout.putStaged(name, StagedFamily(family: family, note: change.note), in: &batch)
        // None of it may lag. What does, of other families, isn't written for its sake: the shard may be frozen.
        do throws(EngineError) { try engine.write(batch, durability: .logged) } catch {
            // Nothing has mapped it.
            if staged.family == nil, let family { chores.post(.drop([family])) }
            throw error
        }
        return true
    }

    /// What waits may be tried again: it is staged already.
    public func tryStagedAgain() { leave([.staged]) }

    /// Forgets what is staged under names that no entry can map any more.
    ///
    /// - Parameter note: they go only if this is noted of them.
    public func discardStaged(_ names: [String], noted note: [UInt8]? = nil) throws(EngineError) {
        // As in `changeStaged`: what the writer maps meanwhile must not go.
        let dropped = try writing.withLock { _ throws(EngineError) in try discardStagedAlone(names, noted: note) }
        if !dropped.isEmpty { chores.post(.drop(dropped)) }
    }

    private func discardStagedAlone(_ names: [String], noted note: [UInt8]?) throws(EngineError) -> [FamilyID] {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        var batch = WriteBatch()
        var dropped: [FamilyID] = []
        for name in names {
            guard let staged = try layout.staged(name, in: snapshot), note == nil || staged.note == note else {
                continue
            }
            layout.deleteStaged(name, in: &batch)
            if let family = staged.family { dropped.append(family) }
        }
        if !batch.isEmpty { try engine.write(batch, durability: .synced) }
        return dropped
    }

    /// Families that were loaded and are not needed after all.
    public func discard(_ families: [FamilyID]) { chores.post(.drop(families)) }

    /// For files on their way to and from this replica.
    public var staging: StagingArea { configuration.staging }

    /// Forms in which this replica takes families.
    public var formats: [String] { engine.capabilities.formats }
}
