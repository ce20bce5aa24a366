internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The disk of an extra host. It stays small or full after the faults end, so the planner must work around it.
struct SmallDisk {
    /// When another program takes all free space.
    enum Filling: CaseIterable {
        case never, duringRebuild, underMember
    }

    var capacityBytes: UInt64
    let filling: Filling
}

/// Disk space of managed hosts. Sizes are nominal, because simulated data is far below the planner's margins.
extension World {
    static let replicaBytes: UInt64 = 4 << 30
    /// Longer than the time between a host's reports. With the shorter one, a write succeeds now and then.
    private var stallTime: UInt64 { options.stallsVoter ? 1_000 : 150 }

    /// Three fifths of the runs, for every number of hosts and every cluster version.
    var modelsHostDisks: Bool {
        options.seed % 5 >= 2 && !options.wipesReadyHosts && !options.grows && !pairsFaults || options.stallsVoter
    }

    private var largeHostTime: UInt64 { options.faultyTime + options.healingTime / 3 }

    mutating func scheduleSmallHost() {
        guard modelsHostDisks else { return }
        var generator = SplitMix64(seed: ~options.seed)
        let filling = options.stallsVoter ? .underMember : SmallDisk.Filling.allCases[Int(options.seed % 5) - 2]
        // One replica fits, but not a second one or a conversion.
        let disk = SmallDisk(capacityBytes: Self.replicaBytes * 3 / 2, filling: filling)
        let zone = "z\(Int.random(in: 0..<3, using: &generator))"
        // Placement makes little progress during faults, so this begins near their end.
        let time = options.faultyTime + 2_000 - UInt64.random(in: 0...options.faultyTime / 4, using: &generator)
        queue.schedule(.hosts { $0.drain(zone, onto: disk) }, at: time)
    }

    /// The operator replaces a zone's hosts with one that is too small, and adds a large one later.
    private mutating func drain(_ zone: String, onto disk: SmallDisk) {
        guard maps.last?.groups.isEmpty == false else { return }
        let old = managed.machines.filter { $0.report.zone == zone && !$0.isDestroyed }
        managed.changes += old.map { .drain(host: $0.report.id) }
        addHost(zone: zone).smallDisk = disk
        // One host has too few ports for the replicas of a large zone.
        for _ in 0...old.count / 16 { queue.schedule(.hosts { $0.addHost(zone: zone) }, at: largeHostTime) }
    }

    /// Returns the host's free bytes, and stalls its replicas if there are none.
    mutating func measureDisk(of machine: ManagedHosts.Machine) throws -> UInt64 {
        guard var disk = machine.smallDisk else { return .max }
        // The operator requests conversions that do not fit, and cancels them later.
        machine.restarts = now >= largeHostTime ? [] : Set(machine.supervision.keys)
        let replicas = managed.registry.replicas(on: machine.report.id).filter(\.state.runs)
        let trigger: ManagedReplica.State = disk.filling == .duringRebuild ? .joining : .member
        if disk.filling != .never, disk.capacityBytes > 0, replicas.contains(where: { $0.state == trigger }) {
            note(at: machine.report.id, "its disk is full for good")
            report.hostsFilled += 1
            disk.capacityBytes = 0
            machine.smallDisk = disk
        }
        let used = UInt64(replicas.count { $0.state != .joining }) * Self.replicaBytes
        guard used >= disk.capacityBytes else { return disk.capacityBytes - used }
        // The operator frees a little space while a group has no quorum without this host, or needs its copy.
        for node in replicas.map(node(of:)) where try hasQuorum(without: node) && !isNeededForVerification(node) {
            nodes[node].fullUntil = max(nodes[node].fullUntil, now + stallTime)
            if options.stallsVoter { try markPeerUnverified(of: node) }
        }
        return 0
    }

    func voterNodes(of gid: GroupID) throws -> [Int] {
        try committedMembership(of: gid).voters.map { groups[gid].nodes[Int($0.rawValue)] }
    }

    private func hasQuorum(without node: Int) throws -> Bool {
        let voters = try voterNodes(of: nodes[node].group)
        return 2 * voters.count { $0 != node && nodes[$0].shell != nil } > voters.count
    }

    /// Every rebuild and conversion that a round starts must fit, according to the reports that the planner had.
    func checkSpace(for planned: HostRegistry, after stored: HostRegistry, _ statuses: [NodeStatus], on node: Int)
        throws
    {
        guard modelsHostDisks, planned != stored else { return }
        func isNew(_ replica: ManagedReplica) -> Bool { stored[group: replica.gid]?[replica: replica.id] == nil }
        func status(of replica: ManagedReplica) -> NodeStatus? {
            statuses.first { $0.gid == replica.gid && $0.id == replica.id }
        }
        for host in planned.hosts {
            guard let free = managed.planners[node]?.planner.report(of: host.id, now: now)?.freeBytes else { continue }
            let replicas = planned.replicas(on: host.id)
            for replica in replicas where planned[group: replica.gid]?.restarting == replica.id {
                if stored[group: replica.gid]?.restarting != replica.id, free < 2 * Self.replicaBytes {
                    try violate("\(replica.name) converts on host \(host.id), which has \(free >> 20) MiB free")
                }
            }
            guard let added = replicas.first(where: isNew) else { continue }
            if replicas.contains(where: { status(of: $0)?.isShortOfSpace == true }) {
                try violate("\(added.name) is placed on host \(host.id), where a replica is short of space")
            }
            let incoming = replicas.filter { $0.state == .joining && (isNew($0) || Self.hasLeader($0.gid, statuses)) }
            let needed = UInt64(incoming.count) * Self.replicaBytes
            if needed >= free {
                try violate("host \(host.id) receives \(needed >> 20) MiB of replicas, and has \(free >> 20) MiB free")
            }
        }
    }

    /// The planner learns a group's size only from a confirmed leader.
    private static func hasLeader(_ gid: GroupID, _ statuses: [NodeStatus]) -> Bool {
        let group = statuses.filter { $0.gid == gid }
        return group.contains { leader in
            leader.role == .leader && group.allSatisfy { $0.term == leader.term }
                && leader.members.allSatisfy { member in group.contains { $0.id == member.id } }
        }
    }

    func hasSmallDisk(_ host: HostID) -> Bool {
        managed.machines.contains { $0.report.id == host && $0.smallDisk != nil }
    }
}
