internal import Engines
internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// An old disk copy starts a second history of every group on three hosts:
///
///     C stops, B is copied ─> A and B acknowledge writes ─> both stop ─> the copy of B and C elect leaders ─> A returns
///
/// The checkers follow the second history, and `ManagedHosts.lostWrites` names the replicas that have the first.
extension World {
    private static let forkPollInterval: UInt64 = 20
    /// Longer than any step of the fork.
    private static let forkOutage: UInt64 = 20_000

    mutating func forkHistory(then next: @escaping (inout World) throws -> Void) throws {
        let machines = liveMachines.shuffled(using: &random)
        let (witness, copied, absent) = (machines[0], machines[1], machines[2])
        try cutPower(of: absent, for: Self.forkOutage)
        let copies = copied.supervision.keys.sorted().compactMap { node in
            nodes[node].disk.copy().map { (node: node, disk: $0) }
        }
        guard !copies.isEmpty else { return absent.downUntil = 0 }
        let (earlier, registry, copiedRegistry) = (self, managed.registry, copied.registry)
        let restore: (inout World) throws -> Void = { world in
            let held = witness.supervision.keys.sorted()
            for machine in [witness, copied] { try world.cutPower(of: machine, for: Self.forkOutage) }
            for client in world.clients.prefix(world.knobs.clients) { try world.crash(client) }
            for copy in copies { world.nodes[copy.node].disk.restore(copy.disk) }
            let first = try held.map { (node: $0, entries: try world.appliedEntries(of: $0)) }
            world.resetCheckers(to: earlier)
            (world.managed.registry, world.managed.memberships, world.managed.health) = (registry, [:], nil)
            (witness.registry, copied.registry) = (copiedRegistry, copiedRegistry)
            // Messages of the first history have arrived by then.
            for machine in [copied, absent] { machine.downUntil = world.now + 100 + world.delay(300) }
            world.managed.forked = Set(held)
            world.report.forks += 1
            try world.restart(witness, holding: first, then: next)
        }
        queue.schedule(.hosts(restore), at: now + 1_000 + delay(1_500))
    }

    private func appliedEntries(of node: Int) throws -> [Entry] {
        guard let layout = nodes[node].layout else { return [] }
        let view = try nodes[node].disk.durable()
        defer { view.close() }
        let applied = try GroupStorageRows.load(layout, in: view).applied.position.index
        return groups[nodes[node].group].knowledge.committed.map(\.entry).filter { $0.index <= applied }
    }

    /// Waits until the second history has begun in every group.
    private mutating func restart(
        _ witness: ManagedHosts.Machine, holding first: [(node: Int, entries: [Entry])],
        then next: @escaping (inout World) throws -> Void
    ) throws {
        let leaders = expectedGroups.map { leader(of: $0).flatMap { nodes[$0].shell?.driver.core } }
        guard leaders.allSatisfy({ $0?.hasCommittedInTerm == true && $0?.applied == $0?.commit }) else {
            return queue.schedule(
                .hosts { try $0.restart(witness, holding: first, then: next) }, at: now + Self.forkPollInterval)
        }
        for (node, entries) in first {
            let second = groups[nodes[node].group].knowledge
            guard entries.contains(where: { $0.kind == .command && second[$0.index]?.entry != $0 }) else { continue }
            note(node, "has writes that its group has lost")
            managed.lostWrites[node] = entries.last?.index
        }
        witness.downUntil = now + delay(pick([100, 3_000]))
        try next(&self)
    }

    mutating func compareDirectory(of node: Int, with forkPoints: [ForkPoint]) throws {
        guard managed.diverged[node] == nil, let layout = nodes[node].layout else { return }
        let view = try nodes[node].disk.durable()
        defer { view.close() }
        guard (try? layout.contradicts(forkPoints.map(\.position), in: view)) == true else { return }
        report.divergedBeforeDeletion += 1
        try setAsideDivergedCopy(node)
    }

    /// Stops the replica, and renames its directory as `ReplicaProcess` does.
    mutating func setAsideDivergedCopy(_ node: Int) throws {
        guard managed.forked.contains(node), let machine = liveMachines.first(where: { $0.supervision[node] != nil }),
            let replica = managed.registry[group: nodes[node].group]?[replica: nodes[node].id.rawValue]
        else { try violate("\(nodes[node].name) has committed entries that its leader lacks") }
        note(node, "is set aside")
        try crash(node, powerFails: false)
        let name = replica.name + ManagedReplica.divergedSuffix
        machine.oldDirectories.insert(name)
        managed.outdated.insert(node)
        managed.diverged[node] = name
        report.divergedCopies += 1
    }
}
