internal import Keyspace
internal import RaftLog

/// What a replica does that lacks a shard which its log has mapped. As long as the source has it, it is fetched from
/// there; after that from whoever of the own group keeps its files (decision 0046). Failing that, whoever has applied the activation
/// has a snapshot.
struct MissingShard: Sendable {
    let shard: ShardEpoch
    private var source: SourceGroup?
    private var phase = Phase.begun
    /// Where a snapshot may be, in the order in which it is asked for.
    private var places: [Place]
    private let term: Term
    private let own: Party
    /// How often the own group was asked for the files, in this try and in earlier ones.
    private var fellowTries: Int
    /// When the source first failed, in this try and in earlier ones.
    private var failsSince: Milliseconds?
    /// The source may still give it: no try counts, and no snapshot is asked for.
    private var awaitsSource = false

    /// For a source that elects, or has as many exports as it may.
    private static let sourcePatience: Milliseconds = 10_000
    /// The first may come before they are there, by a map that is old. What is kept may be of no use, and so there is an end.
    private static let fellowTriesMax = 2

    private struct Place { var id: ReplicaID, address: String }
    private enum Phase { case begun, findingSource, freezing, fetching, fetchingKept, copying(ReplicaID) }

    enum Step {
        case ask(DriverRequest, MoveNote?)
        /// Nothing more to be tried for now; whether it has come shows in what the replica waits for.
        case over(MoveNote?)
    }

    /// - Parameters:
    ///   - source: of the move, if the map still has it.
    ///   - earlier: the last try, for whichever shard.
    init(
        _ shard: ShardEpoch, from source: SourceGroup?, to own: Party, _ standing: GroupDriver.Replica,
        after earlier: MissingShard?
    ) {
        self.shard = shard
        self.source = source
        self.own = own
        let earlier = earlier?.shard == shard ? earlier : nil
        (fellowTries, failsSince) = (earlier?.fellowTries ?? 0, earlier?.failsSince)
        term = standing.term
        // The members known here are those before the entry that waits: all of them may have left since. Whoever brings the
        // log to this replica is the leader of those who are there now, wherever it is. The others are asked too: with a
        // quorum that can't apply the entry there may be no leader before one of these has a snapshot.
        let others = standing.membership.members.filter { $0.id != standing.id }
            .map { Place(id: $0.id, address: $0.address) }
        let leader = standing.leader.flatMap { id in standing.leaderAddress.map { Place(id: id, address: $0) } }
        places = [leader].compactMap(\.self).filter { $0.id != standing.id }
        places += others.filter { $0.address != leader?.address }
            .sorted { ($0.id == standing.leader ? 0 : 1, $0.id) < ($1.id == standing.leader ? 0 : 1, $1.id) }
    }

    mutating func begin() -> Step {
        guard let source else { return askFellows(nil) }
        phase = .findingSource
        return .ask(.leader(of: source.party.gid, at: source.addresses), nil)
    }

    mutating func handle(_ answer: DriverResponse, now: Milliseconds) -> Step {
        switch (phase, answer) {
        case (.findingSource, .leader(let leader)):
            guard var source else { return askFellows(nil) }
            source.leader = leader
            self.source = source
            phase = .freezing
            return .ask(.freeze(shard, at: source), nil)
        case (.freezing, .frozen(let frozen, let leader)):
            guard var source else { return askFellows(nil) }
            source.leader = leader ?? source.leader
            self.source = source
            phase = .fetching
            let order = StageOrder(
                shard: shard, goal: .all(frozen.hashes), source: source.party, addresses: source.inOrder)
            return .ask(.fetch(order), nil)
        case (.fetching, .staged), (.copying, .done): return .over(nil)
        // The leader's order to stage it is being carried out: a snapshot of the whole group is not needed yet.
        case (.fetching, _) where answer.failure.isBusy, (.fetchingKept, _) where answer.failure.isBusy:
            return .over(nil)
        case (.fetchingKept, .failed) where awaitsSource: return .over(nil)
        case (.fetchingKept, _):
            fellowTries += 1
            if case .failed = answer, fellowTries == Self.fellowTriesMax {
                return copy(.notAtSource(shard, own.gid, answer.failure))
            }
            return .over(nil)
        case (.copying(let id), _): return copy(.noSnapshot(id, answer.failure))
        default:
            let since = failsSince ?? now
            (failsSince, awaitsSource) = (since, !answer.failure.isForGood && now < since + Self.sourcePatience)
            return askFellows(source.map { .notAtSource(shard, $0.party.gid, answer.failure) })
        }
    }

    private mutating func askFellows(_ note: MoveNote?) -> Step {
        guard fellowTries < Self.fellowTriesMax else { return awaitsSource ? .over(note) : copy(note) }
        phase = .fetchingKept
        return .ask(.fetch(StageOrder(shard: shard, goal: .kept, source: own, addresses: places.map(\.address))), note)
    }

    private mutating func copy(_ note: MoveNote?) -> Step {
        guard !places.isEmpty else { return .over(note) }
        let place = places.removeFirst()
        phase = .copying(place.id)
        return .ask(.snapshot(from: place.id, at: place.address, term: term), note)
    }
}
