internal import Engines
internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The scenario `host-recovery`:
///
///     one host stops ─> the others continue ─> they are lost ─> `host recover` ─> they return or are replaced
///
/// The survivor stops when its logs have every entry that any replica has applied. The recovery resets the checkers to that
/// moment, so they accept the loss of later writes only.
extension World {
    private static let pollInterval: UInt64 = 20

    /// A fourth host gets replicas and groups that the recovered controller does not know, and is lost too.
    private var addsFourthHost: Bool { options.seed % 2 == 0 }

    mutating func scheduleHostLoss() {
        // Placement makes little progress during faults, so half of the runs with a fourth host begin at their end.
        let time = options.seed % 4 == 0 ? options.faultyTime : delay(options.faultyTime / 2)
        queue.schedule(.hosts { try $0.stopSurvivor() }, at: time)
    }

    private mutating func stopSurvivor() throws {
        guard now < options.faultyTime + options.healingTime / 4 else { return }
        let isServing = report.executed > 0 && groups.allSatisfy { $0.ailing == nil }
        if isServing, addsFourthHost, managed.machines.count == options.hosts { addHost(zone: "z0") }
        let awaitsGroup = addsFourthHost && knobs.shardCount > 1 && groups.count == expectedGroups.count
        guard isServing, !awaitsGroup, maps.last?.groups.count == 1,
            let survivor = try managed.machines.filter(canSurvive).randomElement(using: &random)
        else { return queue.schedule(.hosts { try $0.stopSurvivor() }, at: now + Self.pollInterval) }
        let absence = addsFourthHost ? delay(6_000) : pick([0, 300, 3_000])
        try cutPower(of: survivor, for: absence + 500)
        queue.schedule(.hosts { [earlier = self] in try $0.recover(survivor, stoppedIn: earlier) }, at: now + absence)
    }

    private func canSurvive(_ machine: ManagedHosts.Machine) throws -> Bool {
        let replicas = managed.registry.replicas(on: machine.report.id).filter(\.state.runs)
        guard replicas.map(\.gid) == expectedGroups, machine.registry == managed.registry else { return false }
        return try replicas.allSatisfy { replica in
            guard replica.state == .member, let last = groups[replica.gid].knowledge.committed.last?.entry else {
                return false
            }
            return try isDurable(LogPosition(index: last.index, term: last.term), on: node(of: replica))
        }
    }

    // MARK: - Recovery

    /// - Parameter earlier: only its checkers are read. It shares its nodes and hosts with this world.
    private mutating func recover(_ survivor: ManagedHosts.Machine, stoppedIn earlier: World) throws {
        guard let registry = survivor.registry else { return }
        let lost = managed.machines.filter { $0 !== survivor }
        for machine in lost {
            try destroy(machine)
            for replica in managed.registry.replicas(on: machine.report.id)
            where replica.state != .deletable && managed.directories[node(of: replica)] != nil {
                machine.oldDirectories.insert(replica.name)
                managed.setAside.insert(node(of: replica))
            }
        }
        report.hostsLost += lost.count
        // Their shard maps may be newer than that of the recovered controller.
        for client in clients.prefix(knobs.clients) { try crash(client) }
        let lostModel = model
        resetCheckers(to: earlier)
        let names = registry.hosts.map(\.id).filter { $0 != survivor.report.id }
        let plan = try HostRecovery(on: survivor.report.id, lost: names, in: registry)
        for replica in plan.replicas { try recover(replica, by: plan) }
        model.reserveVersions(of: lostModel)
        report.writesLost += lostModel.writes(missingFrom: model).count

        let known = Set(managed.registry.groups.flatMap(\.replicas).map(\.address))
        managed.forgotten = Set(
            nodes.indices.dropFirst(earlier.nodes.count).filter { !known.contains(nodes[$0].address) })
        try createNodes(of: managed.registry)
        for machine in lost {
            // One old replica of each group is no quorum, so one host may return at any time.
            let held = machine.registry?.replicas(on: machine.report.id).map(\.gid) ?? []
            let isEarly =
                machine === lost.first && Set(held).count == held.count && !addsFourthHost && managed.forgotten.isEmpty
            // The fourth host is first, so that the next replica IDs are those of its directories.
            let wait = addsFourthHost && machine === lost.last ? 0 : delay(3_000)
            queue.schedule(.hosts { try $0.replace(machine, isEarly: isEarly, survivor) }, at: now + wait)
        }
    }

    mutating func resetCheckers(to earlier: World) {
        let lostWrites = model.writes(missingFrom: earlier.model)
        (model, maps, holds, expiries) = (earlier.model, earlier.maps, earlier.holds, earlier.expiries)
        (served, moved, frozen, frozenValues) = (earlier.served, earlier.moved, earlier.frozen, earlier.frozenValues)
        forget(lostWrites, of: Array(subjects))
        for gid in groups.map(\.gid) { groups[gid].ailing = nil }
        for gid in expectedGroups {
            groups[gid].knowledge = GroupKnowledge(committed: earlier.groups[gid].knowledge.committed)
        }
    }

    /// Follows `HostRecoverCommand` and `ForcedRecovery`.
    private mutating func recover(_ replica: ManagedReplica, by plan: HostRecovery) throws {
        let (node, gid) = (node(of: replica), replica.gid)
        // A killed process has left unsynced writes, which opening makes durable.
        try nodes[node].disk.open()
        let original = nodes[node].disk.copy()
        try applyWholeLog(of: node)
        if let original { nodes[node].disk.restore(original) }

        let families = try FamilyTable(engine: nodes[node].engine)
        let view = try nodes[node].engine.snapshot()
        defer { view.close() }
        let recovery = try GroupRecovery(
            families.layout(of: gid), id: nodes[node].id, incarnation: nodes[node].incarnation, in: view)
        let memberships = [recovery.rows.membership, recovery.finalMembership].map { membership in
            membership.voters.reduce(into: [UInt64: String]()) { $0[$1.rawValue] = membership[$1]?.address }
        }
        let verdict = plan.verdict(on: replica, memberships: memberships)
        guard verdict == .soleSurvivor, recovery.obstacle == nil else {
            try violate("the only survivor \(nodes[node].name) is not recovered: \(verdict)")
        }
        let life = Incarnation(high: random.next(), low: random.next())
        let (result, writes) = try recovery.rewrite(life: life, time: wallTime, families: families, in: view)
        try nodes[node].engine.write(writes, durability: .synced)
        (nodes[node].incarnation, managed.directories[node], nodes[node].clockOffset) = (life, life, 0)
        note(node, "is recovered at \(result.index), with \(recovery.unapplied.count) unapplied entries")

        let recovered = try nodes[node].engine.snapshot()
        defer { recovered.close() }
        let opening = try recovery.layout.readEntries(
            from: result.index, through: result.index, bytesMax: .max, in: recovered)
        try noteApplied(opening.map { ($0, nil) }, node)
        let membership = try GroupStorageRows.load(recovery.layout, in: recovered).membership
        managed.memberships[gid] = (groups[gid].knowledge.committed.count, membership)
        managed.regrowing.insert(gid)
        if gid == .controller, let stored = try storedRegistry(recovery.layout, in: recovered) {
            managed.registry = stored
        }
    }

    /// Shows the checkers what the survivor holds, independently of `GroupRecovery.recover`.
    private mutating func applyWholeLog(of node: Int) throws {
        try run(node)
        defer { nodes[node].forget() }
        guard let shell = nodes[node].shell else { return }
        let view = try shell.engine.snapshot()
        defer { view.close() }
        let log = try GroupRecovery(shell.layout, id: nodes[node].id, incarnation: nodes[node].incarnation, in: view)
        var request = WriteRequest(serial: 0)
        request.commands = log.unapplied.map { .init(entry: $0, token: nil) }
        shell.enqueue(request)
        if shell.beginWriting() { try noteApplied(shell.write().applied, node) }
    }

    // MARK: - The lost hosts

    /// The host returns, an empty one joins, or both.
    private mutating func replace(_ machine: ManagedHosts.Machine, isEarly: Bool, _ survivor: ManagedHosts.Machine)
        throws
    {
        guard chance(70) else {
            let keepsAddress = chance(50)
            addHost(zone: machine.report.zone, address: keepsAddress ? machine.report.address : nil)
            if !keepsAddress { managed.changes.append(.remove(host: machine.report.id)) }
            return
        }
        if chance(20) { addHost(zone: machine.report.zone) }
        guard isEarly else { return try restartOnceExcluded(machine, survivor) }
        note(at: machine.report.id, "returns, and starts its old replicas")
        (machine.isDestroyed, machine.silentUntil) = (false, now + delay(4_000))
    }

    /// The host starts when it is listed without replicas, and compares registries as `HostAgent.checkDirectory` does.
    private mutating func restartOnceExcluded(_ machine: ManagedHosts.Machine, _ survivor: ManagedHosts.Machine) throws
    {
        guard let current = survivor.registry, !current.replicas(on: machine.report.id).contains(where: \.state.runs),
            current[group: .controller]?.staying.contains(where: { managed.setAside.contains(node(of: $0)) }) == false
        else {
            return queue.schedule(.hosts { try $0.restartOnceExcluded(machine, survivor) }, at: now + Self.pollInterval)
        }
        if let old = machine.registry, !current.supersedes(old) || old.supersedes(current) {
            try violate("host \(machine.report.id) prefers its registry from before the recovery")
        }
        note(at: machine.report.id, "returns with \(machine.oldDirectories.sorted())")
        (machine.isDestroyed, machine.registry) = (false, current)
    }

    /// A directory from before the recovery is never deleted, and never takes part in its group again.
    func checkSetAsideDirectories() throws {
        for node in managed.setAside.sorted() {
            let old = nodes[node]
            if managed.deleted.contains(node) { try violate("\(old.name), from before the recovery, is deleted") }
            guard expectedGroups.contains(old.group) else { continue }
            let isMember = try committedMembership(of: old.group)[old.id]?.incarnation == old.incarnation
            if isMember || old.shell?.driver.core.isLeader == true {
                try violate("\(old.name), from before the recovery, takes part in its group")
            }
        }
    }
}
