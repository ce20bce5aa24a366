internal import Bytes
internal import Keyspace
internal import RaftLog

/// One attempt at a migration, on the target's leader. Its steps are those of docs/internals/migration.md.
///
///     prepare ─> copy ─> catchUp ─> freeze ─> activate ─> report ─> garbageCollect
///        │                 ^──────────┘          ^          ^
///        ├─ an abort, or all data is staged ─────┘          │
///        └─ an earlier attempt has logged the decision ─────┘
///
/// Invariants:
/// - `activate` is proposed only after a quorum of one membership has staged the frozen shard.
/// - The source deletes its copy only after a quorum has applied `activate`.
struct MigrationTarget: Sendable {
    /// A leader that still leads after this time continues without its own copy.
    private static let leadershipTimeout: Milliseconds = 2_000

    /// It applies only while the log has no decision.
    enum Aim {
        case activate, abort
        /// Aborts, unless this group may have the only copy.
        case timeOut
    }

    enum Action {
        case send([DriverRequest])
        case wait
        /// Without hashes, the migration was rejected.
        case done(ShardHashes?)
        /// The source still serves the shard, and too many copies are running.
        case needsSlot
        case failed(DriverResponse.Failure)
    }

    private enum Step {
        case prepare(Prepare)
        case copy(StagingRound)
        case catchUp(CatchUp)
        case freeze
        case activate(Activate)
        case report(ShardDecision)
        case garbageCollect(GarbageCollect)
    }

    private enum Prepare { case findingSource, readingDecision, loggingOnTarget, loggingOnSource }

    private enum CatchUp {
        case measuring
        case staging(StagingRound)
        /// It has no deadline before the scheduler starts it.
        case transferringLeadership(to: ReplicaID, deadline: Milliseconds?)
    }

    private enum Activate {
        case staging(FrozenShard, StagingRound)
        case committing(ShardHashes)
        case rejecting(MoveNote?)
        case readingDecision
    }

    private enum GarbageCollect {
        case awaitingQuorum(ShardHashes, ActivationRound)
        case queued(ShardHashes, ActivationRound)
        case keepingExport(ShardHashes)
        case deleting(ShardDecision)
        case reporting(ShardDecision)
    }

    let shard: ShardEpoch
    let aim: Aim
    /// Without a slot, it only completes a frozen or an aborted migration.
    let hasSlot: Bool
    private let leader: ReplicaID
    private let shardCount: Int
    private let plant: MovePlant?
    private var source: SourceGroup
    private var step: Step = .prepare(.findingSource)
    private var progress: CopyProgress
    /// The source has no leader, but an earlier attempt has staged the frozen shard.
    private var isWithoutSource: Bool = false
    /// At most once per migration, or two members that lack different shards would alternate.
    private(set) var hasTransferredLeadership: Bool
    private(set) var times: MoveTimes
    /// The source's changes that are not copied yet.
    private(set) var bytesLeft: UInt64 = 0

    init(
        _ shard: ShardEpoch, from source: SourceGroup, leader: ReplicaID, shardCount: Int, aim: Aim, hasSlot: Bool,
        hasTransferredLeadership: Bool, limits: CopyLimits, plant: MovePlant?, now: Milliseconds
    ) {
        (self.shard, self.source, self.leader, self.shardCount) = (shard, source, leader, shardCount)
        (self.aim, self.hasSlot, self.hasTransferredLeadership) = (aim, hasSlot, hasTransferredLeadership)
        (self.plant, progress, times) = (plant, CopyProgress(limits), MoveTimes(began: now))
    }

    // MARK: - Inputs

    func begin() -> Action { .send([.leader(of: from, at: source.addresses)]) }

    mutating func handle(
        _ response: DriverResponse, to request: DriverRequest, _ membership: Membership, now: Milliseconds
    )
        -> Action
    {
        defer { recordTime(now) }
        switch request {
        case .handOver, .transferLeadership: return .wait
        case .stage(let order, let member):
            // A slow member may respond for an earlier round.
            guard order.goal == goal || plant == .countsEarlierRounds, record(response, of: member, now) else {
                return .wait
            }
            return wake(membership, now: now)
        default: break
        }
        switch (step, response) {
        case (.prepare(.findingSource), .leader(let address)):
            source.leader = address
            return enter(.prepare(.readingDecision), .decision(shard))
        case (.prepare(.readingDecision), .decision(let decision?)),
            (.activate(.readingDecision), .decision(let decision?)):
            return report(decision)
        // An abort is overruled only if the source was declared lost.
        case (.prepare(.readingDecision), .frozen(let frozen, _))
        where source.leader == nil && (aim != .abort || from == .none):
            isWithoutSource = true
            return activate(frozen, membership, now)
        case (.prepare(.readingDecision), .decision), (.prepare(.readingDecision), .frozen): return prepare()
        case (.prepare(.loggingOnTarget), .done): return prepareSource()
        case (.prepare(.loggingOnSource), .prepared(let prepared, let address)),
            (.catchUp(.measuring), .prepared(let prepared, let address)):
            source.leader = address ?? source.leader
            return copyOrCatchUp(prepared, membership, now)
        // A new leader of the source needs the shard's hashes first.
        case (.freeze, .failed(let failure)) where failure.isBusy && progress.mayPrepareAgain:
            times.forget(.freezing)
            progress = progress.preparedAgain
            return prepareSource()
        case (.freeze, .frozen(let frozen, let address)):
            source.leader = address ?? source.leader
            return activate(frozen, membership, now)
        case (.activate(.committing(let hashes)), .done):
            return enter(.report(.activated(hashes)), .handOver(shard, at: source), .report(shard, .activated))
        case (.activate(.rejecting), .done): return enter(.activate(.readingDecision), .decision(shard))
        case (.activate(.readingDecision), .decision), (.activate(.readingDecision), .frozen):
            return .failed(.init("the decision is not visible yet"))
        case (.report(.activated(let hashes)), .done):
            return awaitQuorum(hashes, ActivationRound(now: now), membership, now)
        case (.report(.rejected), .done): return garbageCollect(.rejected)
        // After a failure, the unreachable members will need a snapshot.
        case (.garbageCollect(.keepingExport(let hashes)), _): return garbageCollect(.activated(hashes))
        case (.garbageCollect(.deleting(let decision)), .done):
            return enter(.garbageCollect(.reporting(decision)), .report(shard, .collected))
        case (.garbageCollect(.reporting(.activated(let hashes))), .done): return .done(hashes)
        case (.garbageCollect(.reporting(.rejected)), .done): return .done(nil)
        default: return .failed(response.failure)
        }
    }

    mutating func wake(_ membership: Membership, now: Milliseconds) -> Action {
        defer { recordTime(now) }
        return switch step {
        case .copy(let round), .catchUp(.staging(let round)): finishRound(round, now)
        case .catchUp(.transferringLeadership(_, let deadline?)) where now >= deadline: prepareSource()
        case .activate(.staging(let frozen, let round)): decide(frozen, round, now)
        case .garbageCollect(.awaitingQuorum(let hashes, let round)): awaitQuorum(hashes, round, membership, now)
        default: .wait
        }
    }

    func wakeAt(_ membership: Membership) -> Milliseconds? {
        switch step {
        case .copy(let round), .catchUp(.staging(let round)), .activate(.staging(_, let round)): round.wakeAt
        case .catchUp(.transferringLeadership(_, let deadline)): deadline
        case .garbageCollect(.awaitingQuorum(_, let round)): round.wakeAt(in: membership)
        default: nil
        }
    }

    private mutating func enter(_ next: Step, _ requests: DriverRequest...) -> Action {
        step = next
        return requests.isEmpty ? .wait : .send(requests)
    }

    // MARK: - 1. Prepare

    private mutating func prepare() -> Action {
        switch aim {
        case .activate: enter(.prepare(.loggingOnTarget), .command(.expect(shard)))
        case .abort: reject()
        case .timeOut: reject(.comesNoFurther(shard, from: from))
        }
    }

    /// Repeated after each round, to measure the remaining changes and to throttle the writers.
    private mutating func prepareSource() -> Action {
        enter(
            progress.rounds == 0 ? .prepare(.loggingOnSource) : .catchUp(.measuring),
            .prepare(shard, at: source, progress.pace))
    }

    // MARK: - 2. Copy, and 3. Catch up

    private mutating func copyOrCatchUp(_ prepared: PreparedShard, _ membership: Membership, _ now: Milliseconds)
        -> Action
    {
        bytesLeft = progress.rounds > 0 ? progress.left(for: prepared) : 0
        if prepared.isFrozen || progress.isEnough(for: prepared) || plant == .freezesFirst { return freeze() }
        guard hasSlot else { return .needsSlot }
        progress.begin(prepared)
        store(
            StagingRound(
                membership, ledBy: hasTransferredLeadership ? nil : leader, now: now,
                patience: progress.rounds == 1 ? .long : .short, plant: plant))
        return stage(on: membership.members)
    }

    private mutating func store(_ round: StagingRound) {
        step = progress.rounds == 1 ? .copy(round) : .catchUp(.staging(round))
    }

    private mutating func finishRound(_ round: StagingRound, _ now: Milliseconds) -> Action {
        var round = round
        let retries = round.next(now: now)
        store(round)
        switch round.verdict(now: now) {
        case .open: return stage(on: retries)
        // Another attempt would load the same damaged rows.
        case .tooFew: return round.isRuledOutByDamage ? reject(.copyDiffers(shard, from: from)) : lackOfQuorum(round)
        case .enough:
            guard let successor = round.successor else { return prepareSource() }
            return enter(.catchUp(.transferringLeadership(to: successor, deadline: nil)))
        }
    }

    /// A quorum has the copy, and this leader does not.
    var waitsToTransferLeadership: Bool {
        if case .catchUp(.transferringLeadership(_, nil)) = step { true } else { false }
    }

    mutating func transferLeadership(now: Milliseconds) -> Action {
        guard case .catchUp(.transferringLeadership(let successor, nil)) = step else { return .wait }
        hasTransferredLeadership = true
        return enter(
            .catchUp(.transferringLeadership(to: successor, deadline: now + Self.leadershipTimeout)),
            .transferLeadership(to: successor))
    }

    // MARK: - 4. Freeze

    private mutating func freeze() -> Action {
        enter(.freeze, .freeze(shard, after: progress.rounds > 0 ? progress.through : nil, at: source))
    }

    // MARK: - 5. Activate

    private mutating func activate(_ frozen: FrozenShard, _ membership: Membership, _ now: Milliseconds) -> Action {
        step = .activate(
            .staging(frozen, StagingRound(membership, ledBy: leader, now: now, patience: .frozen, plant: plant)))
        return stage(on: membership.members, with: frozen.last)
    }

    private mutating func decide(_ frozen: FrozenShard, _ round: StagingRound, _ now: Milliseconds) -> Action {
        var round = round
        let retries = round.next(now: now)
        step = .activate(.staging(frozen, round))
        switch round.verdict(now: now) {
        case .open: return stage(on: retries)
        // Without the source, the staged copies may be the last ones.
        case .tooFew: return isWithoutSource && aim != .abort ? lackOfQuorum(round) : reject()
        case .enough:
            if plant == .collectsBeforeActivation { return garbageCollect(.activated(frozen.hashes)) }
            invariant(
                plant != nil || round.staged.count { $0.standing == .voter } >= round.membership.quorum,
                "\(shard) is to be activated, and only \(round.staged.map(\.id)) of \(round.membership.voters) have it")
            let activation = Activation(
                hashes: frozen.hashes, logTime: frozen.logTime, shardCount: shardCount,
                stagedBy: round.staged.map(\.incarnation), version: frozen.version)
            return enter(.activate(.committing(frozen.hashes)), .command(.activate(shard, activation)))
        }
    }

    private mutating func reject(_ reason: MoveNote? = nil) -> Action {
        enter(.activate(.rejecting(reason)), .command(.reject(shard)))
    }

    // MARK: - 6. Report

    private mutating func report(_ decision: ShardDecision) -> Action {
        enter(.report(decision), .report(shard, decision == .rejected ? .rejected : .activated))
    }

    // MARK: - 7. Garbage-collect

    private mutating func awaitQuorum(
        _ hashes: ShardHashes, _ round: ActivationRound, _ membership: Membership, _ now: Milliseconds
    ) -> Action {
        var round = round
        switch round.verdict(in: membership, now: now) {
        case .enough: return enter(.garbageCollect(.queued(hashes, round)))
        case .tooFew: return .failed(.init("too few members have applied the activation of shard \(shard.shard)"))
        case .open:
            let members = round.next(in: membership, now: now)
            step = .garbageCollect(.awaitingQuorum(hashes, round))
            return stage(on: members)
        }
    }

    var waitsToCollect: Bool { if case .garbageCollect(.queued) = step { true } else { false } }

    mutating func beginCollecting(_ membership: Membership) -> Action {
        guard case .garbageCollect(.queued(let hashes, let round)) = step else { return .wait }
        let lacking = round.lacking(in: membership)
        guard lacking > 0 else { return garbageCollect(.activated(hashes)) }
        return enter(.garbageCollect(.keepingExport(hashes)), .keep(order(.all(hashes)), for: lacking))
    }

    /// After a rejection, the source serves the shard again instead.
    private mutating func garbageCollect(_ decision: ShardDecision) -> Action {
        invariant(
            decision == .rejected || plant != nil || isIdle || isCollecting,
            "\(shard) is to be collected while it is \(status), before a quorum has applied its activation")
        return enter(.garbageCollect(.deleting(decision)), .collect(shard, decision, at: source))
    }

    // MARK: - Members

    /// The state that the members must reach in this step.
    private var goal: StageOrder.Goal? {
        switch step {
        case .copy, .catchUp(.staging): .through(progress.through)
        case .activate(.staging(let frozen, _)): .all(frozen.hashes)
        case .garbageCollect(.awaitingQuorum(let hashes, _)): .all(hashes)
        default: nil
        }
    }

    private func stage(on members: [Member], with last: LastChanges? = nil) -> Action {
        guard var order = goal.map(order), !members.isEmpty else { return .wait }
        order.last = last
        if case .activate(.staging(let frozen, _)) = step {
            order.freeze = FreezePoint(logTime: frozen.logTime, version: frozen.version)
        }
        return .send(members.map { .stage(order, at: $0) })
    }

    private func order(_ goal: StageOrder.Goal) -> StageOrder {
        StageOrder(shard: shard, goal: goal, source: source.party, addresses: source.inOrder)
    }

    /// Returns false if no round is running.
    private mutating func record(_ response: DriverResponse, of member: Member, _ now: Milliseconds) -> Bool {
        var outcome: StagingRound.Outcome =
            response.failure.isDamage ? .hasDamaged : response.failure.isBusy ? .isFetching : .failed
        if case .staged = response { outcome = .hasIt }
        switch step {
        case .copy(var round), .catchUp(.staging(var round)):
            round.handle(member, outcome, now: now)
            store(round)
        case .activate(.staging(let frozen, var round)):
            round.handle(member, outcome, now: now)
            step = .activate(.staging(frozen, round))
        case .garbageCollect(.awaitingQuorum(let hashes, var round)):
            round.handle(member, outcome, isActivated: response == .staged(isActivated: true), now: now)
            step = .garbageCollect(.awaitingQuorum(hashes, round))
        default: return false
        }
        return true
    }

    private func lackOfQuorum(_ round: StagingRound) -> Action {
        .failed(
            .init("\(round.staged.count) of \(round.membership.members.count) members have staged shard \(shard.shard)")
        )
    }

    // MARK: - Status

    var from: GroupID { source.party.gid }

    var status: NodeStatus.Arrival.Step {
        switch step {
        case .prepare: aim == .activate ? .copying : .ending
        case .copy, .catchUp: progress.rounds > 1 ? .following : .copying
        case .freeze, .activate(.staging), .activate(.committing): .deciding
        case .activate, .report(.rejected), .garbageCollect(.deleting(.rejected)),
            .garbageCollect(.reporting(.rejected)):
            .ending
        case .report, .garbageCollect: .collecting
        }
    }

    /// The log message for the start of this step.
    var note: MoveNote? {
        switch step {
        case .prepare(.loggingOnSource) where hasSlot: .bringing(shard, from: from)
        case .catchUp(.transferringLeadership(let successor, _)): .transfersLeadership(shard, to: successor)
        case .freeze: .freezing(shard, from: from, bytesLeft: bytesLeft)
        case .activate(.staging) where isWithoutSource: .isAllHere(shard)
        case .activate(.rejecting(let reason)): reason
        default: nil
        }
    }

    /// The activation may succeed without the source.
    var knowsFrozenHashes: Bool {
        switch step {
        case .activate(.staging), .activate(.committing): true
        default: false
        }
    }

    /// A quorum has applied the activation, and the source has no work, so the attempt takes no slot.
    var isIdle: Bool {
        if case .garbageCollect(.awaitingQuorum(_, let round)) = step { round.hasQuorum } else { waitsToCollect }
    }

    /// The source reads its whole copy.
    var isCollecting: Bool {
        switch step {
        case .garbageCollect(.keepingExport), .garbageCollect(.deleting(.activated)): true
        default: false
        }
    }

    private mutating func recordTime(_ now: Milliseconds) {
        switch step {
        case .catchUp(.measuring) where progress.rounds == 1: times.note(.copied, now: now)
        case .freeze: times.note(.freezing, now: now)
        case .activate(.staging): times.note(.frozen, now: now)
        case .activate(.committing): times.note(.staged, now: now)
        case .report(.activated): times.note(.activated, now: now)
        case .garbageCollect(.awaitingQuorum): times.note(.told, now: now)
        case .garbageCollect(.queued): times.note(.applied, now: now)
        case .garbageCollect(.reporting(.activated)): times.note(.collected, now: now)
        default: break
        }
    }
}
