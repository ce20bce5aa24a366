public import Keyspace

/// Which shards to move so that every group carries its part of something that differs from shard to shard: bytes, or
/// requests.
///
/// Nothing is moved as long as every group is near its part (`within`). Once one isn't, shards move until all are twice as
/// near, so that the next small change doesn't begin it anew. The shards that help most go first, which are the hot ones, and
/// none goes that the rest would do without. What is pinned or on the move stays, and a shard that alone is more than its
/// group's part isn't sent back and forth.
public struct LoadPlan: Sendable, Equatable {
    /// The largest first.
    public let moves: [PlannedMove]
    /// What each group carries, once what is on the move now has arrived, and after the moves.
    public let before: [GroupID: UInt64]
    public let after: [GroupID: UInt64]

    /// - Parameters:
    ///   - sizes: of the shards; one that is not named has nothing.
    ///   - within: how far from its part a group may be, as a fraction of that part.
    public init(_ map: ShardMap, sizes: [ShardID: UInt64], within: Double) {
        var balance = LoadBalance(map, sizes: sizes)
        before = balance.carried
        var planned: [PlannedMove] = []
        if balance.isOff(by: within) {
            // Each shard moves once at most.
            while balance.isOff(by: within / 2), let move = balance.best(besides: Set(planned.map(\.shard))) {
                balance.move(move)
                planned.append(move)
            }
            // Later moves may have made an earlier one needless.
            while let spared = planned.last(where: { balance.canSpare($0, within: within / 2) }) {
                balance.moveBack(spared)
                planned.removeAll { $0 == spared }
            }
        }
        after = balance.carried
        moves = planned.sorted { (sizes[$1.shard, default: 0], $0.shard) < (sizes[$0.shard, default: 0], $1.shard) }
    }
}

/// Who carries what, beside what each should.
private struct LoadBalance {
    private let sizes: [ShardID: UInt64]
    private let resting: [(shard: ShardID, gid: GroupID)]
    /// Groups that take shards, in order, with their weights.
    private let open: [(gid: GroupID, weight: Double)]
    private let parts: [GroupID: Double]
    private(set) var carried: [GroupID: UInt64] = [:]

    init(_ map: ShardMap, sizes: [ShardID: UInt64]) {
        self.sizes = sizes
        let gids = map.openGroups
        open = gids.map { ($0, Double(map.groups[$0]?.weight.rawValue ?? 0)) }
        for gid in map.groups.keys { carried[gid] = 0 }
        for shard in map.shardIDs {
            let gid = map.destination(shard)
            if gid != .none { carried[gid, default: 0].add(sizes[shard, default: 0]) }
        }
        resting = map.shardIDs.filter { map[$0].move == nil && !map.pinned.contains($0) && gids.contains(map[$0].gid) }
            .map { ($0, map[$0].gid) }
        let all = gids.reduce(0.0) { [carried] in $0 + Double(carried[$1, default: 0]) }
        let weights = open.reduce(0.0) { $0 + $1.weight }
        parts = Dictionary(uniqueKeysWithValues: open.map { ($0.gid, weights > 0 ? all * $0.weight / weights : 0) })
    }

    private func excess(_ gid: GroupID) -> Double { Double(carried[gid, default: 0]) - parts[gid, default: 0] }

    func isOff(by within: Double) -> Bool { open.contains { abs(excess($0.gid)) > parts[$0.gid, default: 0] * within } }

    /// 0 if every group has exactly its part. Groups with twice the weight may be twice as far off.
    var deviation: Double { open.reduce(0) { $0 + excess($1.gid) * excess($1.gid) / $1.weight } }

    func canSpare(_ move: PlannedMove, within: Double) -> Bool {
        var without = self
        without.moveBack(move)
        return without.deviation <= deviation || !without.isOff(by: within)
    }

    /// The move to the emptiest group that brings all nearest to their parts; of equals the smallest. `nil`: none does.
    func best(besides moved: Set<ShardID>) -> PlannedMove? {
        func fullness(_ group: (gid: GroupID, weight: Double)) -> Double { excess(group.gid) / group.weight }
        guard let taker = open.min(by: { fullness($0) < fullness($1) }) else { return nil }
        let weights = Dictionary(uniqueKeysWithValues: open.map { ($0.gid, $0.weight) })
        var best: (move: PlannedMove, gain: Double, size: Double)?
        for (shard, gid) in resting where gid != taker.gid && !moved.contains(shard) {
            let size = Double(sizes[shard, default: 0])
            let (giver, weight) = (excess(gid), weights[gid, default: 1])
            let gain =
                (giver * giver - (giver - size) * (giver - size)) / weight
                + (excess(taker.gid) * excess(taker.gid) - (excess(taker.gid) + size) * (excess(taker.gid) + size))
                / taker.weight
            if gain > best?.gain ?? 0 || (gain == best?.gain && size < best?.size ?? 0) {
                best = (PlannedMove(shard: shard, from: gid, to: taker.gid), gain, size)
            }
        }
        return best?.move
    }

    mutating func move(_ move: PlannedMove) { carry(move.shard, from: move.from, to: move.to) }
    mutating func moveBack(_ move: PlannedMove) { carry(move.shard, from: move.to, to: move.from) }

    private mutating func carry(_ shard: ShardID, from giver: GroupID, to taker: GroupID) {
        let size = sizes[shard, default: 0]
        carried[giver, default: 0] -= min(size, carried[giver, default: 0])
        carried[taker, default: 0].add(size)
    }
}

extension UInt64 {
    /// What nodes say of themselves may be anything.
    fileprivate mutating func add(_ other: UInt64) {
        let (sum, isTooLarge) = addingReportingOverflow(other)
        self = isTooLarge ? .max : sum
    }
}
