internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// The scenario `stalled-voter`: a voter on a full disk blocks the verification of another voter's snapshot.
extension World {
    /// Marks one follower as if it had installed an unverified snapshot.
    ///
    /// Odd seeds do so before the stalled voter's replacement joins, whose snapshot is then unverified too.
    mutating func markPeerUnverified(of stalled: Int) throws {
        let gid = nodes[stalled].group
        guard gid != .controller, isHealed, !managed.markedGroups.contains(gid) else { return }
        let voters = try voterNodes(of: gid)
        guard voters.contains(stalled), voters.count == ManagedHosts.replicas + (options.seed % 2 == 0 ? 1 : 0),
            voters.allSatisfy({ (try? marks($0))?.names.isEmpty == true }), !hasSilentDamage(gid),
            let peer = voters.first(where: { $0 != stalled && nodes[$0].shell?.driver.core.isLeader == false }),
            let applied = nodes[peer].shell?.driver.core.applied, options.plant == nil
        else { return }
        managed.markedGroups.insert(gid)
        try nodes[peer].process?.integrity.markUnverified(at: applied)
        nodes[peer].stagedAt = now
    }

    /// The node's replacement has joined, and at most half of the other voters have verified copies.
    mutating func isNeededForVerification(_ node: Int) throws -> Bool {
        let voters = try voterNodes(of: nodes[node].group)
        guard voters.contains(node), voters.count > ManagedHosts.replicas,
            2 * voters.count(where: { $0 != node && (try? marks($0))?.unverifiedAt != nil }) >= voters.count - 1
        else { return false }
        note(node, "is needed for verification")
        report.stalledVotersNeeded += 1
        return true
    }

    /// A voter on a full disk that still responds is removed only if two other voters have verified copies.
    mutating func checkStalledRemoval(_ action: ReplicaPlan.Action, _ statuses: [NodeStatus]) throws {
        let group = statuses.filter { $0.gid == action.gid }
        guard case .remove(let id) = action.kind, group.contains(where: { $0.id == id && $0.isShortOfSpace }),
            let voters = group.first(where: { $0.address == action.leader })?.members.filter(\.isVoter),
            voters.contains(where: { $0.id == id && !$0.isInactive })
        else { return }
        let others = group.filter { status in status.id != id && voters.contains { $0.id == status.id } }
        let verified = others.count(where: \.alarms.isEmpty)
        if verified < 2 { try violate("group \(action.gid) removes node \(id), and keeps \(verified) verified copies") }
        guard verified < others.count else { return }
        note(at: action.leader, "removes the stalled voter \(id) although another voter has an alarm")
        report.stalledVotersRemoved += 1
    }
}
