package import Keyspace

/// Decides whether a host's replicas are complete, so that another host may stop.
///
/// A fault that all hosts share, such as a group without a quorum, does not count against an intact replica.
package struct HostReadiness: Sendable {
    /// Alarms about the replica itself. The others concern its whole group.
    private static let disablingAlarms: Set<NodeStatus.Alarm.Kind> = [
        .damagedShard, .unverifiedSnapshot, .unsupportedEntry, .invalidCertificate,
    ]

    package let registry: HostRegistry
    package let host: ManagedHost

    /// Fails until the controller has registered the host.
    package init?(of id: HostID, in registry: HostRegistry) {
        guard let host = registry[host: id] else { return nil }
        (self.registry, self.host) = (registry, host)
    }

    /// The controller, and the groups that may hold data.
    package var groups: [ManagedGroup] { registry.groups.filter { $0.isJoined && !$0.addresses.isEmpty } }

    /// Includes the replicas that were lost with an earlier directory at the host's address.
    package func replicas(of group: ManagedGroup) -> [ManagedReplica] {
        group.replicas.filter { $0.state.runs && registry[host: $0.host]?.address == host.address }
    }

    /// - Parameters:
    ///   - statuses: of the host's replicas and the leader, or of all members that respond.
    ///   - earlier: a previous sample, whose commit index suffices. Under load, no replica has applied the current one.
    package func problems(of group: ManagedGroup, statuses: [NodeStatus], earlier: [NodeStatus]? = nil) -> [String] {
        let committed = (earlier ?? statuses).map(\.commitIndex).max() ?? 0
        return replicas(of: group).compactMap { replica in
            problem(of: replica, in: group, statuses, committed).map { "replica \(replica.name): \($0)" }
        }
    }

    /// For a group without a leader. The registry does not show whether a joining or leaving replica votes.
    private func possibleVoters(of group: ManagedGroup, _ statuses: [NodeStatus]) -> [UInt64] {
        let reported = statuses.max { $0.lastApplied < $1.lastApplied }?.members.filter(\.isVoter).map(\.id) ?? []
        return group.replicas.filter { $0.state == .member || $0.state.runs && reported.contains($0.id) }.map(\.id)
    }

    private func problem(
        of replica: ManagedReplica, in group: ManagedGroup, _ statuses: [NodeStatus], _ committed: UInt64
    ) -> String? {
        let leader = statuses.leader
        let voters = leader?.members.filter(\.isVoter).map(\.id) ?? possibleVoters(of: group, statuses)
        let isSurplus = !voters.contains(replica.id) && voters.count >= registry.settings.replicas
        guard replica.host == host.id else {
            return isSurplus && leader != nil ? nil : "it was lost with the host's directory, and is not replaced yet"
        }
        // The replacement of a dead voter is no additional learner.
        let dead = leader?.members.filter(\.isInactive).map(\.id) ?? voters.filter { !statuses.map(\.id).contains($0) }
        if isSurplus, !dead.contains(where: { $0 == replica.replaces }) { return nil }
        let hasQuorum = leader != nil || 2 * statuses.count { voters.contains($0.id) } > voters.count
        guard let own = statuses.first(where: { $0.id == replica.id }) else {
            // Keys are served without the controller, so the loss of all its replicas must leave the hosts ready.
            return group.gid == .controller && statuses.isEmpty ? nil : "it does not respond"
        }
        if let obstacle = own.obstacle { return obstacle.sentence }
        if let alarm = own.alarms.first(where: { Self.disablingAlarms.contains($0.kind) }) {
            return "it has the alarm \(alarm.kind.rawValue)"
        }
        guard own.takesPart, own.role != .learner, voters.contains(own.id) else { return "it has no vote yet" }
        if leader != nil, own.namedLeader == nil { return "it has no contact with its leader" }
        // A missing replica is rebuilt on its own host, and may return meanwhile. Stopping the host would take both votes.
        if registry.settings.replicas > 1,
            let other = replicas(of: group).first(where: {
                $0.id > replica.id && ($0.state == .joining || voters.contains($0.id))
            })
        {
            return "it still votes beside \(other.name) on the same host"
        }
        return hasQuorum && own.lastApplied < committed
            ? "it is \(counted(committed - own.lastApplied, "entry")) behind" : nil
    }
}

extension [NodeStatus] {
    /// Among the statuses of one group, the leader with the highest term.
    package var leader: NodeStatus? { filter { $0.role == .leader }.max { $0.term < $1.term } }
}
