internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The scenario `rolling-wipe`: an orchestrator stops or wipes a host whenever all hosts are ready.
///
/// It trusts `HostReadiness` alone. Crashes and network faults continue beside it, and no other fault destroys a disk.
extension World {
    private static let probeInterval: UInt64 = 50

    mutating func replaceNextHost() throws {
        // Hosts are rarely all ready during the other faults. Leaders are due after half of the healing time.
        guard now < options.faultyTime + options.healingTime / 3 else { return }
        queue.schedule(.hosts { try $0.replaceNextHost() }, at: now + Self.probeInterval)
        let machines = managed.machines.filter { !$0.isDestroyed }
        guard now >= managed.restoringUntil, maps.last?.groups.isEmpty == false,
            expectedGroups.allSatisfy({ leader(of: $0) != nil }),
            machines.allSatisfy({ isReady($0) }), let machine = machines.randomElement(using: &random)
        else { return }
        try checkAllVotersExist()
        if isCalm, managed.restored.isEmpty, chance(50) { return restoreOlderDisk(of: machine) }
        guard chance(70) else { return try cutPower(of: machine, for: delay(1_500)) }
        try destroy(machine)
        report.hostsLost += 1
        addHost(zone: machine.report.zone, address: machine.report.address)
    }

    /// All hosts become ready again, or a rolling update would never finish.
    mutating func checkHostsAreReady() throws {
        for machine in managed.machines where !machine.isDestroyed && !isReady(machine) {
            try violate("host \(machine.report.id) is unready long after healing")
        }
    }

    /// Each host judges by its own copy of the registry, and reaches the nodes that its replica reaches.
    private mutating func isReady(_ machine: ManagedHosts.Machine) -> Bool {
        guard machine.downUntil <= now, let registry = machine.registry,
            let readiness = HostReadiness(of: machine.report.id, in: registry)
        else { return false }
        return readiness.groups.allSatisfy { group in
            guard let caller = readiness.replicas(of: group).last.map(node(of:)) else { return true }
            let statuses = group.addresses.compactMap { status(at: $0, for: caller) }.filter { $0.gid == group.gid }
            return readiness.problems(of: group, statuses: statuses).isEmpty
        }
    }

    private func checkAllVotersExist() throws {
        let intact = Set(managed.machines.filter { !$0.isDestroyed }.map(\.report.id))
        for gid in expectedGroups {
            for voter in try committedMembership(of: gid).voters
            where managed.registry[group: gid]?[replica: voter.rawValue]?.host.map(intact.contains) != true {
                try violate("all hosts are ready, although voter \(voter) of group \(gid) is lost")
            }
        }
    }
}
