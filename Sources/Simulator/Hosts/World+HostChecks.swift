internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

extension World {
    /// The groups that must work at the end. The planner stops those that have left the shard map.
    var expectedGroups: [GroupID] {
        groups.map(\.gid).filter { !isManaged || $0 == .controller || maps.last?.groups[$0] != nil }
    }

    /// The membership after all entries that any replica has applied.
    func committedMembership(of gid: GroupID) throws -> Membership {
        var known = managed.memberships[gid] ?? (0, groups[gid].record?.membership ?? .none)
        for entry in groups[gid].knowledge.committed[known.entries...].map(\.entry) where entry.kind == .membership {
            let change = try MembershipChange(encoded: entry.payload)
            known.membership = (try? known.membership.applying(change, at: entry.index)) ?? known.membership
        }
        managed.memberships[gid] = (groups[gid].knowledge.committed.count, known.membership)
        return known.membership
    }

    /// No group with data ever has fewer voters than it should, except after a forced recovery.
    func checkGroupSizes() throws {
        guard maps.last?.groups.isEmpty == false else { return }
        for gid in expectedGroups {
            let voters = try committedMembership(of: gid).voters.count
            let wanted = managed.registry.settings.replicas
            // A learner that is promoted while the planner abandons it never counts.
            let reached = min(voters, managed.registry[group: gid]?.replicas.count { $0.state == .member } ?? 0)
            if reached >= wanted { managed.regrowing.remove(gid) }
            let floor = options.grows || pairsFaults ? min(wanted, max(managed.votersMin[gid] ?? 0, reached)) : wanted
            managed.votersMin[gid] = floor
            if voters < floor, !managed.regrowing.contains(gid) {
                try violate("group \(gid) has shrunk to \(voters) voters")
            }
        }
    }

    func checkDeletion(of node: Int) throws {
        note(node, "is deleted")
        try checkIsNotOnlyCopy(node)
        let gid = nodes[node].group
        if expectedGroups.contains(gid), try committedMembership(of: gid).isVoter(nodes[node].id) {
            try violate("the directory of the voter \(nodes[node].name) is deleted")
        }
    }

    /// Every group has one replica in each zone, on hosts that run, and the hosts of a zone share its load.
    mutating func checkPlacement() throws {
        guard isManaged else { return }
        try checkLossIsReported()
        if options.grows { return try checkGrowthEnded() }
        if pairsFaults { return try checkFaultPairEnded() }
        if !options.recoversHost { try checkBackupsResumed() }
        if let activity = managed.activities.first {
            try violate("placement has not finished: \(activity.subject): \(activity.text)")
        }
        try checkHealthRecovers()
        if options.wipesReadyHosts { try checkHostsAreReady() }
        let running = Set(managed.machines.filter { !$0.isDestroyed }.map(\.report.id))
        let hosts = managed.registry.hosts.filter { $0.state == .active && running.contains($0.id) }
        var load: [HostID: Int] = [:]
        for gid in expectedGroups {
            let members = try committedMembership(of: gid).members
            let places = members.compactMap { member in
                hosts.first { $0.id == managed.registry[group: gid]?[replica: member.id.rawValue]?.host }
            }
            if members.count != ManagedHosts.replicas || Set(places.map(\.zone)).count != ManagedHosts.replicas {
                try violate("group \(gid) ends on \(members.map(\.address)), in the zones \(places.map(\.zone))")
            }
            for place in places where gid != .controller { load[place.id, default: 0] += 1 }
        }
        for host in hosts {
            if !hasSmallDisk(host.id),
                hosts.contains(where: { $0.zone == host.zone && load[$0.id] ?? 0 > (load[host.id] ?? 0) + 1 })
            {
                try violate("host \(host.id) ends with less than its share of replicas")
            }
            if let left = managed.registry.replicas(on: host.id).first(where: { $0.state != .member }) {
                try violate("host \(host.id) ends with the \(left.state) replica \(left.name)")
            }
        }
    }
}
