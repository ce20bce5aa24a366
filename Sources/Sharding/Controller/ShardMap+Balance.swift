package import Keyspace

/// How shards are spread over the groups.
extension ShardMap {
    /// Groups that may receive shards, in order.
    package var openGroups: [GroupID] { groups.filter { !$0.value.isLeaving && $0.value.weight > .zero }.keys.sorted() }

    /// Gives every shard a place with as few moves as possible, so that each group has its share (`FairShares`): with equal
    /// weights no two groups differ by more than one. The same input gives the same output on every replica: everything is
    /// visited in order.
    mutating func rebalance(avoiding: [ShardID: GroupID] = [:]) {
        let open = openGroups
        guard !open.isEmpty else { return }
        placeOrphans(avoiding: avoiding)
        // The planner completes the balance.
        guard !isPlacedBySize else { return isBalancePending = true }
        let before = load()
        let shares = shares(of: open.reduce(0) { $0 + before[$1, default: 0] }, among: open)
        while true {
            let load = load()
            let excess = Dictionary(
                uniqueKeysWithValues: open.map { ($0, shares.excess(of: load[$0, default: 0], in: $0)) })
            func isEmptier(_ one: GroupID, _ other: GroupID) -> Bool {
                (excess[one, default: 0], one) < (excess[other, default: 0], other)
            }
            guard let emptiest = open.min(by: isEmptier) else { return }
            let givers = open.filter {
                shares.isWorthMoving(fromExcess: excess[$0, default: 0], toExcess: excess[emptiest, default: 0])
            }.sorted { (excess[$1, default: 0], $0) < (excess[$0, default: 0], $1) }
            isBalancePending = !givers.isEmpty
            // What is on the move already can't be sent elsewhere; a giver that has nothing else waits.
            let resting = givers.lazy.compactMap { [self] giver in
                shardIDs.first { self[$0].move == nil && self[$0].gid == giver && !pinned.contains($0) }
            }.first
            guard let shard = resting else { return }
            send(shard, to: emptiest)
        }
    }

    /// Places shards that have no group, or whose group is to have none any more, and that are not on the move already.
    ///
    /// - Parameter avoiding: groups that have just not taken these shards: others are better, if there are any.
    mutating func placeOrphans(avoiding: [ShardID: GroupID] = [:]) {
        let open = openGroups
        guard !open.isEmpty else { return }
        for gid in groups.filter({ $0.value.isLeaving && !$0.value.hasReported }).keys.sorted() { takeBack(from: gid) }
        let orphans = shardIDs.filter { self[$0].move == nil && isOrphan($0) }
        guard !orphans.isEmpty else { return }
        // What is still on its way out of other groups will be among them.
        let fixed = pinned.count { groups[destination($0)].map { $0.weight == .zero && !$0.isLeaving } ?? false }
        let shares = shares(of: shardCount - fixed, among: open)
        for shard in orphans {
            let load = load()
            func excess(_ gid: GroupID) -> Int { shares.excess(of: load[gid, default: 0], in: gid) }
            let isEmptier = { (one: GroupID, other: GroupID) in (excess(one), one) < (excess(other), other) }
            guard let best = open.min(by: isEmptier) else { return }
            let target = best == avoiding[shard] ? open.filter { $0 != best }.min(by: isEmptier) ?? best : best
            // Evened out once it has arrived, by a try with whatever is there to move then.
            if target != best { isBalancePending = true }
            movedByOperator.remove(shard)
            send(shard, to: target)
        }
    }

    /// A pin keeps no shard in a group that leaves.
    private func isOrphan(_ shard: ShardID) -> Bool {
        guard let group = groups[self[shard].gid], !group.isLeaving else { return true }
        return group.weight == .zero && !pinned.contains(shard)
    }

    private func shares(of shards: Int, among gids: [GroupID]) -> FairShares {
        var pins: [GroupID: Int] = [:]
        for shard in pinned { pins[destination(shard), default: 0] += 1 }
        return FairShares(
            of: shards,
            among: gids.map { ($0, groups[$0]?.weight ?? .one, pins[$0, default: 0]) })
    }

    mutating func send(_ shard: ShardID, to target: GroupID) {
        let row = self[shard]
        if row.gid == .none {
            // Nobody has ever had it: there is nothing to copy.
            self[shard] = Row(gid: target, epoch: row.epoch + 1, isBlank: true)
            if row.epoch > 0 { resetEpochs[shard] = row.epoch + 1 }
        } else {
            self[shard].move = Move(from: row.gid, to: target, epoch: row.epoch + 1, phase: .moving)
        }
    }

    /// Shards per group, with everything on the move counted at its destination.
    private func load() -> [GroupID: Int] {
        var load: [GroupID: Int] = [:]
        for shard in shardIDs { load[destination(shard), default: 0] += 1 }
        return load
    }

    /// Removes groups that are leaving and have nothing left, neither to serve nor to hand over.
    mutating func removeEmptiedGroups() {
        for (gid, group) in groups where group.isLeaving {
            let isInUse = shards.contains { $0.gid == gid || $0.move?.from == gid || $0.move?.to == gid }
            if !isInUse { groups[gid] = nil }
        }
    }
}
