internal import Keyspace
internal import Sharding

/// Targets that are lost while a shard is frozen for them, and whose moves the administrator ends by force.
///
/// Only those that haven't begun to decide: force is allowed to lose what a target has acknowledged, and here nothing may be lost.
/// Once the map has ended the move they come back after all, with what they had staged.
struct TargetLosses {
    private(set) var deciding: Set<ShardEpoch> = []
    var last: (move: ShardEpoch, gid: GroupID)?

    mutating func proposed(_ command: GroupCommand) {
        switch command {
        case .activate(let shard, _), .reject(let shard): deciding.insert(shard)
        default: break
        }
    }
}

extension World {
    /// The target that is away now.
    var lostTarget: (move: ShardEpoch, gid: GroupID)? {
        losses.last.flatMap { maps.last?.row($0.move.shard)?.move?.epoch == $0.move.epoch ? $0 : nil }
    }

    /// A shard has been frozen just now.
    mutating func mayLoseTarget(of shard: ShardEpoch) {
        // The administrator needs its time.
        guard !isCalm, now + 3_000 < options.faultyTime, faults < options.faultsMax, chance(8) else { return }
        queue.schedule(.targetIsLost(shard), at: now + delay(20))
    }

    mutating func loseTarget(of shard: ShardEpoch) throws {
        guard lostTarget == nil, !losses.deciding.contains(shard), let move = maps.last?.row(shard.shard)?.move,
            move.epoch == shard.epoch, let target = groups.first(where: { $0.gid == move.to })
        else { return }
        note(nil, "group \(move.to) is lost, and \(shard) is frozen for it")
        (losses.last, faults) = ((shard, move.to), faults + 1)
        report.forced += 1
        model.allowForce(shard)
        for node in target.nodes { try crash(node, powerFails: true) }
    }
}
