package import FlotillaSharding
package import Keyspace

/// Chooses the moves that give each bin its share of bytes or requests. A bin is a host's disk, or else a group.
///
/// Nothing moves until a bin is more than `within` from its share. Moves then continue until all bins are within half of
/// that, so that the next small change starts no new plan. Pinned and migrating shards stay.
package struct LoadPlan: Sendable, Equatable {
    package struct Layout: Sendable {
        var capacities: [Double] = []
        /// The positions in `capacities` of the bins that store each group.
        var bins: [GroupID: [Int]] = [:]

        init() {}

        /// One bin for each group that takes shards, with its weight as the capacity.
        init(weighing map: ShardMap) {
            for gid in map.openGroups {
                bins[gid] = [capacities.count]
                capacities.append(Double(map.groups[gid]?.weight.rawValue ?? 0))
            }
        }
    }

    package struct ReplicaMove: Sendable, Equatable {
        let gid: GroupID
        /// Bins.
        let from: Int
        let to: Int
    }

    /// The largest shard first.
    package private(set) var moves: [PlannedMove] = []
    /// If it is set, `moves` is empty.
    private(set) var replicaMove: ReplicaMove?

    /// - Parameters:
    ///   - within: the tolerated deviation, as a fraction of a bin's share.
    ///   - slack: a smaller absolute deviation is tolerated too.
    ///   - allows: gets a shard's move, and the moves that precede it.
    package init(
        _ map: ShardMap, sizes: [ShardID: UInt64], within: Double, layout: Layout? = nil, slack: Double = 0,
        movesMax: Int = .max, allows: (PlannedMove, [PlannedMove]) -> Bool = { _, _ in true },
        allowsReplica: (ReplicaMove) -> Bool = { _ in false }
    ) {
        var balance = LoadBalance(map, layout ?? Layout(weighing: map), sizes: sizes, margin: within / 2)
        guard balance.isOff(by: within, slack: slack) else { return }
        while moves.count < movesMax, balance.isOff(by: within / 2) {
            let best = balance.bestShardMove(after: moves, allows)
            if moves.isEmpty { replicaMove = balance.bestReplicaMove(above: best?.score ?? 0, allowsReplica) }
            guard let move = best?.move, replicaMove == nil else { break }
            balance.carry(move.shard, from: move.from, to: move.to)
            moves.append(move)
        }
        // Later moves may have made an earlier one needless.
        while let spared = moves.last(where: { balance.canSpare($0, within: within / 2) }) {
            balance.carry(spared.shard, from: spared.to, to: spared.from)
            moves.removeAll { $0 == spared }
        }
        moves.sort { (sizes[$1.shard, default: 0], $0.shard) < (sizes[$0.shard, default: 0], $1.shard) }
    }
}

/// Minimizes the sum of load² / capacity over the bins, which is lowest when all are equally full.
private struct LoadBalance {
    private let layout: LoadPlan.Layout
    private let sizes: [ShardID: Double]
    private let margin: Double
    private let open: [GroupID]
    private var movable: [GroupID: [ShardID]] = [:]
    private var groupSizes: [GroupID: Double] = [:]
    private var loads: [Double]

    init(_ map: ShardMap, _ layout: LoadPlan.Layout, sizes: [ShardID: UInt64], margin: Double) {
        (self.layout, self.sizes, self.margin) = (layout, sizes.mapValues { Double($0) }, margin)
        (open, loads) = (map.openGroups, layout.capacities.map { _ in 0 })
        for shard in map.shardIDs where sizes[shard, default: 0] > 0 {
            carry(shard, from: .none, to: map.destination(shard))
            if map[shard].move == nil, !map.pinned.contains(shard) {
                movable[map[shard].gid, default: []].append(shard)
            }
        }
    }

    private var cost: Double { zip(loads, layout.capacities).reduce(0) { $0 + $1.0 * $1.0 / $1.1 } }

    func isOff(by within: Double, slack: Double = 0) -> Bool {
        let fullness = loads.reduce(0, +) / layout.capacities.reduce(0, +)
        return zip(loads, layout.capacities).contains { abs($0 - fullness * $1) > max(slack, fullness * $1 * within) }
    }

    func canSpare(_ move: PlannedMove, within: Double) -> Bool {
        var without = self
        without.carry(move.shard, from: move.to, to: move.from)
        return without.cost <= cost || !without.isOff(by: within)
    }

    /// Proportional to the fall of the cost. It is 0 unless, halfway through the move, the sources are fuller than the
    /// targets by the margin.
    private func gain(of size: Double, from sources: [Int], to targets: [Int]) -> Double {
        let giving = sources.reduce(0) { $0 + (loads[$1] - size / 2) / layout.capacities[$1] }
        let taking = targets.reduce(0) { $0 + (loads[$1] + size / 2) / layout.capacities[$1] }
        return giving > taking * (1 + margin) ? size * (giving - taking) : 0
    }

    /// Every migration freezes its shard. Small shards stay if even together they are within the margin of their group.
    private func worthMoving(from gid: GroupID, except moved: Set<ShardID>) -> [(shard: ShardID, size: Double)] {
        let shards = (movable[gid] ?? []).filter { !moved.contains($0) }.map {
            (shard: $0, size: sizes[$0, default: 0])
        }
        let bound = margin * groupSizes[gid, default: 0]
        let small = shards.reduce(0) { $0 + ($1.size < bound ? $1.size : 0) }
        return small < bound ? shards.filter { $0.size >= bound } : shards
    }

    /// The score is the gain divided by the number of copies. Of equal moves, the smaller shard wins.
    func bestShardMove(after earlier: [PlannedMove], _ allows: (PlannedMove, [PlannedMove]) -> Bool)
        -> (move: PlannedMove, score: Double, size: Double)?
    {
        var best: (move: PlannedMove, score: Double, size: Double)?
        let moved = Set(earlier.map(\.shard))
        for source in open {
            let shards = worthMoving(from: source, except: moved)
            guard let old = layout.bins[source], !shards.isEmpty else { continue }
            for target in open {
                guard let new = layout.bins[target], new.count == old.count else { continue }
                let (losing, gaining) = (old.filter { !new.contains($0) }, new.filter { !old.contains($0) })
                for (shard, size) in shards {
                    let score = gain(of: size, from: losing, to: gaining) / Double(new.count)
                    guard score > best?.score ?? 0 || (score == best?.score && size < best?.size ?? 0) else { continue }
                    let move = PlannedMove(shard: shard, from: source, to: target)
                    if allows(move, earlier) { best = (move, score, size) }
                }
            }
        }
        return best
    }

    func bestReplicaMove(above score: Double, _ allows: (LoadPlan.ReplicaMove) -> Bool) -> LoadPlan.ReplicaMove? {
        var best: (move: LoadPlan.ReplicaMove?, score: Double) = (nil, score)
        for (gid, bins) in layout.bins.sorted(by: { $0.key < $1.key }) {
            for target in loads.indices where !bins.contains(target) {
                for source in bins {
                    let score = gain(of: groupSizes[gid, default: 0], from: [source], to: [target])
                    let move = LoadPlan.ReplicaMove(gid: gid, from: source, to: target)
                    if score > best.score, allows(move) { best = (move, score) }
                }
            }
        }
        return best.move
    }

    mutating func carry(_ shard: ShardID, from source: GroupID, to target: GroupID) {
        let size = sizes[shard, default: 0]
        for (gid, change) in [(source, -size), (target, size)] {
            groupSizes[gid, default: 0] += change
            for bin in layout.bins[gid] ?? [] { loads[bin] += change }
        }
    }
}
