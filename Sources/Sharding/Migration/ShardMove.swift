internal import Bytes
internal import Keyspace
internal import RaftLog

/// One try to bring one shard home, in the leader of the group that it moves to: from the top to the report that the
/// source's copy has gone. What an earlier try or leader has done answers so at once.
///
///     findingSource ─> lookingUp ─┬─> expecting ─> preparing <─> copying,  then freezing ─> staging ─┬─> activating ─┐
///                                 │                                                    └─> rejecting ──> lookingUp
///                                 ├─> staging                                         if all of it is here, and the source away
///                                 ├─> reportingActivation ─> awaitingActivation ─> queued ─> (keeping) ─> collecting ─> reportingEnd
///                                 ├─> rejecting ──> lookingUp                         if the move is to end
///                                 └─> reportingRejection ──────────────────────────> collecting
///
/// The source serves while its shard is copied. The first round brings a copy to every member, each later one what has
/// changed meanwhile; once little is left the shard is frozen for that. Where writers are faster than the copy they are
/// slowed, further from round to round, so that it ends. If what is left can't be had after the freeze, the move is rejected
/// and the source serves on. A leader that can't keep up with a quorum passes its office to one of them before the freeze.
///
/// The decision is the log's. The source's copy is collected only after it: once a quorum has mapped the shard, since
/// until then that copy is what a member that lacks it falls back on. For those that are away the leader keeps its files.
struct ShardMove: Sendable {
    /// If it still leads after that, it goes on without a copy of its own.
    private static let successorWait: Milliseconds = 2_000

    let shard: ShardEpoch
    /// Who leads the target.
    private let own: ReplicaID
    private let shardCount: Int
    private var source: SourceGroup
    private var phase = Phase.findingSource
    private let limits: CopyLimits
    private let plant: MovePlant?
    let aim: Aim
    /// Without one it copies nothing that is served.
    let hasPlace: Bool
    /// It decides by what an earlier try has staged, and has heard nothing from the source.
    private var isWithoutSource = false
    /// Once in a move: two members that each lack another shard must not hand it to and fro.
    private(set) var hasOfferedOffice: Bool
    private(set) var times: MoveTimes

    /// What it is to bring about, unless the shard has arrived already.
    enum Aim {
        case arrive
        /// The map says that it is to end.
        case abort
        /// It has come no further for too long: it ends, unless what is here may be all that is left of the shard.
        case giveUp
    }

    private enum Phase {
        case findingSource
        case lookingUp(afterActivation: Bool)
        case expecting
        case preparing(CopyProgress)
        case copying(CopyProgress, StagingRound)
        /// `until` is `nil` before it has begun.
        case passingOffice(CopyProgress, to: ReplicaID, until: Milliseconds?)
        case freezing(CopyProgress)
        case rejecting(MoveNote?)
        case staging(FrozenShard, StagingRound)
        case activating(ShardHashes)
        case reportingActivation(ShardHashes)
        case awaitingActivation(ShardHashes, ActivationRound)
        case queued(ShardHashes, ActivationRound)
        case keeping(ShardHashes)
        case reportingRejection
        case collecting(ShardDecision)
        case reportingEnd(ShardDecision)
    }

    /// What to do next.
    enum Step {
        case ask([MoveQuestion])
        case wait
        /// It is over. With what arrived; `nil`: the move was rejected.
        case done(ShardHashes?)
        /// The source serves the shard, and this try has no place to copy it.
        case yields
        case failed(MoveAnswer.Failure)

        static func obstacle(_ text: String) -> Step { .failed(MoveAnswer.Failure(text)) }
    }

    /// The first question is who leads the source.
    init(
        _ shard: ShardEpoch, from source: SourceGroup, to own: ReplicaID, shardCount: Int, aim: Aim = .arrive,
        hasPlace: Bool = true, hasOfferedOffice: Bool = false, limits: CopyLimits = CopyLimits(),
        plant: MovePlant? = nil, now: Milliseconds
    ) {
        times = MoveTimes(began: now)
        self.limits = limits
        self.plant = plant
        self.aim = aim
        self.hasPlace = hasPlace
        self.hasOfferedOffice = hasOfferedOffice
        self.shard = shard
        self.own = own
        self.source = source
        self.shardCount = shardCount
    }

    var first: MoveQuestion { .leader(of: source.party.gid, at: source.addresses) }
    var from: GroupID { source.party.gid }
    /// What people are told as the phase begins.
    var note: MoveNote? {
        switch phase {
        case .preparing(let copy) where copy.rounds == 0 && hasPlace: .bringing(shard, from: from)
        case .staging where isWithoutSource: .isAllHere(shard)
        case .passingOffice(_, let successor, _): .passesOffice(shard, to: successor)
        case .rejecting(let reason): reason
        case .freezing: .freezing(shard, from: from, bytesLeft: bytesLeft)
        default: nil
        }
    }
    /// What had changed at the source when it was last asked, and was not copied.
    private(set) var bytesLeft: UInt64 = 0

    /// For people.
    var step: NodeStatus.Arrival.Step {
        switch phase {
        case .findingSource, .lookingUp, .expecting: aim == .arrive ? .copying : .ending
        case .preparing(let copy), .copying(let copy, _), .passingOffice(let copy, _, _):
            copy.rounds > 1 ? .following : .copying
        case .freezing, .staging, .activating: .deciding
        case .rejecting, .reportingRejection, .collecting(.rejected), .reportingEnd(.rejected): .ending
        case .reportingActivation, .awaitingActivation, .queued, .keeping, .collecting(.activated),
            .reportingEnd(.activated):
            .collecting
        }
    }

    /// The members have been told what was frozen: nothing of the source is needed to activate what they have.
    var knowsFrozen: Bool {
        switch phase {
        case .staging, .activating: true
        default: false
        }
    }

    /// The target serves the shard, and a quorum of it needs nothing of the source any more: others may come meanwhile.
    var keepsNobodyWaiting: Bool {
        if case .awaitingActivation(_, let round) = phase { return round.hasQuorum }
        return waitsToCollect
    }

    /// Nothing more comes of it before `beginCollecting`.
    var waitsToCollect: Bool { if case .queued = phase { true } else { false } }

    /// The source reads all of its copy: for members that are away, or to compare it.
    var isCollecting: Bool {
        switch phase {
        case .keeping, .collecting(.activated): true
        default: false
        }
    }

    mutating func beginCollecting(_ membership: Membership) -> Step {
        guard case .queued(let hashes, let round) = phase else { return .wait }
        let lacking = round.lacking(in: membership)
        guard lacking > 0 else { return collect(.activated(hashes)) }
        phase = .keeping(hashes)
        return .ask([.keep(order(.all(hashes)), for: lacking)])
    }

    /// Nothing more comes of it before `passOffice`.
    var waitsToPassOffice: Bool { if case .passingOffice(_, _, nil) = phase { true } else { false } }

    mutating func passOffice(now: Milliseconds) -> Step {
        guard case .passingOffice(let copy, let successor, nil) = phase else { return .wait }
        hasOfferedOffice = true
        phase = .passingOffice(copy, to: successor, until: now + Self.successorWait)
        return .ask([.passOffice(to: successor)])
    }

    /// A quorum of the target has applied the activation.
    private var isSafeAtTarget: Bool {
        if case .keeping = phase { return true }
        return keepsNobodyWaiting
    }

    /// When `woken` is to be said, unless an answer comes before.
    func wakeAt(_ membership: Membership) -> Milliseconds? {
        switch phase {
        case .copying(_, let round), .staging(_, let round): round.wakeAt
        case .awaitingActivation(_, let round): round.wakeAt(in: membership)
        case .passingOffice(_, _, let until): until
        default: nil
        }
    }

    mutating func woken(_ membership: Membership, now: Milliseconds) -> Step {
        defer { noteTime(now) }
        return switch phase {
        case .copying(let copy, let round): afterCopying(copy, round, now: now)
        case .staging(let frozen, let round): afterStaging(frozen, round, now: now)
        case .awaitingActivation(let hashes, let round): afterActivation(hashes, round, membership, now: now)
        case .passingOffice(let copy, _, let until?) where now >= until: askToPrepare(copy)
        default: .wait
        }
    }

    mutating func heard(
        _ answer: MoveAnswer, to question: MoveQuestion, _ membership: Membership, now: Milliseconds
    ) -> Step {
        defer { noteTime(now) }
        // Who waits at the source hears of it by the map as well.
        if case .handOver = question { return .wait }
        if case .passOffice = question { return .wait }
        if case .stage(let order, let member) = question {
            return heard(answer, to: order.goal, of: member, membership, now: now)
        }
        switch (phase, answer) {
        case (.findingSource, .leader(let leader)):
            source.leader = leader
            return lookUp(afterActivation: false)
        case (.lookingUp(let afterActivation), .decision(let decision)):
            return decided(decision, afterActivation)
        case (.lookingUp(let afterActivation), .frozen(let frozen, _)):
            // Only a source that was given up can't serve the shard again.
            guard !afterActivation, source.leader == nil, aim != .abort || from == .none else {
                return decided(nil, afterActivation)
            }
            isWithoutSource = true
            return stage(frozen, membership, now: now)
        case (.expecting, .done): return askToPrepare(CopyProgress(limits))
        case (.preparing(let copy), .prepared(let prepared, let leader)):
            source.leader = leader ?? source.leader
            return prepare(copy, prepared, membership, now: now)
        // The source has another leader, which has to look at the shard before it freezes it.
        case (.freezing(let copy), .failed(let failure)) where failure.isBusy && copy.mayPrepareAgain:
            times.forget(.freezing)
            return askToPrepare(copy.preparedAgain)
        case (.freezing, .frozen(let frozen, let leader)):
            source.leader = leader ?? source.leader
            return stage(frozen, membership, now: now)
        // The log has answered that it has activated the shard, and that stands for ever.
        case (.activating(let hashes), .done):
            phase = .reportingActivation(hashes)
            return .ask([.handOver(shard, at: source), .report(shard, .activated)])
        case (.rejecting, .done): return lookUp(afterActivation: true)
        case (.reportingActivation(let hashes), .done):
            return afterActivation(hashes, ActivationRound(now: now), membership, now: now)
        // Without the files they get a snapshot.
        case (.keeping(let hashes), _): return collect(.activated(hashes))
        case (.reportingRejection, .done): return collect(.rejected)
        case (.collecting(let decision), .done):
            phase = .reportingEnd(decision)
            return .ask([.report(shard, .collected)])
        case (.reportingEnd(.activated(let hashes)), .done): return .done(hashes)
        case (.reportingEnd(.rejected), .done): return .done(nil)
        default: return .failed(answer.failure)
        }
    }

    /// A member that was slow may answer for a round that is over, and has what was enough then.
    private mutating func heard(
        _ answer: MoveAnswer, to goal: StageOrder.Goal, of member: Member, _ membership: Membership,
        now: Milliseconds
    ) -> Step {
        guard goal == self.goal || plant == .countsEarlierRounds else { return .wait }
        var isActivated = false
        var word = answer.failure.isBusy ? StagingRound.Word.isFetching : .failed
        if answer.failure.isDamage { word = .hasDamaged }
        if case .staged(let value) = answer { (isActivated, word) = (value, .hasIt) }
        switch phase {
        case .copying(let copy, var round):
            round.heard(member, word, now: now)
            return afterCopying(copy, round, now: now)
        case .staging(let frozen, var round):
            round.heard(member, word, now: now)
            return afterStaging(frozen, round, now: now)
        case .awaitingActivation(let hashes, var round):
            round.heard(member, word, isActivated: isActivated, now: now)
            return afterActivation(hashes, round, membership, now: now)
        // A laggard, whose copy is of use when it comes to apply.
        default: return .wait
        }
    }

    private mutating func noteTime(_ now: Milliseconds) {
        switch phase {
        case .preparing(let copy) where copy.rounds == 1: times.note(.copied, now: now)
        case .freezing: times.note(.freezing, now: now)
        case .staging: times.note(.frozen, now: now)
        case .activating: times.note(.staged, now: now)
        case .reportingActivation: times.note(.activated, now: now)
        case .awaitingActivation: times.note(.told, now: now)
        case .queued: times.note(.applied, now: now)
        case .reportingEnd(.activated): times.note(.collected, now: now)
        default: break
        }
    }

    // MARK: - Steps

    private mutating func lookUp(afterActivation: Bool) -> Step {
        phase = .lookingUp(afterActivation: afterActivation)
        return .ask([.decision(shard)])
    }

    private mutating func decided(_ decision: ShardDecision?, _ afterActivation: Bool) -> Step {
        switch decision {
        case .activated(let hashes):
            phase = .reportingActivation(hashes)
            return .ask([.report(shard, .activated)])
        case .rejected:
            phase = .reportingRejection
            return .ask([.report(shard, .rejected)])
        case nil where afterActivation: return .obstacle("the decision is not visible yet")
        case nil where aim == .abort: return reject()
        case nil where aim == .giveUp: return reject(.comesNoFurther(shard, from: from))
        case nil:
            phase = .expecting
            return .ask([.command(.expect(shard))])
        }
    }

    private mutating func reject(_ reason: MoveNote? = nil) -> Step {
        phase = .rejecting(reason)
        return .ask([.command(.reject(shard))])
    }

    private mutating func askToPrepare(_ copy: CopyProgress) -> Step {
        phase = .preparing(copy)
        return .ask([.prepare(shard, at: source, copy.pace)])
    }

    /// The source has said how far it is: another round, or the end of copying.
    private mutating func prepare(
        _ copy: CopyProgress, _ prepared: PreparedShard, _ membership: Membership, now: Milliseconds
    ) -> Step {
        var copy = copy
        bytesLeft = copy.rounds > 0 ? copy.left(for: prepared) : 0
        // Where an earlier try has frozen it, there is no time for rounds.
        if prepared.isFrozen || copy.isEnough(for: prepared) || plant == .freezesFirst {
            phase = .freezing(copy)
            return .ask([.freeze(shard, after: copy.rounds > 0 ? copy.through : nil, at: source)])
        }
        guard hasPlace else { return .yields }
        copy.begin(prepared)
        phase = .copying(copy, round(membership, copy.rounds == 1 ? .long : .short, now: now))
        return .ask(membership.members.map { .stage(order(.through(prepared.through)), at: $0) })
    }

    private mutating func afterCopying(_ copy: CopyProgress, _ round: StagingRound, now: Milliseconds) -> Step {
        var round = round
        let late = round.next(now: now)
        phase = .copying(copy, round)
        switch round.verdict(now: now) {
        case .open: return askAgain(late)
        // Another try would copy the same again.
        case .tooFew: return round.isRuledOutByDamage ? reject(.copyDiffers(shard, from: from)) : obstacle(round)
        case .enough:
            guard let successor = round.successor else { return askToPrepare(copy) }
            phase = .passingOffice(copy, to: successor, until: nil)
            return .wait
        }
    }

    private func round(
        _ membership: Membership, _ patience: StagingRound.Patience, now: Milliseconds
    ) -> StagingRound {
        let leader = hasOfferedOffice && patience != .frozen ? nil : own
        return StagingRound(membership, ledBy: leader, now: now, patience: patience, plant: plant)
    }

    private func askAgain(_ members: [Member]) -> Step {
        guard let goal, !members.isEmpty else { return .wait }
        return .ask(members.map { .stage(order(goal), at: $0) })
    }

    private func obstacle(_ round: StagingRound) -> Step {
        .obstacle(
            "\(round.staged.count) of \(round.membership.members.count) members have staged shard \(shard.shard)")
    }

    private mutating func stage(_ frozen: FrozenShard, _ membership: Membership, now: Milliseconds) -> Step {
        phase = .staging(frozen, round(membership, .frozen, now: now))
        var order = order(.all(frozen.hashes))
        order.last = frozen.last
        return .ask(membership.members.map { .stage(order, at: $0) })
    }

    private mutating func afterStaging(_ frozen: FrozenShard, _ round: StagingRound, now: Milliseconds) -> Step {
        var round = round
        let late = round.next(now: now)
        phase = .staging(frozen, round)
        switch round.verdict(now: now) {
        case .open: return askAgain(late)
        // What is here may be all that is left of it.
        case .tooFew where isWithoutSource && aim != .abort: return obstacle(round)
        case .tooFew:
            // The shard is frozen, and nobody knows for how long: its source is to serve it meanwhile.
            return reject()
        case .enough:
            if plant == .collectsBeforeActivation { return collect(.activated(frozen.hashes)) }
            invariant(
                plant != nil || round.staged.count { $0.standing == .voter } >= round.membership.quorum,
                "\(shard) is to be activated, and only \(round.staged.map(\.id)) of \(round.membership.voters) have it")
            phase = .activating(frozen.hashes)
            let activation = Activation(
                hashes: frozen.hashes, logTime: frozen.logTime, shardCount: shardCount,
                stagedBy: round.staged.map(\.incarnation), version: frozen.version)
            return .ask([.command(.activate(shard, activation))])
        }
    }

    private mutating func afterActivation(
        _ hashes: ShardHashes, _ round: ActivationRound, _ membership: Membership, now: Milliseconds
    ) -> Step {
        var round = round
        switch round.verdict(in: membership, now: now) {
        case .enough:
            phase = .queued(hashes, round)
            return .wait
        case .tooFew:
            return .obstacle("too few members have applied the activation of shard \(shard.shard)")
        case .open:
            let next = round.next(in: membership, now: now)
            phase = .awaitingActivation(hashes, round)
            return next.isEmpty ? .wait : .ask(next.map { .stage(order(.all(hashes)), at: $0) })
        }
    }

    private mutating func collect(_ decision: ShardDecision) -> Step {
        if case .activated = decision, plant == nil {
            // What the members have is all that is left afterwards.
            invariant(
                isSafeAtTarget,
                "\(shard) is to be collected while it is \(step), before a quorum has applied its activation")
        }
        phase = .collecting(decision)
        return .ask([.collect(shard, decision, at: source)])
    }

    /// What members are asked for in the present phase.
    private var goal: StageOrder.Goal? {
        switch phase {
        case .copying(let copy, _): .through(copy.through)
        case .staging(let frozen, _): .all(frozen.hashes)
        case .awaitingActivation(let hashes, _): .all(hashes)
        default: nil
        }
    }

    private func order(_ goal: StageOrder.Goal) -> StageOrder {
        var order = StageOrder(shard: shard, goal: goal, source: source.party, addresses: source.inOrder)
        if case .staging(let frozen, _) = phase {
            order.freeze = FreezePoint(logTime: frozen.logTime, version: frozen.version)
        }
        return order
    }
}
