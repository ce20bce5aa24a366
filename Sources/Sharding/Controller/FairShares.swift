internal import Keyspace

/// How many shards each group is to have: the part of all that its weight is of all weights, rounded down or up.
///
/// What is pinned to a group stays there. Where that is more than its share, the group has nothing else, and the others share
/// what is left.
struct FairShares {
    private struct Share {
        /// The group's part is `shards * weight / weights`.
        var weight: Int
        /// Its pins fill it: it is to have so many, and no other.
        var pinned: Int?
    }

    private var shares: [GroupID: Share] = [:]
    /// Of all groups that share, and what they share.
    private var weights = 0
    private var shards: Int

    /// - Parameters:
    ///   - shards: how many the groups have together.
    ///   - groups: weights above 0, and how many of the shards are pinned to the group.
    init(of shards: Int, among groups: [(gid: GroupID, weight: GroupWeight, pinned: Int)]) {
        self.shards = shards
        for group in groups {
            shares[group.gid] = Share(weight: Int(group.weight.rawValue))
            weights += Int(group.weight.rawValue)
        }
        // What one group has too many of is missing in the shares of the others, whose pins may fill these then.
        while let full = groups.first(where: { shares[$0.gid]?.pinned == nil && excess(of: $0.pinned, in: $0.gid) > 0 })
        {
            shares[full.gid]?.pinned = full.pinned
            self.shards -= full.pinned
            weights -= Int(full.weight.rawValue)
        }
    }

    /// How far a group with so many shards is above its share, or below it if that is negative. A whole shard counts `shard`,
    /// so that there are no fractions.
    func excess(of count: Int, in gid: GroupID) -> Int {
        guard let share = shares[gid] else { return 0 }
        if let pinned = share.pinned { return (count - pinned) * shard }
        return count * weights - shards * share.weight
    }

    /// What a whole shard counts.
    private var shard: Int { max(weights, 1) }

    /// Whether a shard is to go from one group to the other: one of them has a whole shard too many or too few, and the other
    /// isn't off to the same side. So no more shards move than must.
    func isWorthMoving(fromExcess giver: Int, toExcess taker: Int) -> Bool {
        (taker <= -shard && giver > 0) || (giver >= shard && taker < 0)
    }
}
