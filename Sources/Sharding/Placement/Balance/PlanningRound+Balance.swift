internal import FlotillaSharding
internal import Keyspace

/// Places data by size and free space. Each step starts only while nothing else is in progress.
extension PlanningRound {
    /// The tolerated deviation from a host's share: while all disks are at most half full, and afterwards.
    private static let tolerance: (ample: Double, tight: Double) = (0.2, 0.08)
    /// Size estimates vary by about a write buffer.
    private static let slackBytes: Double = 64 * 1_048_576
    /// Bounds the time of a round, during which the hosts' reports wait.
    private static let comparisonsMax: Int = 1 << 20

    var isQuiet: Bool { plan.activities.allSatisfy(\.waiting) && plan.leaving.isEmpty }

    /// The migrations of one step. The choice of each compares every shard with every group.
    private var batchSize: Int {
        let affordable = Self.comparisonsMax / max(1, map.groups.count * map.shardCount)
        return max(1, min(affordable, max(4, usableHosts.count / 2, map.shardCount / 16)))
    }

    /// Returns whether a pass is due and can take its next step.
    mutating func preparePass() -> Bool {
        guard map.groups.count > 1 || expectedHosts.count > wanted else {
            if map.isBalancePending, !isHeld { plan.placement?.balancedMap = map.number }
            balance.nextPass = .max
            for group in registry.groups { plan.registry[group: group.gid]?.dataShare = nil }
            return false
        }
        guard now >= balance.nextPass, isQuiet, outage.down == 0, !map.groups.isEmpty else { return false }
        // Its files take space that no status accounts for.
        if let old = registry.groups.flatMap(\.replicas).first(where: {
            $0.state == .deletable && report(of: $0) != nil
        }) {
            note("cluster", "deleting the replica \(old.name) on \(place(of: old))")
            return false
        }
        if let time = balance.measuredAt, now < time + planner.timing.hostTimeout {
            balance.waits = []
            return true
        }
        balance.nextMeasurement = now
        if let (gid, since) = balance.unmeasured, now >= since + planner.timing.hostTimeout {
            wait("group \(gid)", "balancing needs the sizes of its shards; see `flotilla group status`")
        } else if plan.activities.isEmpty {
            note("cluster", "measuring the shards")
        }
        return false
    }

    /// - Parameter complete: the groups whose replicas are all healthy and stay on their hosts.
    mutating func continuePass(_ complete: [ManagedGroup]) {
        let handRun = map.openGroups.filter { registry[group: $0] == nil }
        let ready = Set(complete.map(\.gid) + handRun)
        // The disks and voters of a hand-run group are unknown, so it gets shards only after a change such as its join.
        let targets = ready.subtracting(surplusGroups + (balance.isAdjusting ? [] : handRun))
        if isQuiet { reclaimSpace(in: complete) }
        if isQuiet, !awaitsDeadHost { balanceBytes(among: complete, targets: targets) }
        if isQuiet, map.isBalancePending, ready.isSuperset(of: map.openGroups) { spreadEmptyShards(over: targets) }
        guard isQuiet else { return }
        if plan.placement != nil { plan.registry.updateDataShares(groupBytes) }
        let isFinished = balance.waits.isEmpty && ready.isSuperset(of: map.openGroups)
        balance.nextPass = now + (isFinished ? planner.timing.balanceInterval : planner.timing.hostTimeout)
        balance.nextMeasurement = balance.nextPass
        (balance.isAdjusting, balance.isMoving) = (balance.isAdjusting && !isFinished, false)
    }

    private mutating func start(_ moves: [PlannedMove]) {
        guard !moves.isEmpty else { return }
        guard !isHeld else { return note("cluster", "migrations start when the backup's hold on moves has ended") }
        guard awaitSettledHosts("cluster") else { return }
        plan.placement?.moves = moves
        noteMigrations(count: moves.count)
    }

    private func obstacle(to move: PlannedMove, after earlier: [PlannedMove]) -> String? {
        guard let failedAt = balance.events[.migrationFailed(move.shard)] else {
            return disks.shortage(for: move, after: earlier, sizes: balance.sizes)
        }
        let minutes = (failedAt + planner.timing.coolDown - now) / 60_000 + 1
        return "its last migration was aborted, and is retried within \(minutes) minutes"
    }

    // MARK: - Steps

    /// Empties one surplus group at a time, so that its disk space is free for the next.
    mutating func dissolveSurplus(idle: [ManagedGroup]) {
        guard plan.placement != nil else { return }
        let surplus = surplusGroups
        let healthy = idle.filter { planner.views[$0.gid]?.healthy($0.members).count == wanted }.map(\.gid)
        let targets = map.openGroups.filter { healthy.contains($0) && !surplus.contains($0) }
        for source in surplus where isQuiet && isChangeable(source) {
            let shards = map.shardIDs.filter { map[$0].gid == source }
            if shards.isEmpty, awaitSettledHosts("group \(source)") {
                guard !isHeld else { return note("group \(source)", "it leaves the shard map after the backup") }
                (plan.leaving, balance.dissolvingUntil) = ([source], now + planner.timing.joinTimeout)
                return note("group \(source)", "leaving the shard map")
            }
            var (moves, bytes, counts) = ([PlannedMove](), groupBytes, shardCounts)
            var cause = "no other group is healthy and in as many zones"
            for shard in shards {
                let options = targets.map { PlannedMove(shard: shard, from: source, to: $0) }.filter {
                    guard disks.keepsFaultTolerance($0) else { return false }
                    guard let reason = obstacle(to: $0, after: moves) else { return true }
                    cause = reason
                    return false
                }
                let loads = balance.hasData(shard) ? bytes : counts
                guard let move = options.min(by: { loads[$0.to] ?? 0 < loads[$1.to] ?? 0 }) else { continue }
                moves.append(move)
                bytes[move.to, default: 0] += Double(balance.sizes[shard, default: 0])
                counts[move.to, default: 0] += 1
            }
            if moves.isEmpty, let shard = shards.last {
                balance.waits.append("cannot move shard \(shard) out of the surplus group \(source): \(cause)")
            }
            start(moves)
        }
        if isQuiet { balance.dissolvingUntil = 0 }
    }

    private mutating func balanceBytes(among complete: [ManagedGroup], targets: Set<GroupID>) {
        let layout = disks.diskLayout(for: map)
        let isTight = disks.all.contains { 2 * $0.spare < $0.capacity }
        let within = isTight ? Self.tolerance.tight : Self.tolerance.ample
        var cause: String?
        func allows(_ move: PlannedMove, after earlier: [PlannedMove]) -> Bool {
            guard plan.placement != nil, targets.contains(move.to), balance.hasData(move.shard),
                isChangeable(move.from) || registry[group: move.from] == nil,
                !map.movedByOperator.contains(move.shard), !balance.isCoolingDown(move.shard),
                disks.keepsFaultTolerance(move)
            else { return false }
            guard let reason = obstacle(to: move, after: earlier) else { return true }
            cause = "cannot move shard \(move.shard) to group \(move.to): \(reason)"
            return false
        }
        func resolve(_ move: LoadPlan.ReplicaMove) -> (ManagedGroup, ManagedReplica, ManagedHost)? {
            guard groupsWithData.contains(move.gid) else { return nil }
            let (source, target) = (disks.all[move.from].host, disks.all[move.to].host)
            guard let group = complete.first(where: { $0.gid == move.gid }), usableHosts.contains(target),
                let old = group.members.first(where: { $0.host == source.id }),
                balance.events[.left(move.gid, target.id)] == nil, keepsZones(of: group, moving: old, to: target)
            else { return nil }
            guard let reason = obstacle(on: target, for: group) else { return (group, old, target) }
            cause = "cannot move a replica of \(group.name): \(reason)"
            return nil
        }
        func choose(in layout: LoadPlan.Layout?, movesShards: Bool) -> LoadPlan {
            LoadPlan(
                map, sizes: balance.sizes, within: balance.isMoving ? within / 2 : within, layout: layout,
                slack: balance.isAdjusting || balance.isMoving ? 0 : Self.slackBytes, movesMax: batchSize,
                allows: { movesShards && allows($0, after: $1) }, allowsReplica: { layout != nil && resolve($0) != nil }
            )
        }
        var chosen = choose(in: disks.layout(for: map), movesShards: true)
        if disks.spreadsGroups, chosen.moves.isEmpty { chosen = choose(in: layout, movesShards: false) }
        if let (group, old, target) = chosen.replicaMove.flatMap(resolve) {
            relocate(old, of: group, to: target)
        } else if chosen.moves.isEmpty, let cause {
            balance.waits.append(cause)
        }
        start(chosen.moves)
        if !isQuiet, areHostsSettled { balance.isMoving = true }
    }

    mutating func relocate(_ old: ManagedReplica, of group: ManagedGroup, to target: ManagedHost) {
        guard awaitSettledHosts(group.name), let source = old.host else { return }
        balance.events[.left(group.gid, source)] = now
        addReplica(to: group, on: target, replacing: old)
    }

    /// Follows a join, a leave or a new weight, as balancing by count does on hand-run nodes.
    private mutating func spreadEmptyShards(over targets: Set<GroupID>) {
        guard plan.placement != nil else { return }
        var fixed = map
        fixed.pinned.formUnion(map.shardIDs.filter(balance.hasData) + map.movedByOperator)
        var moves: [PlannedMove] = []
        for move in fixed.planBalance() where targets.contains(move.to) && disks.keepsFaultTolerance(move) {
            if obstacle(to: move, after: moves) == nil { moves.append(move) }
        }
        start(moves)
        if moves.isEmpty, !isHeld { plan.placement?.balancedMap = map.number }
    }

    /// Reports the migrations whose target lacks disk space, and aborts those that the planner has started.
    mutating func superviseMigrations() {
        let moves = map.moves
        if !moves.isEmpty { noteMigrations(count: moves.count) }
        for (shard, move) in moves where move.phase == .moving {
            guard let full = registry[group: move.to]?.members.first(where: isShortOfSpace) else { continue }
            wait("cluster", "shard \(shard) does not fit on the disk of \(place(of: full))")
            if !map.movedByOperator.contains(shard), !map.pinned.contains(shard), map.openGroups.contains(move.from) {
                plan.placement?.aborts.append(shard)
            }
        }
    }

    private mutating func noteMigrations(count: Int) {
        note("cluster", "migrating \(counted(count, "shard"))")
    }
}
