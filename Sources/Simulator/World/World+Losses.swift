internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Targets that are lost while a shard is frozen for them, and whose moves the administrator ends by force. Once the map has ended
/// the move they come back after all, with what they had staged or activated.
///
/// Force is allowed to lose what a target has acknowledged. Where nothing may be lost (`Knobs.losesData`), a target that has begun to
/// decide is lost only before a client has asked it for the shard and before it has asked its source to collect. It stays away until
/// the source serves again, and no client reaches its copy of the shard until it has given that up.
struct TargetLosses {
    /// Moves whose target has proposed a decision.
    private(set) var deciding: [ShardEpoch: GroupID] = [:]
    /// Those of them of which force might lose something.
    private(set) var binding: Set<ShardEpoch> = []
    var last: (move: ShardEpoch, gid: GroupID)?
    /// When a group has lost all its disks. Nothing else is lost for good afterwards.
    var groupLostAt: UInt64?
    var replicas: [LostReplica] = []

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

    /// The administrator needs its time.
    private var mayLose: Bool {
        !isCalm && now + 3_000 < options.faultyTime && faults < options.faultsMax && losses.groupLostAt == nil
            && !options.usesRedis && !isManaged && !options.takesCuts && (!options.archivesLog || options.seed % 6 == 2)
    }

    /// A shard has been frozen just now, or its target has proposed a decision.
    mutating func mayLoseTarget(of shard: ShardEpoch) {
        if mayLose, chance(6) { queue.schedule(.targetIsLost(shard), at: now + delay(20)) }
        mayLoseData(of: shard)
    }

    /// A move takes a step.
    mutating func mayLoseData(of shard: ShardEpoch) {
        guard knobs.losesData, mayLose, let move = maps.last?.row(shard.shard)?.move, chance(12) else { return }
        let event: Event = chance(60) ? .targetIsLost(shard) : .groupIsLost(chance(50) ? move.from : move.to)
        queue.schedule(event, at: now + delay(pick([5, 30, 100])))
    }

    mutating func loseTarget(of shard: ShardEpoch) throws {
        guard absentTarget == nil, losses.groupLostAt == nil, knobs.losesData || !losses.binding.contains(shard),
            let move = maps.last?.row(shard.shard)?.move, move.epoch == shard.epoch,
            let target = groups.first(where: { $0.gid == move.to })
        else { return }
        let hasDecided = losses.deciding[shard] != nil
        if hasDecided {
            guard model.overrule(shard, at: move.to) else { return }
            report.overruled += 1
        }
        note(nil, "group \(move.to) is lost, and \(shard) is on its way there" + (hasDecided ? ": it has decided" : ""))
        (losses.last, faults) = ((shard, move.to), faults + 1)
        report.forced += 1
        model.allowForce(shard)
        for node in target.nodes { try crash(node, powerFails: true) }
    }
}

/// Groups that lose all their disks, are founded anew and given up; and what losses mean for histories.
extension World {
    /// The group that the map knows by disks that are lost, once the administrator has noticed.
    var lostGroup: GroupID? {
        guard let lostAt = losses.groupLostAt, now >= lostAt + 300 else { return nil }
        return groups.first { group in
            maps.last?.groups[group.gid].map { !$0.identity.isEmpty && $0.identity != group.identity } ?? false
        }?.gid
    }

    /// A lost target whose last report has ended its move leaves nothing to force: it is given up.
    mutating func giveLostTargetUp(by map: ShardMap) {
        guard let (move, gid) = losses.last, absentTarget != nil, lostTarget == nil, map[move.shard].gid == gid else {
            return
        }
        queue.schedule(.groupIsLost(gid), at: now)
    }

    mutating func loseGroup(_ gid: GroupID) throws {
        guard losses.groupLostAt == nil, let map = maps.last else { return }
        if let (move, target) = losses.last, absentTarget != nil {
            guard gid == target, lostTarget == nil, map[move.shard].gid == gid else { return }
            losses.last = nil
        }
        note(nil, "group \(gid) loses all its disks")
        (losses.groupLostAt, faults) = (now, faults + 1)
        report.groupsLost += 1
        try keepLostReplicas(of: gid)
        for node in groups[gid].nodes { try wipe(node) }
        let arriving = map.moves.filter { $0.move.to == gid }.map { ShardEpoch(shard: $0.shard, epoch: $0.move.epoch) }
        model.lose(gid, arriving: arriving)
        (groups[gid].knowledge, groups[gid].ailing) = (GroupKnowledge(), nil)
        expiries.logTimes[gid] = nil
        expiries.finalized.remove(gid)
        foundAnew(gid)
    }

    /// A shard is served again as it was earlier. For whoever reads it, somebody has written at this moment what it has now; so
    /// anything else that is missing, or comes back, is still found.
    ///
    /// - Parameter lost: writes that were executed since.
    mutating func noteSetback(of shard: ShardID, lost: [ClusterHistory.Stamp]) throws {
        expiries.promises[shard] = nil
        guard knobs.losesData else {
            if !lost.isEmpty { try violate("shard \(shard) has lost \(lost.count) writes") }
            return
        }
        note(nil, "shard \(shard) is served again, without \(lost.count) writes")
        report.writesLost += lost.count
        forget(lost, of: subjects.filter { Slot.shard(of: names($0)[0], shardCount: knobs.shardCount) == shard })
    }

    /// Records in the history that these subjects have lost the writes, and now have the model's values.
    mutating func forget(_ lost: [ClusterHistory.Stamp], of own: [Int]) {
        let lost = Set(lost.compactMap { history.writes[$0] })
        for (id, operation) in history.operations.enumerated() {
            guard operation.key.map(own.contains) == true, !operation.call.isRead else { continue }
            if lost.contains(id) {
                history.forgetExecution(of: id)
            } else if !operation.isExecuted, promised.removeValue(forKey: id) != nil || operation.outcome == .open {
                history.operations[id].mayBeLost = true
            }
        }
        for subject in own { noteWritten(subject, names(subject), began: takeNumber()) }
    }
}
