internal import Bytes
public import Keyspace
public import RaftLog

/// Runs the background jobs of a shard group's replica, and routes responses to them. It has no clock and no I/O.
///
///     every replica:  MapPoller, MissingShardFetcher, the sweep of staged shards
///     the leader:     MigrationScheduler, ShardReconciler, MembershipReporter, ExpiryScheduler
///
/// Call `effects(now:)` after each input and at `wakeAt`, and execute its requests concurrently. All durable state is
/// in the Raft logs, so a new leader starts from the beginning.
public struct GroupDriver: Sendable {
    public struct Call: Sendable, Equatable {
        public var id: UInt64
        public var request: DriverRequest
    }

    public struct Effects: Sendable, Equatable {
        public var calls: [Call] = []
        public var notes: [MoveNote] = []
        /// Set when the shard map has changed.
        public var map: ShardMap?
        /// False if the map lists another identity for this group, which must then not serve.
        public var isKnown: Bool?
    }

    public struct Replica: Sendable, Equatable {
        public var id: ReplicaID
        /// It leads, and has committed an entry in its term.
        public var leads: Bool
        public var term: Term
        public var leader: ReplicaID?
        /// The origin of the leader's last message, which may be newer than the membership.
        public var leaderAddress: String?
        public var membership: Membership
        /// The staged data for which apply waits.
        public var waitsFor: String?
        /// The hash of the group's bootstrap record; empty if it is unknown.
        public var identity: [UInt8]

        public init(
            id: ReplicaID, leads: Bool = false, term: Term = 0, leader: ReplicaID? = nil, leaderAddress: String? = nil,
            membership: Membership = .none, waitsFor: String? = nil, identity: [UInt8] = []
        ) {
            (self.id, self.leads, self.term, self.leader, self.leaderAddress) = (id, leads, term, leader, leaderAddress)
            (self.membership, self.waitsFor, self.identity) = (membership, waitsFor, identity)
        }
    }

    public static let moveTimeoutDefault: Milliseconds = 600_000
    private static let sweepInterval: Milliseconds = 5_000

    private let gid: GroupID
    private var replica: Replica
    private var requests: PendingRequests = PendingRequests()
    private var poller: MapPoller
    private var migrations: MigrationScheduler
    private var shards: ShardReconciler
    private var reporter: MembershipReporter = MembershipReporter()
    private var missingShard: MissingShardFetcher = MissingShardFetcher()
    private var expiry: ExpiryScheduler
    private var sweepAt: Milliseconds
    /// Later than the time of the last `effects`.
    public private(set) var wakeAt: Milliseconds = 0

    package var limits: CopyLimits = CopyLimits() { didSet { migrations.limits = limits } }
    package var plant: MovePlant? { didSet { (migrations.plant, shards.plant) = (plant, plant) } }
    /// A migration without progress is aborted after this time; `nil` for never.
    public var moveTimeout: Milliseconds? = moveTimeoutDefault {
        didSet { (migrations.timeout, shards.aborts.targets.patience) = (moveTimeout, moveTimeout) }
    }

    public init(group: GroupID, clusterID: [UInt8], _ replica: Replica, now: Milliseconds) {
        (gid, self.replica, poller) = (group, replica, MapPoller(clusterID: clusterID))
        (migrations, shards) = (MigrationScheduler(group), ShardReconciler(group))
        (expiry, sweepAt) = (ExpiryScheduler(now: now), now + Self.sweepInterval)
    }

    public var map: ShardMap? { poller.map }
    public var running: Set<ShardEpoch> { Set(migrations.running.keys) }

    /// The migrations that are running or waiting for a retry, for status and metrics.
    public func arrivals(now: Milliseconds) -> [NodeStatus.Arrival] { migrations.arrivals(now: now) }

    public mutating func observe(_ current: Replica) {
        if current.leads != replica.leads || current.term != replica.term {
            migrations.loseLeadership()
            shards.loseLeadership()
            requests.cancel { ![.map, .missingShard, .sweep].contains($0) }
        }
        missingShard.observe(current)
        if current.membership.index != replica.membership.index { migrations.hasNewMembership = true }
        replica = current
    }

    /// Ignores repeated responses, and those to cancelled requests.
    public mutating func handle(_ response: DriverResponse, to id: UInt64, now: Milliseconds) {
        guard let (request, owner, _) = requests.remove(id) else { return }
        switch owner {
        case .map: if let map = poller.handle(response, &requests, now: now) { adopt(map, now) }
        case .membership: reporter.handle(response, to: request, &requests, now: now)
        case .missingShard: missingShard.handle(response, &requests, now: now)
        case .expiry: expiry.handle(response, &requests, now: now)
        case .sweep:
            if case .undecided(let found) = response { shards.aborts.hear(undecided: found, leads: replica.leads) }
        case .records, .commands, .abortReports, .target:
            shards.handle(response, for: owner, requests, now: now)
            if case .records(_, let begun) = response { migrations.inherit(begun) }
        case .migration(let shard, let attempt):
            guard migrations.running[shard]?.attempt == attempt else { return }
            migrations.advance(shard, &requests, now: now) { [replica] in
                $0.handle(response, to: request, replica.membership, now: now)
            }
        }
    }

    public mutating func effects(now: Milliseconds) -> Effects {
        for id in requests.expired(at: now) { handle(.failed(.init("the request timed out")), to: id, now: now) }
        poller.run(&requests, now: now)
        let party = Party(clusterID: poller.clusterID, gid: gid, identity: replica.identity)
        missingShard.run(replica, of: party, map, &requests, now: now)
        if now >= sweepAt {
            sweepAt = now + Self.sweepInterval
            if !requests.has(.sweep) { requests.send(.sweep, for: .sweep, now: now) }
        }
        expiry.run(leads: replica.leads, &requests, now: now)
        migrations.resume(replica.membership, &requests, now: now)
        if let known = map?.groups[gid] { requests.effects.isKnown = !isRebootstrapped(known) }
        if replica.leads, let map { lead(map, now) }

        var times = requests.deadlines + [poller.wakeAt, missingShard.wakeAt, expiry.wakeAt]
        if replica.leads {
            times += shards.wakeTimes + migrations.wakeTimes(replica.membership, now: now) + [reporter.wakeAt]
        }
        // A job whose time has passed waits for an input.
        wakeAt = times.filter { $0 > now }.reduce(sweepAt, min)
        return exchange(&requests.effects, with: Effects())
    }

    private mutating func adopt(_ map: ShardMap, _ now: Milliseconds) {
        shards.aborts.hear(map, after: migrations.incoming.map(\.shard), now: now)
        migrations.adopt(map)
        requests.effects.map = map
        // Records from before the map must not be compared with it.
        requests.cancel { $0 == .records }
        shards.rereadRecords(at: now)
    }

    private mutating func lead(_ map: ShardMap, _ now: Milliseconds) {
        guard let known = map.groups[gid] else {
            reporter.reset()
            shards.reconcile(map, mayAdopt: false, &requests, now: now)
            migrations.cancelAborted()
            return shards.finishAborts(map, &requests, now: now)
        }
        let identity = replica.identity
        // Starting with empty shards would report acknowledged keys as absent.
        if isRebootstrapped(known) || known.hasRemoved(replica.id, of: replica.membership, identity: identity) {
            return
        }
        let isListed = known.identity == identity || identity.isEmpty
        // Nodes that were declared lost must not claim their group again.
        let mayReport =
            known.hasReported || shards.records.map { !map.hasGivenUp(gid, identity: identity, records: $0) } == true
        shards.reconcile(map, mayAdopt: isListed, &requests, now: now)
        guard mayReport else { return }
        reporter.run(replica, listedAs: known, &requests, now: now)
        guard isListed else { return }
        shards.probeTargets(map, &requests, now: now)
        migrations.cancelAborted()
        shards.finishAborts(map, &requests, now: now)
        migrations.start(map, leader: replica.id, &requests, now: now)
    }

    /// Whether this group started on other directories than those that hold its data.
    private func isRebootstrapped(_ known: ShardMap.Group) -> Bool {
        guard !replica.identity.isEmpty else { return false }
        guard known.identity.isEmpty else { return known.identity != replica.identity }
        // A restore by release 0.2.0 records no identity, but its memberships start above index 0.
        return replica.leads && replica.membership.index == 0 && known.membershipIndex > 0
    }
}
