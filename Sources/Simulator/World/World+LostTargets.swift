internal import Keyspace
internal import Sharding

/// Targets that are lost while a shard is frozen for them, and whose moves the administrator ends by force. Once the map has ended
/// the move they come back after all, with what they had staged or activated.
///
/// Force is allowed to lose what a target has acknowledged, and here nothing may be lost. So a target that has begun to decide is lost
/// only before a client has asked it for the shard and before it has asked its source to collect; it stays away until the source
/// serves again; and no client reaches its copy of the shard until it has given that up.
struct TargetLosses {
    /// Moves whose target has proposed a decision.
    private(set) var deciding: [ShardEpoch: GroupID] = [:]
    /// Those of them of which force might lose something.
    private(set) var binding: Set<ShardEpoch> = []
    var last: (move: ShardEpoch, gid: GroupID)?

    /// - Returns: The move that it decides.
    mutating func proposed(_ command: GroupCommand, by gid: GroupID) -> ShardEpoch? {
        switch command {
        case .activate(let shard, _), .reject(let shard):
            deciding[shard] = gid
            return shard
        default: return nil
        }
    }

    mutating func asked(_ gid: GroupID, for shard: ShardID) {
        binding.formUnion(deciding.filter { $0.key.shard == shard && $0.value == gid }.keys)
    }

    mutating func collects(_ shard: ShardEpoch) { binding.insert(shard) }
}

extension World {
    /// The target that is lost, until the map has ended its move.
    var lostTarget: (move: ShardEpoch, gid: GroupID)? {
        losses.last.flatMap { maps.last?.row($0.move.shard)?.move?.epoch == $0.move.epoch ? $0 : nil }
    }

    /// The target that is away now.
    var absentTarget: GroupID? {
        guard let (move, gid) = losses.last else { return nil }
        return lostTarget != nil || losses.deciding[move] != nil && model.isFrozen(move) ? gid : nil
    }

    /// A shard has been frozen just now, or its target has proposed a decision.
    mutating func mayLoseTarget(of shard: ShardEpoch) {
        // The administrator needs its time.
        guard !isCalm, now + 3_000 < options.faultyTime, faults < options.faultsMax, chance(6) else { return }
        queue.schedule(.targetIsLost(shard), at: now + delay(20))
    }

    mutating func loseTarget(of shard: ShardEpoch) throws {
        guard absentTarget == nil, !losses.binding.contains(shard), let move = maps.last?.row(shard.shard)?.move,
            move.epoch == shard.epoch, let target = groups.first(where: { $0.gid == move.to })
        else { return }
        let hasDecided = losses.deciding[shard] != nil
        if hasDecided {
            guard model.overrule(shard, at: move.to) else { return }
            report.overruled += 1
        }
        note(nil, "group \(move.to) is lost, and \(shard) is frozen for it" + (hasDecided ? ": it has decided" : ""))
        (losses.last, faults) = ((shard, move.to), faults + 1)
        report.forced += 1
        model.allowForce(shard)
        for node in target.nodes { try crash(node, powerFails: true) }
    }
}
