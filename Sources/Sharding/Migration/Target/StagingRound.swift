internal import Keyspace
internal import RaftLog

/// Every member of a target group has been asked to stage a shard: when is that enough, and when is it too few?
///
/// Whoever leads is waited for longer than others: without the shard it has to give up its office.
struct StagingRound: Sendable {
    /// How long the last members are waited for once a quorum has the shard.
    enum Patience: Sendable {
        /// As long as the quorum took, and a second: a whole copy is on its way.
        case long
        /// Those that are a moment behind: more changes with every moment.
        case short
        /// The leader, for less than an election takes, and nobody else: nobody serves the shard.
        case frozen
    }

    /// What a member says.
    enum Outcome: Sendable {
        case hasIt
        /// An earlier order is being carried out, however long that takes. It is to be asked again.
        case isFetching
        case failed
        /// Its copy wasn't what the source had sent, and has been thrown away.
        case hasDamaged
    }

    private static let laggardsWait: Milliseconds = 1_000
    private static let shortWait: Milliseconds = 20
    private static let leaderWait: Milliseconds = 500
    /// While the shard is served the leader has so many times as long as a quorum took, and `slowLeaderWait`. It alone gives way
    /// to clients, and rests for up to twelve times as long as it works: that must not cost it its office.
    private static let slowLeaderFactor: Milliseconds = 16
    private static let slowLeaderWait: Milliseconds = 10_000
    /// Instead, for one that waits for its turn behind other copies.
    private static let queuedLeaderWait: Milliseconds = 600_000
    /// A member that has failed is asked again after these, as long as there is no quorum: it may be back before a slow one is done.
    private static let failureRests: [Milliseconds] = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000]
    private static let pause: Milliseconds = 200
    /// No quorum is waited for any longer while nobody serves the shard: its source can.
    private static let frozenWait: Milliseconds = 10_000

    let membership: Membership
    /// Voters that must have the shard.
    private let needed: Int
    private let began: Milliseconds
    /// `nil`: it is waited for as any other member is.
    private let leader: ReplicaID?
    private var leaderWasQueued = false
    private let patience: Patience
    private var waiting: Set<ReplicaID>
    /// Those that are fetching or have failed, and when they are to be asked again.
    private var restsUntil: [ReplicaID: Milliseconds] = [:]
    private var failures: [ReplicaID: Int] = [:]
    private(set) var staged: [Member] = []
    private var damagedVoters = 0
    private var quorumAt: Milliseconds?

    init(
        _ membership: Membership, ledBy leader: ReplicaID?, now: Milliseconds, patience: Patience,
        plant: MovePlant? = nil
    ) {
        self.membership = membership
        self.leader = leader
        self.patience = patience
        needed = plant == .activatesUnstaged ? 1 : membership.quorum
        began = now
        waiting = Set(membership.members.map(\.id))
    }

    enum Verdict: Equatable { case open, enough, tooFew }

    mutating func handle(_ member: Member, _ outcome: Outcome, now: Milliseconds) {
        guard waiting.contains(member.id) else { return }
        if outcome == .isFetching {
            restsUntil[member.id] = now + Self.pause
            if member.id == leader { leaderWasQueued = true }
            return
        }
        waiting.remove(member.id)
        restsUntil[member.id] = nil
        if outcome == .hasDamaged, member.standing == .voter { damagedVoters += 1 }
        if outcome == .failed, member.standing == .voter { rest(member.id, now: now) }
        guard outcome == .hasIt else { return }
        staged.append(member)
        guard quorumAt == nil, stagedVoters >= needed else { return }
        quorumAt = now
        restsUntil = restsUntil.filter { [waiting] in waiting.contains($0.key) }
    }

    private mutating func rest(_ id: ReplicaID, now: Milliseconds) {
        let count = failures[id, default: 0]
        guard patience != .frozen, quorumAt == nil, count < Self.failureRests.count else { return }
        (failures[id], restsUntil[id]) = (count + 1, now + Self.failureRests[count])
    }

    func verdict(now: Milliseconds) -> Verdict {
        guard let end else {
            if let patienceEnd, now >= patienceEnd { return .tooFew }
            let hoped = membership.members.count { $0.standing == .voter && waiting.contains($0.id) }
            // Whether another try is of any use hangs on those who haven't answered.
            let mayBeRuledOut = damagedVoters > 0 && membership.voters.count - damagedVoters - hoped < needed
            if patience != .frozen, mayBeRuledOut, !isRuledOutByDamage { return .open }
            // The others can't make a quorum any more.
            return stagedVoters + hoped < needed ? .tooFew : .open
        }
        return switch patience {
        case .long, .short: waiting.isEmpty || now >= end ? .enough : .open
        case .frozen: !lacksLeader || now >= end ? .enough : .open
        }
    }

    /// Whatever the others say. One bad disk and a failure that passes don't end a move.
    var isRuledOutByDamage: Bool { membership.voters.count - damagedVoters < needed }

    /// Who should lead instead, if the leader is still at it or has failed to get a first copy: the voter that had it first.
    var successor: ReplicaID? {
        guard let leader, lacksLeader || patience == .long && !staged.contains(where: { $0.id == leader }) else {
            return nil
        }
        return staged.first { $0.standing == .voter }?.id
    }

    private var lacksLeader: Bool { leader.map(waiting.contains) ?? false }

    /// Once a quorum has it: the others are waited for until then.
    private var end: Milliseconds? {
        guard let quorumAt else { return nil }
        let took = quorumAt - began
        return switch patience {
        case .frozen: quorumAt + Self.leaderWait
        case _ where lacksLeader:
            began + took * Self.slowLeaderFactor + (leaderWasQueued ? Self.queuedLeaderWait : Self.slowLeaderWait)
        case .long: quorumAt + took + Self.laggardsWait
        case .short: quorumAt + Self.shortWait
        }
    }

    /// Until then a quorum must have the shard.
    private var patienceEnd: Milliseconds? { patience == .frozen ? began + Self.frozenWait : nil }

    /// Whom to ask again now.
    mutating func next(now: Milliseconds) -> [Member] {
        let next = membership.members.filter { member in restsUntil[member.id].map { $0 <= now } ?? false }
        for member in next { restsUntil[member.id] = nil }
        waiting.formUnion(next.map(\.id))
        return next
    }

    /// When a member is to be asked again, or the last ones have been waited for.
    var wakeAt: Milliseconds? { (restsUntil.values + [end ?? patienceEnd].compactMap(\.self)).min() }

    private var stagedVoters: Int { staged.count { $0.standing == .voter } }
}

/// The members of a target group are asked whether they have applied an activation, until a quorum has.
///
/// The others are waited for as long as they come along: the source's copy goes afterwards, and whoever lacks the shard then
/// has to begin anew.
struct ActivationRound: Sendable {
    /// A member that has staged the shard and not yet applied the entry hears of its commit with the next message.
    private static let pause: Milliseconds = 50
    /// One that can't be reached, or is fetching, or keeps nobody waiting.
    private static let longPause: Milliseconds = 500
    private static let patience: Milliseconds = 10_000
    /// For those that are still fetching while a quorum serves the shard.
    private static let fetchPatience: Milliseconds = 600_000

    /// Without a quorum it is over after `patience`.
    private let began: Milliseconds
    private var quorumAt: Milliseconds?
    private var lookedAt: Milliseconds
    // By their lives: who takes a member's number after its disk was lost has applied nothing.
    private var asked: Set<Incarnation> = []
    private var activated: Set<Incarnation> = []
    private var outcomes: [Incarnation: StagingRound.Outcome] = [:]
    private var restsUntil: [Incarnation: Milliseconds] = [:]

    init(now: Milliseconds) { (began, lookedAt) = (now, now) }

    var hasQuorum: Bool { quorumAt != nil }

    mutating func handle(_ member: Member, _ outcome: StagingRound.Outcome, isActivated: Bool, now: Milliseconds) {
        let life = member.incarnation
        asked.remove(life)
        if isActivated { activated.insert(life) }
        outcomes[life] = outcome == .hasDamaged ? .failed : outcome
        restsUntil[life] = now + (outcome == .hasIt && !hasQuorum ? Self.pause : Self.longPause)
    }

    mutating func verdict(in membership: Membership, now: Milliseconds) -> StagingRound.Verdict {
        lookedAt = now
        let voters = membership.members.count { $0.standing == .voter && activated.contains($0.incarnation) }
        guard voters >= membership.quorum else { return now >= began + Self.patience ? .tooFew : .open }
        let quorumAt = quorumAt ?? now
        self.quorumAt = quorumAt
        let comesAlong = membership.members.map(\.incarnation).contains { life in
            if activated.contains(life) { return false }
            // Whoever is asked and says nothing is fetching: one that is silent altogether is given up in seconds.
            let isFetching = asked.contains(life) || outcomes[life] == .isFetching
            return outcomes[life] != .failed && now < quorumAt + (isFetching ? Self.fetchPatience : Self.patience)
        }
        return comesAlong ? .open : .enough
    }

    /// Members that haven't said that they have the shard.
    func lacking(in membership: Membership) -> Int {
        membership.members.map(\.incarnation).count { !activated.contains($0) && outcomes[$0] != .hasIt }
    }

    /// Whom to ask now.
    mutating func next(in membership: Membership, now: Milliseconds) -> [Member] {
        let next = membership.members.filter { member in
            !asked.contains(member.incarnation) && !activated.contains(member.incarnation)
                && restsUntil[member.incarnation].map { $0 <= now } ?? true
        }
        asked.formUnion(next.map(\.incarnation))
        return next
    }

    /// When the next member is to be asked, or one has been waited for.
    func wakeAt(in membership: Membership) -> Milliseconds? {
        let idle = membership.members.map(\.incarnation).filter { !asked.contains($0) && !activated.contains($0) }
        let ends = quorumAt.map { [$0 + Self.patience, $0 + Self.fetchPatience] } ?? [began + Self.patience]
        // Who has become a member since the last look has not been asked at all.
        return (idle.map { restsUntil[$0] ?? lookedAt + Self.pause } + ends).filter { $0 > lookedAt }.min()
    }
}
