internal import Keyspace

/// Some engines keep the pages of a migrated shard in their files, where the host's other groups cannot use them.
extension PlanningRound {
    private static let reclaimedBytesMin: Double = 32 * 1_048_576

    /// Compacts one replica whose free pages its host needs. If that is impossible, the replica moves to another host.
    mutating func reclaimSpace(in groups: [ManagedGroup]) {
        // Replicas of release 0.3.0 do not report a running compaction.
        guard plan.placement != nil else { return }
        let replicas = registry.groups.flatMap { group in group.members.map { (group, $0) } }
        for (group, replica) in replicas {
            // The request may not have arrived yet.
            let isStarting = balance.events[.compacted(replica: replica.name)].map {
                now < $0 + planner.timing.settleTime / 2
            }
            if isStarting == true || status(of: replica)?.isCompacting == true {
                return note(group.name, "compacting the replica on \(place(of: replica))")
            }
        }
        for (group, replica) in replicas where groups.contains(where: { $0.gid == group.gid }) {
            guard let status = status(of: replica), let disk = disks[replica.host], disk.groups > 1,
                let view = planner.views[group.gid]
            else { continue }
            let (unused, used) = (
                Double(status.reusableBytes), Double(status.storageBytes) - Double(status.reusableBytes)
            )
            guard unused > max(Self.reclaimedBytesMin, used / 4, disk.spare / 2) else { continue }
            let event = BalanceState.Event.compacted(replica: replica.name)
            // A compaction blocks the replica's writes, so the others must be a quorum.
            if wanted >= 3, used < disk.spare, let other = group.members(except: replica).first {
                if let time = balance.events[event], now < time + planner.timing.balanceInterval { continue }
                note(group.name, "compacting the replica on \(place(of: replica))")
                guard view.leader.id != replica.id else { return request(.transferLeadership(to: other.id), view) }
                balance.events[event] = now
                return request(.compact(address: replica.address), view)
            }
            if unused > disk.spare, let target = bestHost(for: group, replacing: replica),
                keepsZones(of: group, moving: replica, to: target)
            {
                return relocate(replica, of: group, to: target)
            }
        }
    }
}
