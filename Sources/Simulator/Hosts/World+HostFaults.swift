internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// Faults of whole hosts and zones, and the operator's commands. The faults of single nodes continue beside them.
extension World {
    mutating func injectHostFault() throws {
        let machines = managed.machines.filter { !$0.isDestroyed }
        guard !isHealed, let machine = machines.randomElement(using: &random) else {
            for machine in machines { machine.downUntil = 0 }
            return managed.changes.append(.resume)
        }
        queue.schedule(.hosts { try $0.injectHostFault() }, at: now + 500 + delay(2_000))
        guard faults < options.faultsMax, maps.last?.groups.isEmpty == false else { return }
        for flapping in machines where flapping.isFlapping { try cutPower(of: flapping, for: delay(1_500)) }
        let (id, zone) = (machine.report.id, machine.report.zone)
        let zoneMachines = machines.filter { $0.report.zone == zone }
        // Few moments allow the loss of a zone, so a third of the runs take the first one.
        let losesZone = options.seed % 3 == 0 && report.zonesLost == 0 && canLose(zoneMachines)
        switch losesZone ? 7 : Int.random(in: 0..<12, using: &random) {
        case 0: try cutPower(of: machine, for: delay(6_000))
        case 1: for other in machines { other.isFlapping = other === machine && !other.isFlapping }
        case 2: for other in zoneMachines { try cutPower(of: other, for: 4_000) }
        case 3, 4: if machines.count < options.hosts + 3 { addHost(zone: zone) }
        case 5, 6:
            guard canLose([machine]) else { return }
            try destroy(machine)
            report.hostsLost += 1
            addHost(zone: zone, address: chance(50) ? machine.report.address : nil)
        case 7:
            guard canLose(zoneMachines) else { return }
            report.zonesLost += 1
            for lost in zoneMachines {
                try destroy(lost)
                addHost(zone: zone)
                managed.changes.append(.remove(host: lost.report.id))
            }
        case 8:
            addHost(zone: zone)
            managed.changes.append(chance(50) ? .drain(host: id) : .remove(host: id))
        case 9: machine.restarts = Set(machine.supervision.keys)
        default: managed.changes.append(chance(20) ? .pause : .resume)
        }
    }

    mutating func cutPower(of machine: ManagedHosts.Machine, for duration: UInt64) throws {
        note(at: machine.report.id, machine.isDestroyed ? "is destroyed" : "is down for \(duration) ms")
        for node in machine.supervision.keys.sorted() { try crash(node, powerFails: true) }
        (machine.supervision, machine.backups, machine.downUntil) = ([:], nil, now + duration)
    }

    mutating func destroy(_ machine: ManagedHosts.Machine) throws {
        machine.isDestroyed = true
        managed.destroyed.formUnion(managed.registry.replicas(on: machine.report.id).map(node(of:)))
        try cutPower(of: machine, for: 0)
    }

    /// The nodes that no host will start again, but that count toward the quorum until their removal is applied.
    func lostVoters(of gid: GroupID) -> [Int] {
        let members = groups[gid].nodes
        return members.filter { node in
            (isRetired(node) || managed.destroyed.contains(node))
                && members.contains { nodes[$0].shell?.driver.core.membership.voters.contains(nodes[node].id) == true }
        }
    }

    /// No group may lose a second replica before the first is replaced.
    private func canLose(_ machines: [ManagedHosts.Machine]) -> Bool {
        let lost = Set((machines + managed.machines.filter(\.isDestroyed)).map(\.report.id))
        return managed.registry.groups.allSatisfy { group in
            let running = group.replicas.filter { $0.state.runs && $0.host.map(lost.contains) == true }.map(\.id)
            let affected = Set(running + lostVoters(of: group.gid).map { nodes[$0].id.rawValue }).count
            return affected == 0 || (affected == 1 && groups[group.gid].ailing == nil && !hasSilentDamage(group.gid))
        }
    }
}
