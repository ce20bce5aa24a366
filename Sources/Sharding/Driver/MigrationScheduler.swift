internal import Keyspace
internal import RaftLog

/// Starts, limits and retries a leader's incoming migrations. Each attempt is a `MigrationTarget`.
struct MigrationScheduler: Sendable {
    private let gid: GroupID
    var limits: CopyLimits = CopyLimits()
    var timeout: Milliseconds? = GroupDriver.moveTimeoutDefault
    var plant: MovePlant?
    /// According to the shard map.
    private(set) var incoming: [(shard: ShardEpoch, move: ShardMap.Move)] = []
    private(set) var running: [ShardEpoch: (target: MigrationTarget, attempt: UInt64)] = [:]
    /// Status reports the last failed attempt while none is running.
    private var failed: [ShardEpoch: MigrationTarget] = [:]
    /// The attempts of an earlier term, until the next call that has the time.
    private var interrupted: [MigrationTarget] = []
    private var history: MoveTries = MoveTries()
    private var lastAttempt: UInt64 = 0
    private var hasInherited: Bool = false
    /// An attempt may be waiting for a member that has left.
    var hasNewMembership: Bool = false

    init(_ gid: GroupID) { self.gid = gid }

    func arrivals(now: Milliseconds) -> [NodeStatus.Arrival] {
        let reported = running.mapValues(\.target).merging(failed) { current, _ in current }
        return reported.sorted { $0.key.shard < $1.key.shard }.map { shard, target in
            NodeStatus.Arrival(
                shard: shard.shard, epoch: shard.epoch, from: target.from, step: target.status,
                behindBytes: target.bytesLeft, sinceMs: now - min(now, target.times.began))
        }
    }

    func wakeTimes(_ membership: Membership, now: Milliseconds) -> [Milliseconds] {
        ([history.wakeAt(after: now)] + running.values.map { $0.target.wakeAt(membership) }).compactMap(\.self)
    }

    // MARK: - Inputs

    mutating func adopt(_ map: ShardMap) {
        incoming = map.moves.filter { $0.move.to == gid }.map {
            (ShardEpoch(shard: $0.shard, epoch: $0.move.epoch), $0.move)
        }
        let shards = Set(incoming.map(\.shard))
        history.keep(shards)
        failed = failed.filter { shards.contains($0.key) }
    }

    /// Takes the migrations that earlier leaders have logged, once in each term.
    mutating func inherit(_ shards: Set<ShardEpoch>) {
        if !exchange(&hasInherited, with: true) { history.inherit(shards) }
    }

    mutating func loseLeadership() {
        interrupted += running.values.map(\.target)
        (running, failed, hasInherited) = ([:], [:], false)
    }

    /// Passes an input to a running attempt, and performs its action.
    mutating func advance(
        _ shard: ShardEpoch, _ requests: inout PendingRequests, now: Milliseconds,
        _ input: (inout MigrationTarget) -> MigrationTarget.Action
    ) {
        guard case (var target, let attempt)? = running.removeValue(forKey: shard) else { return }
        switch input(&target) {
        case .wait: running[shard] = (target, attempt)
        case .send(let next):
            running[shard] = (target, attempt)
            requests.log(target.note)
            for request in next { requests.send(request, for: .migration(shard, attempt: attempt), now: now) }
        case .done(let hashes):
            requests.log(hashes.map { .arrived(shard, from: target.from, $0, target.times) })
            failed[shard] = nil
            history.succeeded(shard, now: now)
        case .needsSlot: history.yielded(shard, now: now)
        case .failed(let failure):
            requests.log(.waits(shard, from: target.from, failure))
            if incoming.contains(where: { $0.shard == shard }) { failed[shard] = target }
            history.failed(target, failure, patience: timeout, now: now)
        }
    }

    // MARK: - Scheduling

    /// Continues the attempts that wait for a timer or for a slot.
    mutating func resume(_ membership: Membership, _ requests: inout PendingRequests, now: Milliseconds) {
        while let target = interrupted.popLast() { history.wasCutShort(target, patience: timeout, now: now) }
        let wakesAll = exchange(&hasNewMembership, with: false)
        for shard in shards(where: { wakesAll || $0.wakeAt(membership) ?? .max <= now }) {
            advance(shard, &requests, now: now) { $0.wake(membership, now: now) }
        }
        var full: Set<GroupID> = []
        for shard in shards(where: \.waitsToCollect) {
            guard let source = running[shard]?.target.from, !full.contains(source) else { continue }
            if slots(of: source).mayCollect {
                advance(shard, &requests, now: now) { $0.beginCollecting(membership) }
            } else {
                full.insert(source)
            }
        }
        // A new leader would keep a frozen shard waiting.
        guard shards(where: { $0.status == .deciding }).isEmpty else { return }
        for shard in shards(where: \.waitsToTransferLeadership) {
            advance(shard, &requests, now: now) { $0.transferLeadership(now: now) }
        }
    }

    /// Their next attempts log the rejection.
    mutating func cancelAborted() {
        for (shard, move) in incoming where move.phase.isEnding {
            guard let target = running[shard]?.target, target.aim != .abort else { continue }
            // If the source was declared lost, this group may have the only copy.
            if move.from == .none, target.knowsFrozenHashes { continue }
            running[shard] = nil
            history.endRest(shard)
        }
    }

    mutating func start(_ map: ShardMap, leader: ReplicaID, _ requests: inout PendingRequests, now: Milliseconds) {
        let due = incoming.filter { running[$0.shard] == nil && !history.rests($0.shard, now: now) }
        let lostSource = SourceGroup(party: Party(clusterID: map.clusterID, gid: .none, identity: []), addresses: [])
        var taken: [GroupID: MovePlaces] = [:]
        // Started migrations come first, because they slow or block writes.
        for (shard, move) in due.filter({ history.mayBeFrozen($0.shard) })
            + due.filter({ !history.mayBeFrozen($0.shard) })
        {
            let slots = taken[move.from] ?? slots(of: move.from)
            taken[move.from] = slots
            // A migration that the map shows as activated never times out.
            let isStuck = move.phase == .moving && history.isStuck(shard, patience: timeout)
            let aim: MigrationTarget.Aim = move.phase.isEnding ? .abort : isStuck ? .timeOut : .activate
            guard slots.mayCopy || slots.mayLook && (aim != .activate || history.wantsLook(shard, now: now)),
                let source = move.from == .none ? lostSource : map.sourceGroup(move.from)
            else { continue }
            let target = MigrationTarget(
                shard, from: source, leader: leader, shardCount: map.shardCount, aim: aim, hasSlot: slots.mayCopy,
                hasTransferredLeadership: history.hasTransferredLeadership(shard), limits: limits, plant: plant,
                now: now)
            taken[move.from]?.add(target)
            lastAttempt += 1
            running[shard] = (target, lastAttempt)
            advance(shard, &requests, now: now) { $0.begin() }
        }
    }

    private func slots(of source: GroupID) -> MovePlaces {
        MovePlaces(running.values.lazy.map(\.target).filter { $0.from == source }, limit: limits.movesAtOnce)
    }

    private func shards(where isIncluded: (MigrationTarget) -> Bool) -> [ShardEpoch] {
        running.filter { isIncluded($0.value.target) }.keys.sorted { ($0.shard, $0.epoch) < ($1.shard, $1.epoch) }
    }
}
