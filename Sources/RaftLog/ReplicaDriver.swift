internal import Bytes
public import Engines

/// One replica of one group: the core, and the order in which its disk, its network and its clients hear of
/// things. Pure like the core; production and the simulator run this very code.
///
/// Inputs change the core; `effects()` then hands out, in one go, everything that has become due:
///  - messages that may leave at once (appends go out while the own disk still writes them);
///  - at most one `WriteRequest`, with everything that has queued since the last, so one batch and one fsync
///    serve many entries;
///  - messages that had to wait for a write leave with the effects after its completion.
///
/// Completions of write requests must come back in the order of their serials.
public struct ReplicaDriver: Sendable {
    /// The knobs beyond the core's.
    public struct Configuration: Sendable {
        public var core = RaftCore.Configuration()
        /// Applied entries kept for followers that are behind.
        public var retainedEntries: LogIndex = 10_000
        /// Bytes of applied entries kept, whatever their number. A group of one member keeps an eighth.
        public var retainedBytes = 64 << 20
        /// Bytes of log kept beyond that for a follower that is receiving a snapshot or catching up from one.
        public var snapshotRetainedBytes = 1 << 30
        /// Committed entries in one write request, in bytes (one entry always fits).
        public var applyBytesMax = 1 << 20
        /// New entries of the log in one write request, in bytes (one entry always fits).
        public var logBytesMax = 1 << 20
        /// Set it for commands that need bounds on true time. The leader then measures its peers' clocks every second.
        package var timing: ProposalTiming?
        /// The replica starts as after `keepUnarchivedLog(true)`.
        package var keepsUnarchivedLog: Bool = false

        public init() {}
    }

    /// What is to be done now.
    public struct Effects: Sendable {
        public var messages: [Message] = []
        public var write: WriteRequest?
        /// Reads whose answer may be read from the state as it is now.
        public var readyReads: [UInt64] = []
        public var failedReads: [UInt64] = []
        /// Proposals that this replica can't see through: executed or not, it doesn't know.
        public var unknownProposals: [UInt64] = []
        /// Read these from the log and call `provideEntries`.
        public var neededEntries: [(peer: ReplicaID, from: LogIndex, through: LogIndex)] = []
        /// Make a snapshot for these and call `snapshotStarted`, then `snapshotEnded`.
        public var neededSnapshots: [Member] = []
        /// Families of snapshots that came too late.
        public var discardedFamilies: [FamilyID] = []
        /// A `confirmResults` has failed because the other voters got different results.
        package var isOutvoted: Bool = false

        public var isEmpty: Bool {
            messages.isEmpty && write == nil && readyReads.isEmpty && failedReads.isEmpty && unknownProposals.isEmpty
                && neededEntries.isEmpty && neededSnapshots.isEmpty && discardedFamilies.isEmpty
        }
    }

    private struct PendingWrite: Sendable {
        var serial: UInt64
        var hardState: HardState?
        var lastEntry: LogIndex?
        var appliedBytes = 0
        var installed: LogIndex?
        var needsSync: Bool
        var issuedAt: Milliseconds
        var held: [Message] = []
    }

    public let id: ReplicaID
    public let incarnation: Incarnation
    package var configuration: Configuration
    public private(set) var core: RaftCore
    private var clock: GroupClock
    /// What the wall clock showed last.
    private var wall: Milliseconds = 0
    /// The size of a forward jump of this machine's wall clock, in milliseconds. It is reported for 10 s.
    public var clockAhead: Int64 { clock.steady.ahead }
    private var serial: UInt64 = 0
    private var pending: [PendingWrite] = []
    /// The number of write requests that have not completed.
    public var pendingWrites: Int { pending.count }
    /// A completed write counts only up to where a later one cut the log: the late completion of an entry that
    /// was replaced must not vouch for its successor (etcd's append ABA race).
    private var cuts: [(serial: UInt64, index: LogIndex)] = []
    private var lastIssuedEntry: LogIndex
    private var nextToApply: LogIndex
    /// There was a tick since all that was committed was handed out to be applied.
    private var owesApplying = true
    private var proposals: [LogIndex: (term: Term, token: UInt64)] = [:]
    /// What a reader of the engine sees: after a snapshot was accepted this lags behind the core's `applied`
    /// until the snapshot is flipped in.
    private var visible: LogIndex
    private var waitingReads: [(index: LogIndex, token: UInt64)] = []
    var followerReads: FollowerReads
    private var resultChecks: ResultChecks
    /// Empty, for the next `readyReads`.
    private var roomForReads: [UInt64] = []
    private var install: SnapshotInstall?
    /// Promises of entries of which a part is in no write request yet, and how often the log had been cut then.
    private var heldBack: [Message] = []
    private var heldBackCuts: UInt64 = 0
    private var disk: DiskWatch
    private var discardedFamilies: [FamilyID] = []
    /// Where each follower's snapshot is, and the bytes applied when it was made.
    private var sendingSnapshots: [ReplicaID: (index: LogIndex, bytes: Int)] = [:]
    /// Bytes applied so far, at some indexes: how far back `retainedBytes` reaches.
    private var sizeMarks: [(index: LogIndex, bytes: Int)] = []
    private var appliedBytesTotal = 0
    /// The last mark that lies further back than `retainedBytes`.
    private var sizeFloor: LogIndex = 0
    /// `appliedBytesTotal` at the last compaction.
    private var compactedBytes = 0
    private var logBytesLimit: Int = .max
    private var unarchived: UnarchivedLog?
    private var logHeldUntil: Milliseconds = 0
    /// `appliedBytesTotal` when the hold started.
    private var logHeldFromBytes: Int = 0
    public private(set) var snapshotsInstalled: UInt64 = 0
    /// The next committed entry needs this, and it isn't staged here. Stage it and call `staged`, or bring a snapshot
    /// that goes beyond the entry (`install`).
    public private(set) var waitsFor: String?

    public init(
        id: ReplicaID, incarnation: Incarnation, configuration: Configuration, state: RestoredState, seed: UInt64,
        now: Milliseconds
    ) {
        self.id = id
        self.incarnation = incarnation
        self.configuration = configuration
        core = RaftCore(
            id: id, configuration: configuration.core, hardState: state.hardState, base: state.base,
            stored: state.stored, unapplied: state.unapplied, applied: state.applied.index,
            membership: state.membership, seed: seed, now: now, incarnation: incarnation)
        clock = GroupClock(process: seed, electionTimeout: configuration.core.electionTimeout)
        followerReads = FollowerReads(seed: seed)
        resultChecks = ResultChecks(applied: state.applied.index, seed: seed)
        disk = DiskWatch(electionTimeout: configuration.core.electionTimeout)
        nextToApply = state.applied.index + 1
        visible = state.applied.index
        lastIssuedEntry = core.lastPosition.index
        unarchived = configuration.keepsUnarchivedLog ? state.unarchived : nil
        clock.saw(state.logTime, term: 0, now: now)
        for entry in state.unapplied { clock.saw(entry.stamp, term: entry.term, now: now) }
    }

    // MARK: - Inputs

    /// Time passes. Call it at least once per heartbeat interval.
    public mutating func tick(now: Milliseconds) {
        let stood = diskHasStood(now)
        core.isDiskStanding = stood > configuration.core.electionTimeout
        core.tick(now: now)
        owesApplying = true
        releaseArchivedLog(allowance: 0)
        if disk.costsOffice(&core, stood: stood, now: now), configuration.core.plant != .noStallStepDown {
            core.stepDown(because: .diskStands)
        }
        if core.isBlocked { core.stepDown(because: .isBlocked) }
        if core.isLeader, let promotion = core.duePromotion() { _ = core.propose(promotion) }
    }

    /// The disk has no room, and is tried again and again. That costs an office only if others get on without it: where all disks
    /// are full nobody could vote, and whoever leads takes the first delete that there is room for.
    public var isDiskFull: Bool {
        get { disk.isFull }
        set { disk.isFull = newValue }
    }

    /// The write that is under way has got on: it is long, and the disk doesn't stand still.
    public mutating func diskMoved(now: Milliseconds) { disk.moved(now: now) }

    /// For how long a write that promises depend on has waited, and the disk has finished nothing.
    private func diskHasStood(_ now: Milliseconds) -> Milliseconds {
        // Reads wait for what was committed to be written, and nothing else may come that would show it.
        disk.standing(since: pending.first { $0.needsSync || !waitingReads.isEmpty }?.issuedAt, now: now)
    }

    /// What the machine's wall clock shows, in Unix milliseconds. Call it at least as often as `tick`.
    public mutating func observe(wall: Milliseconds, now: Milliseconds) {
        self.wall = wall
        clock.observe(wall: wall, now: now)
    }

    /// A message from the network. One that was meant for an earlier life of this replica, or an answer from
    /// an earlier life of the sender, is dropped.
    public mutating func receive(_ message: Message, now: Milliseconds) {
        let isAnyLife = configuration.core.plant == .ignoresLives
        guard message.to == id, message.toIncarnation == incarnation || isAnyLife else { return }
        switch message.body {
        case .vote, .appended, .appendRejected, .heartbeatReply:
            if let known = core.membership[message.from], known.incarnation != message.fromIncarnation, !isAnyLife {
                return
            }
            if let check = message.resultCheck {
                return resultChecks.receive(check, from: message.from, core, now: now)
            }
            if message.clock > 0 { clock.record(message, now: now) }
        case .append(_, let entries, _):
            for entry in entries { clock.saw(entry.stamp, term: entry.term, now: now) }
        // A candidate may be newer than the membership that is applied here, also as a life of a known member: its log says
        // whether it is, and it may be the only one who can lead.
        case .heartbeat, .timeoutNow, .requestVote: break
        }
        switch message.readIndex {
        case .request(let id)?:
            // It is no sign that heartbeats reach the follower, so it must not count as their reply.
            return core.receiveReadIndexRequest(id, from: message.from)
        case .response(let id, let index, let time)?:
            followerReads.confirm(id, at: LogPosition(index: index, term: message.term), time: time, now: now)
        case nil: break
        }
        core.receive(message, now: now)
    }

    /// The connection with another replica has broken. It needn't mean anything: the other may live, and be heard over a new one.
    public mutating func lostTouch(with peer: ReplicaID, now: Milliseconds) { core.lostTouch(with: peer, now: now) }

    /// Proposes a command; `token` comes back with the reply, or in `unknownProposals`. The stamp is the group's time.
    ///
    /// - Parameter isUrgent: of the group itself: what clients have waiting doesn't keep it out.
    public mutating func propose(
        _ payload: [UInt8], token: UInt64?, isUrgent: Bool = false, now: Milliseconds
    ) -> Result<LogPosition, RaftCore.RefusalError> {
        let isTrusting = configuration.core.plant == .trustsOwnClock
        let time: GroupTime? = time(now: now)
        var payload: [UInt8] = payload
        if core.isLeader, let timing = configuration.timing {
            guard let timed = timing(payload, time) else { return .failure(RaftCore.RefusalError(.busy)) }
            payload = timed
        }
        let result = propose(payload, token: token, isUrgent: isUrgent, stamp: isTrusting ? wall : time?.stamp ?? 0)
        if case .success = result, let time { clock.stamped(time, term: core.term) }
        return result
    }

    /// Returns `nil` unless this replica leads and has recent clock readings of a quorum.
    package mutating func time(now: Milliseconds) -> GroupTime? {
        core.isLeader ? clock.time(core.membership.voters, own: id, now: now) : nil
    }

    /// Whether proposals should wait for clock readings. The wait ends after one round trip, or with the leadership.
    package mutating func awaitsClocks(now: Milliseconds) -> Bool {
        core.isLeader && configuration.timing != nil && time(now: now)?.latest == nil
    }

    /// Proposes a command with a stamp of the caller's.
    package mutating func propose(
        _ payload: [UInt8], token: UInt64?, isUrgent: Bool = false, stamp: Milliseconds
    ) -> Result<LogPosition, RaftCore.RefusalError> {
        let result = core.propose(payload, stamp: stamp, isUrgent: isUrgent)
        if case .success(let position) = result, let token { proposals[position.index] = (position.term, token) }
        return result
    }

    public mutating func propose(_ change: MembershipChange) -> Result<LogPosition, RaftCore.ChangeRefusal> {
        core.propose(change)
    }

    /// Asks for a linearizable read; false if this replica doesn't lead or too many reads wait.
    public mutating func read(token: UInt64, isUrgent: Bool = false) -> Bool {
        core.read(token: token, isUrgent: isUrgent)
    }

    /// Checks that a quorum has the same recorded results, for the entries after `index` that this replica has executed.
    /// The token returns in `readyReads` or `failedReads`. Every voter must be able to decode version-4 messages.
    package mutating func confirmResults(after index: LogIndex, token: UInt64, now: Milliseconds) {
        resultChecks.begin(token: token, after: index, through: nextToApply - 1, core, now: now)
    }

    public mutating func transferLeadership(to target: ReplicaID) -> Bool { core.transferLeadership(to: target) }

    /// Hands leadership to whoever could take over soonest; false if nobody can.
    public mutating func handOver() -> Bool { core.successor.map { core.transferLeadership(to: $0) } ?? false }

    /// The oldest write request is done.
    public mutating func completed(_ completion: WriteCompletion) {
        invariant(
            pending.first?.serial == completion.serial,
            "write \(completion.serial) completed out of order, expected \(String(describing: pending.first?.serial))")
        var write = pending.removeFirst()
        disk.completed(issuedAt: write.issuedAt, wasSynced: write.needsSync, now: core.now)
        if let last = write.lastEntry {
            var cut = cuts.filter { $0.serial > write.serial }.map(\.index).min()
            if configuration.core.plant == .staleCompletionVouches { cut = nil }
            core.saved(through: min(last, (cut ?? .max) - (cut == nil ? 0 : 1)))
        }
        cuts.removeAll { $0.serial <= write.serial }
        if let hardState = write.hardState { core.hardStateSaved(hardState) }
        if write.installed != nil { snapshotsInstalled += 1 }
        if let index = write.installed { resultChecks.forget(through: index) }
        if !completion.results.isEmpty { resultChecks.record(completion.results) }
        visible = max(visible, completion.applied?.index ?? 0, write.installed ?? 0)
        // A snapshot that was accepted meanwhile has lifted it already.
        if let name = completion.waitsFor, let applied = completion.applied?.index, applied >= core.applied,
            write.serial > staleThrough || configuration.core.plant == .goesBackForOldTries
        {
            waitsFor = name
            core.block()
            nextToApply = applied + 1
            // It came in one write with what a member without a vote doesn't acknowledge without it.
            if !core.vouches {
                write.held.removeAll { message in
                    if case .appended = message.body { true } else { false }
                }
            }
        }
        if let applied = completion.applied, applied.index >= core.applied {
            core.didApply(through: applied.index, bytes: write.appliedBytes, membership: completion.membership)
            appliedBytesTotal += write.appliedBytes
            unarchived?.add(through: applied.index, bytes: write.appliedBytes)
            if appliedBytesTotal - (sizeMarks.last?.bytes ?? 0) > 256 << 10 {
                sizeMarks.append((applied.index, appliedBytesTotal))
            }
        }
        releaseArchivedLog(allowance: 2 * write.appliedBytes)
        for message in write.held where isTimely(message) { released.append(message) }
        proceedIfStaged()
    }

    /// Whether what has waited for the disk is still to be said. Who asked for votes and has followed another since knows
    /// of entries by which it might not ask, and of a term that is decided.
    private func isTimely(_ message: Message) -> Bool {
        guard case .requestVote(_, isPreVote: false, _) = message.body else { return true }
        return core.role == .candidate && core.term == message.term
    }

    private var released: [Message] = []
    /// The last write that had been issued when `staged` was called: it and those before may not have seen what was
    /// staged, and whatever comes after does.
    private var stagedAfter: UInt64?
    /// Writes up to this one were issued before what waited was tried again: that they waited, too, says nothing of the new
    /// try. To go back for them once more would apply everything behind it a second time.
    private var staleThrough: UInt64 = 0

    /// Entries from the log for a follower that is behind; empty if they are gone.
    public mutating func provideEntries(_ entries: [Entry], to peer: ReplicaID) {
        core.provideEntries(entries, to: peer)
    }

    /// The entries can't be read: the follower gets a snapshot instead.
    public mutating func entriesUnreadable(for peer: ReplicaID) { core.entriesUnreadable(for: peer) }

    /// A snapshot at `index` is on its way; the log after it is kept meanwhile.
    public mutating func snapshotStarted(to peer: ReplicaID, index: LogIndex) {
        sendingSnapshots[peer] = (index, appliedBytesTotal)
    }

    /// Suspends compaction for a time, until the log has grown by `snapshotRetainedBytes` or the limit of `limitLog`.
    /// Repeat the call to extend the time.
    package mutating func holdLog(for duration: Milliseconds, now: Milliseconds) {
        if now >= logHeldUntil { logHeldFromBytes = appliedBytesTotal }
        logHeldUntil = now + duration
    }

    /// Retains less than `retainedBytes` to save disk space. A leader still keeps the entries that a member lacks.
    package mutating func limitLog(toBytes bytes: Int) { logBytesLimit = bytes }

    /// Keeps the entries after those of `didArchiveLog`, within the same limits as `holdLog`.
    package mutating func keepUnarchivedLog(_ keeps: Bool) {
        if keeps, unarchived == nil { unarchived = UnarchivedLog() }
        unarchived?.archived = keeps ? 0 : .max
    }

    package mutating func didArchiveLog(through index: LogIndex) {
        if unarchived?.archived != .max, index > 0 { unarchived?.archived = index }
    }

    private var heldBytesMax: Int { min(configuration.snapshotRetainedBytes, logBytesLimit) }

    private mutating func releaseArchivedLog(allowance: Int) {
        guard unarchived != nil else { return }
        let bytesMax = heldBytesMax
        unarchived?.release(bytesMax: bytesMax, allowance: allowance)
        if unarchived?.hasEnded == true { unarchived = nil }
    }

    /// The snapshot at `index` was accepted, or, without an index, failed.
    public mutating func snapshotEnded(to peer: ReplicaID, index: LogIndex?) {
        // An accepted snapshot keeps the log after it until the follower has caught up: see `nextCompaction`.
        if index == nil { sendingSnapshots[peer] = nil }
        core.snapshotEnded(peer, index: index)
    }

    /// A snapshot was received and its families are loaded and durable.
    public mutating func install(_ snapshot: SnapshotInstall, now: Milliseconds) {
        // A snapshot that was meant for an earlier life of this replica would make a voter of a wiped disk.
        let position = snapshot.header.applied.position
        let membership = snapshot.header.membership
        guard membership[id]?.incarnation == incarnation, !core.contradictsLeader else {
            discardedFamilies += snapshot.families
            return
        }
        core.heardOfSnapshot(made: snapshot.header.term)
        guard core.role != .leader, install == nil else {
            discardedFamilies += snapshot.families
            return
        }
        var accepted = snapshot
        if core.isBlocked, core.advance(to: position, membership: membership) {
            accepted.keepsLog = true
            // The disk may hold entries that were replaced and whose successors are within the snapshot.
            accepted.logEnd = lastIssuedEntry > core.lastPosition.index ? core.lastPosition.index : nil
        } else if core.restore(position, membership: membership) {
            accepted.keepsLog = false
            lastIssuedEntry = core.applied
        } else {
            discardedFamilies += snapshot.families
            return
        }
        proceed()
        clock.saw(accepted.header.applied.logTime, term: position.term, now: now)
        install = accepted
        nextToApply = core.applied + 1
        lastIssuedEntry = max(lastIssuedEntry, core.applied)
        sizeMarks = []
    }

    /// Something was staged: the entry that waits, or that a write on its way finds waiting, may be tried again.
    public mutating func staged() {
        stagedAfter = serial
        proceedIfStaged()
    }

    private mutating func proceedIfStaged() {
        guard let last = stagedAfter, pending.first.map({ $0.serial > last }) ?? true else { return }
        stagedAfter = nil
        if core.isBlocked { proceed() }
    }

    private mutating func proceed() {
        staleThrough = serial
        waitsFor = nil
        core.isBlocked = false
    }

    // MARK: - Effects

    public mutating func effects(now: Milliseconds) -> Effects {
        core.flush()
        if core.isLeader, configuration.timing != nil {
            if clock.needsProbe(term: core.term, now: now) { core.startClockRound() }
            clock.noteRound(core.readRound, term: core.term, now: now)
        }
        var effects = Effects()
        swap(&effects.readyReads, &roomForReads)
        if followerReads.count > 0 { followerReads.advance(&core, visible: visible, now: now, &effects) }
        if !resultChecks.isIdle { resultChecks.advance(&core, visible: visible, now: now, &effects) }
        var output = core.takeOutput()
        swap(&effects.messages, &output.messages)
        if output.leadershipLost {
            effects.unknownProposals += proposals.values.map(\.token).sorted()
            proposals = [:]
        }
        effects.neededEntries = output.neededEntries
        effects.neededSnapshots = output.neededSnapshots.compactMap { core.membership[$0] }
        effects.discardedFamilies = discardedFamilies
        discardedFamilies = []

        // What was to be written then, and has been taken back, is promised no more. (The leader asks again.)
        if heldBackCuts == core.truncations { output.held.insert(contentsOf: heldBack, at: 0) }
        heldBack = []
        if let write = nextWrite(held: &output.held, now: now, &effects) { effects.write = write }
        if core.hasUnsaved, configuration.core.plant != .promisesUnwritten {
            // They promise entries of which a part comes with a later request.
            heldBack = output.held
            heldBackCuts = core.truncations
            output.held = []
        }
        // Nothing to write and nothing being written: the promise is already kept.
        if !output.held.isEmpty {
            if let last = pending.lastIndex(where: { $0.needsSync }) {
                pending[last].held += output.held
            } else {
                released += output.held
            }
        }
        effects.messages += released
        released.recycle()

        effects.failedReads += output.failedReads
        collectReads(output, &effects)
        stamp(&effects.messages, now: now)
        output.confirmedReads.recycle()
        if core.output.confirmedReads.isEmpty { swap(&core.output.confirmedReads, &output.confirmedReads) }
        return effects
    }

    /// Takes effects back that were carried out, and fills their arrays again. Nobody has to call it.
    public mutating func recycle(_ effects: consuming Effects) {
        effects.messages.recycle()
        if core.output.messages.isEmpty { swap(&core.output.messages, &effects.messages) }
        effects.readyReads.recycle()
        swap(&roomForReads, &effects.readyReads)
    }

    private mutating func nextWrite(
        held: inout [Message], now: Milliseconds, _ effects: inout Effects
    ) -> WriteRequest? {
        let unsaved = core.takeUnsaved(bytesMax: configuration.logBytesMax)
        var request = WriteRequest(serial: serial + 1)
        request.hardState = unsaved.hardState
        request.entries = unsaved.entries
        request.install = install
        var write = PendingWrite(serial: request.serial, needsSync: false, issuedAt: now)
        if let install {
            if !install.keepsLog { cuts.append((request.serial, core.applied + 1)) }
            write.installed = core.applied
            self.install = nil
            // The leader learns that it may go on with the log. Its term is not below the snapshot's, so it has
            // everything that was committed when the snapshot was made.
            if let leader = core.leader, leader != id {
                held.append(core.envelope(.appended(match: core.applied), to: leader))
            }
        }
        if let first = unsaved.entries.first, let last = unsaved.entries.last {
            if first.index <= lastIssuedEntry {
                request.truncatesLog = true
                cuts.append((request.serial, first.index))
            }
            lastIssuedEntry = last.index
            write.lastEntry = last.index
        }
        request.commands = nextCommands(&write, &effects)
        request.compactThrough = nextCompaction()
        write.needsSync = request.needsSync
        guard request.needsSync || !request.commands.isEmpty || request.compactThrough != nil else { return nil }
        serial += 1
        write.hardState = request.hardState
        if request.needsSync, !core.hasUnsaved {
            write.held = held
            held = []
        }
        pending.append(write)
        return request
    }

    private mutating func nextCommands(_ write: inout PendingWrite, _ effects: inout Effects) -> [WriteRequest.Command]
    {
        guard hasMoreToApply else { return [] }
        // Not beyond the log that goes into this request: a power cut behind it must not leave an applied position that
        // the log doesn't reach.
        let isUnwrittenToo = configuration.core.plant == .appliesUnwritten
        let through = isUnwrittenToo ? core.commit : min(core.commit, core.lastHandedOut)
        guard nextToApply <= through else { return [] }
        guard
            let entries = core.log.entries(from: nextToApply, through: through, bytesMax: configuration.applyBytesMax)
        else { invariantFailure("entries from \(nextToApply) are committed, not applied, and not in memory") }
        var commands: [WriteRequest.Command] = []
        commands.reserveCapacity(entries.count)
        for entry in entries {
            var token: UInt64?
            if !proposals.isEmpty, let proposal = proposals.removeValue(forKey: entry.index) {
                if proposal.term == entry.term {
                    token = proposal.token
                } else {
                    effects.unknownProposals.append(proposal.token)
                }
            }
            commands.append(WriteRequest.Command(entry: entry, token: token))
            write.appliedBytes += entry.size
        }
        nextToApply += LogIndex(entries.count)
        owesApplying = nextToApply <= core.commit
        return commands
    }

    /// Whether committed entries are waiting for a write request.
    public var hasMoreToApply: Bool { nextToApply <= core.commit && !core.isBlocked && !gathersCommands }

    /// No client waits for what a follower applies, and rows that many entries change are written once for all of them.
    private var gathersCommands: Bool {
        configuration.core.isThrifty && !owesApplying && core.role == .follower && !core.hasCommittedChangeUnapplied
            && core.unappliedBytes < RaftCore.Thrift.heldBytesMax && !followerReads.awaitsApply && resultChecks.isIdle
    }

    /// Nothing is under way: a tick has nothing to do before this time, unless an input comes that changes it.
    package var restsUntil: Milliseconds? {
        guard pending.isEmpty, followerReads.count == 0, resultChecks.isIdle, core.applied == core.lastPosition.index
        else { return nil }
        guard core.isLeader else { return core.role == .follower ? core.electionDeadline : nil }
        let isAllSaid = core.progress.values.allSatisfy { $0.announcedCommit >= core.commit }
        return isAllSaid && core.reads.isEmpty ? core.heartbeatDeadline : nil
    }

    /// More is to be written than went into the last write request: `effects` has more to give.
    public var hasMoreToWrite: Bool { hasMoreToApply || core.hasUnsaved }

    private mutating func nextCompaction() -> LogPosition? {
        if core.now < logHeldUntil, appliedBytesTotal - logHeldFromBytes <= heldBytesMax { return nil }
        let base = core.log.base.index
        var floor = core.applied > configuration.retainedEntries ? core.applied - configuration.retainedEntries : 0
        var freedBytes = 0
        while let mark = sizeMarks.first, !retains(mark) {
            if sizeMarks.count > 1 { freedBytes += sizeMarks[1].bytes - mark.bytes }
            sizeFloor = mark.index
            sizeMarks.removeFirst()
        }
        floor = max(floor, sizeFloor)
        // A follower that is receiving a snapshot, or catching up from one, needs what comes after it, within reason.
        for (peer, snapshot) in sendingSnapshots {
            let match = core.isLeader ? core.match(of: peer) : nil
            if (match ?? .max) >= max(floor, snapshot.index) { sendingSnapshots[peer] = nil }
        }
        for snapshot in sendingSnapshots.values
        where appliedBytesTotal - snapshot.bytes <= configuration.snapshotRetainedBytes
            && configuration.core.plant != .compactsDuringSnapshots
        {
            floor = min(floor, snapshot.index)
        }
        floor = min(floor, core.durable, unarchived?.floor ?? .max)
        // A quarter of slack, so that a compaction removes many at once; not many more, since the log waits for it (decision 0057).
        let isMuch =
            floor - min(base, floor) > min(configuration.retainedEntries / 4, 512)
            || appliedBytesTotal - compactedBytes > min(configuration.retainedBytes / 4, 1 << 20)
            || freedBytes > 1 << 20 || unarchived?.isDraining == true
        guard floor > base, isMuch, let term = core.log.term(at: floor) else { return nil }
        compactedBytes = appliedBytesTotal
        core.compact(through: floor)
        return LogPosition(index: floor, term: term)
    }

    private func retains(_ mark: (index: LogIndex, bytes: Int)) -> Bool {
        let laterBytes = appliedBytesTotal - mark.bytes
        // Startup verifies the whole log, and a sole member has no follower that needs it.
        let bytesMax = configuration.retainedBytes / (core.membership.members.count == 1 ? 8 : 1)
        guard laterBytes <= bytesMax else { return false }
        return laterBytes <= logBytesLimit || core.isLeader && core.progress.values.contains { $0.match < mark.index }
    }

    private mutating func collectReads(_ output: RaftCore.Output, _ effects: inout Effects) {
        for read in output.confirmedReads { waitingReads.append((index: read.index, token: read.token)) }
        guard !waitingReads.isEmpty else { return }
        let reached = configuration.core.plant == .readsBeforeApplying ? .max : visible
        for read in waitingReads where read.index <= reached { effects.readyReads.append(read.token) }
        waitingReads.removeAll { $0.index <= reached }
        // What can't be applied can't be read, and nobody should wait for it. Nor for a disk, if another one leads, or if there is
        // no room on it.
        if core.isBlocked || output.leadershipLost
            || isDiskFull && diskHasStood(core.now) > configuration.core.electionTimeout
        {
            effects.failedReads += waitingReads.map(\.token)
            waitingReads = []
        }
    }

    private mutating func stamp(_ messages: inout [Message], now: Milliseconds) {
        for index in messages.indices {
            if case .response(let id, let commit, _)? = messages[index].readIndex {
                messages[index].readIndex = .response(id: id, index: commit, time: time(now: now))
            }
            messages[index].fromIncarnation = incarnation
            // A clock makes it a version-2 message. Release cada8d8 refuses those, so it never gets entries that it would skip.
            messages[index].clock = clock.ownTime(core.now)
            if let member = core.membership[messages[index].to], messages[index].isFirstWord {
                messages[index].toIncarnation = member.incarnation
            }
        }
    }
}

extension Message {
    /// Not an answer: goes to the incarnation that the membership names, not to the one that asked.
    var isFirstWord: Bool {
        switch body {
        case .requestVote, .append, .heartbeat, .timeoutNow: true
        case .appended, .vote, .appendRejected, .heartbeatReply:
            toIncarnation == Incarnation(high: 0, low: 0)
        }
    }
}

extension RaftCore {
    mutating func takeOutput() -> Output {
        let taken = output
        output = Output()
        return taken
    }
}
