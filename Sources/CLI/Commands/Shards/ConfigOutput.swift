internal import Keyspace

/// A version of the shard map, as it is printed.
struct ConfigOutput: Encodable {
    struct Hold: Encodable {
        struct Waiting: Encodable {
            var shard: ShardID
            var to: GroupID
        }
        var holder: String
        var untilMs: UInt64
        /// Moves that start at the end.
        var waiting: [Waiting]
        /// The balance of the groups is made up at the end.
        var balanceWaits: Bool
    }
    struct Move: Encodable {
        var shard: ShardID
        var from: GroupID
        var to: GroupID
        var epoch: UInt64
        var phase: String
    }
    var config: UInt64
    var shardCount: Int
    var groups: [String: [String]]
    var shards: [GroupID]
    var moves: [Move]
    var movePriority: String
    /// Each group's part of the shards; 1 unless it was changed.
    var weights: [String: Double]
    /// Shards that balancing leaves where they are.
    var pinned: [ShardID]
    /// Only on managed hosts.
    var movedByOperator: [ShardID]?
    /// Groups that leave as soon as their last shard has moved away.
    var leaving: [GroupID]
    /// Moves are held.
    var hold: Hold?

    init(_ held: HeldMap) {
        let map = held.map
        config = map.number
        shardCount = map.shardCount
        groups = [:]
        weights = [:]
        for (gid, group) in map.groups {
            groups["\(gid)"] = group.addresses
            weights["\(gid)"] = Double(group.weight.rawValue) / 1_000
        }
        movePriority = map.movePriority.name
        pinned = map.pinned.sorted()
        movedByOperator = map.isPlacedBySize ? map.movedByOperator.sorted() : nil
        shards = map.shards.map(\.gid)
        leaving = map.groups.filter(\.value.isLeaving).keys.sorted()
        hold = held.hold.map { hold in
            Hold(
                holder: hold.holder, untilMs: hold.until,
                waiting: hold.waiting.sorted { $0.key < $1.key }.map { Hold.Waiting(shard: $0.key, to: $0.value) },
                balanceWaits: map.isBalancePending)
        }
        moves = map.moves.map { shard, move in
            Move(shard: shard, from: move.from, to: move.to, epoch: move.epoch, phase: phaseName(move.phase))
        }
    }
}

func phaseName(_ phase: ShardMap.Move.Phase) -> String {
    switch phase {
    case .moving: "Moving"
    case .collecting: "Collecting"
    case .rejected: "Rejected"
    case .aborting: "Aborting"
    }
}

func configText(_ config: HeldMap) -> String {
    let map = config.map
    var text = "config \(map.number), \(counted(map.shardCount, "shard")), \(counted(map.groups.count, "group"))\n"
    for (gid, group) in map.groups.sorted(by: { $0.key < $1.key }) {
        let weight = group.weight == .one ? "" : "  (weight \(group.weight))"
        text +=
            "group \(gid): \(group.addresses.joined(separator: ", "))\(weight)\(group.isLeaving ? "  (leaving)" : "")\n"
    }
    for shard in map.shardIDs {
        let row = map[shard]
        let move =
            row.move.map { move in
                let from = move.from == .none ? "given up" : "\(move.from)"
                return "  (\(phaseName(move.phase)): \(from) -> \(move.to), epoch \(move.epoch))"
            }
            ?? config.hold?.waiting[shard].map { "  (waits to move to group \($0))" } ?? ""
        let pin =
            map.pinned.contains(shard)
            ? "  (pinned)" : map.movedByOperator.contains(shard) ? "  (moved by an operator)" : ""
        text += "shard \(shard): \(row.gid == .none ? "none" : "group \(row.gid)")\(pin)\(move)\n"
    }
    return text
}
