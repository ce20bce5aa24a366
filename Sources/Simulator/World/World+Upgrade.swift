internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The `upgrade` scenario: nodes move between an old release and this build, and an operator finalizes, under all faults.
///
/// Both builds share the rules of `initialVersion`. A node on the old build prepares and activates nothing newer. The
/// run fails if a member holds a newer version in a directory that the old build would open.
extension World {
    private static let requestTimeout: UInt64 = 1_000

    /// The version at which groups bootstrap. Outside the `upgrade` scenario, most seeds stay at an old version,
    /// like a cluster that is never finalized.
    var initialVersion: ClusterVersion {
        let seed = options.seed
        let early: ClusterVersion = seed % 2 == 0 ? .v2 : .v3
        if options.upgrades { return seed % 3 == 0 ? early : seed % 3 == 1 ? .v5 : .v4 }
        if pairsFaults || options.pausesOften { return .newest }
        let needsVersion4 = isManaged || options.watches || options.deletesInBulk
        if !needsVersion4, seed % 4 < 2 { return early }
        guard seed % 8 < 4 || options.grows else { return .v4 }
        return seed % 16 < 8 ? .newest : .v5
    }

    func writeInitialVersion(to layout: GroupLayout, in batch: inout WriteBatch) {
        guard initialVersion > .v2 else { return }
        batch.put(layout.meta, key: ClusterVersion.metaKey, value: bigEndianBytes(UInt64(initialVersion.rawValue)))
    }

    /// Picks the build for a process that starts. Rollbacks become rarer over time.
    mutating func chooseBuild(_ node: Int) throws {
        nodes[node].directory.prepared = max(nodes[node].directory.prepared, initialVersion)
        guard options.upgrades else { return }
        let directory = nodes[node].directory
        let canRollBack =
            directory.prepared == initialVersion && !isHealed && !(directory.hasOutsideEngine && isFinalized)
        let isOld: Bool = canRollBack && chance(now < 1_000 ? 80 : now < 3_000 ? 40 : 15)
        if isOld, nodes[node].life > 0, nodes[node].build == .newest { report.rollbacks += 1 }
        nodes[node].build = isOld ? initialVersion : .newest
        note(node, "runs a build that supports version \(nodes[node].build)")
        // Release 0.4.0 opens further engines.
        if isOld, directory.hasOutsideEngine, initialVersion < .v5 {
            try violate("\(nodes[node].name) cannot roll back, because of its engine")
        }
        if !isOld, !directory.hasOutsideEngine, chance(30) { try requestOutsideEngine(node) }
    }

    /// A conversion is checked against the directory's version, and a new directory against a controller's.
    private mutating func requestOutsideEngine(_ node: Int) throws {
        var version = nodes[node].directory.prepared
        if !nodes[node].directory.hasJoined {
            guard let controller = leader(of: .controller) else { return }
            version = try activeVersion(controller)
            if version == .newest { isFinalized = true }
        }
        let isAllowed =
            EngineName(rawValue: "outside").flatMap { try? VersionGate.checkEngine($0, active: version) } != nil
        nodes[node].directory.hasOutsideEngine = isAllowed
        if isAllowed { report.enginesAllowed += 1 } else { report.enginesRefused += 1 }
    }

    /// One step of the operator and of every group's leader.
    mutating func advanceUpgrade() throws {
        guard !isEnding else { return }
        queue.schedule(.upgrade, at: now + delay(200))
        try checkMapMatchesRecords()
        let old: [Int] = nodes.indices.filter { nodes[$0].isUp && nodes[$0].build < .newest }
        for node in old where isHealed || chance(15) { try crash(node, powerFails: false) }
        let survey: UpgradeSurvey = try survey()
        switch survey.next {
        case .blocked, .wait, .done: break
        case .prepare(let unprepared):
            // Some requests fail, and others arrive after a rollback.
            for node in unprepared.compactMap({ nodesByAddress[$0.address] }) where isHealed || chance(90) {
                after(delay(100), on: node) { _ = $0.prepare(.newest, on: node) }
            }
        case .activate: try activate(survey.target, in: .controller)
        }
        for group in groups where !group.isController { try activate(survey.active, in: group.gid) }
    }

    /// Returns false if the node's build lacks the version or its disk is full.
    func prepare(_ version: ClusterVersion, on node: Int) -> Bool {
        if nodes[node].directory.prepared >= version { return true }
        guard nodes[node].build >= version, nodes[node].fullUntil <= now else { return false }
        nodes[node].directory.prepared = version
        note(node, "is prepared for version \(version)")
        return true
    }

    /// Unlike a real leader, this one also proposes when members fail to prepare: safety rests on the apply rule alone.
    private mutating func activate(_ version: ClusterVersion, in gid: GroupID) throws {
        guard let leader = leader(of: gid), nodes[leader].build >= version, try activeVersion(leader) < version else {
            return
        }
        collect(VersionActivation(version, prepared: []), from: members(seenBy: leader)[...], on: leader)
    }

    private mutating func collect(_ activation: VersionActivation, from rest: ArraySlice<Int>, on leader: Int) {
        guard !isEnding else { return }
        guard let member = rest.first else {
            let payload: [UInt8] =
                nodes[leader].group == .controller
                ? ControllerCommand.activateVersion(activation).encoded(requestID: [])
                : GroupCommand.activateVersion(activation).encoded
            return propose(payload, on: leader) { _, _ in }
        }
        ask(.prepareVersion(activation.version), at: member, by: leader, within: Self.requestTimeout) { world, result in
            var activation: VersionActivation = activation
            if case .success(.versionPrepared(let incarnation)) = result { activation.prepared.append(incarnation) }
            world.collect(activation, from: rest.dropFirst(), on: leader)
        }
    }

    // MARK: - Observation

    func activeVersion(_ node: Int) throws -> ClusterVersion {
        guard options.upgrades, let layout = nodes[node].layout else { return initialVersion }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        return try ClusterVersion(of: layout, in: view)
    }

    private func members(seenBy node: Int) -> [Int] {
        nodes[node].shell?.driver.core.membership.members.compactMap { nodesByAddress[$0.address] } ?? []
    }

    private func mostAdvanced(in gid: GroupID) -> Int? {
        groups[gid].nodes.max {
            nodes[$0].shell?.applied.position.index ?? 0 < nodes[$1].shell?.applied.position.index ?? 0
        }
    }

    /// Groups outside the shard map are not surveyed, so they may join later with old builds.
    private func survey() throws -> UpgradeSurvey {
        let joined: [GroupID] = [.controller] + (maps.last?.groups.keys.sorted() ?? [])
        let surveyed: [Int] = joined.flatMap { gid in
            let known: [Int] = mostAdvanced(in: gid).map(members) ?? []
            return known.isEmpty ? groups[gid].nodes : known
        }
        return UpgradeSurvey(
            try surveyed.map { index in
                let node: WorldNode = nodes[index]
                let versions: NodeStatus.Versions = NodeStatus.Versions(
                    build: "", supported: .v2...node.build, active: try activeVersion(index),
                    prepared: node.directory.prepared)
                return UpgradeSurvey.Node(gid: node.group, address: node.address, versions: node.isUp ? versions : nil)
            })
    }

    // MARK: - Invariants

    /// A member's directory never holds a version for which it is not prepared.
    func checkVersion(_ node: Int) throws {
        guard let layout = nodes[node].layout, try activeVersion(node) > nodes[node].directory.prepared else { return }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        let membership: Membership = try GroupStorageRows.load(layout, in: view).membership
        guard membership[nodes[node].id]?.incarnation == nodes[node].incarnation else { return }
        try violate("\(nodes[node].name) holds a cluster version for which its directory is not prepared")
    }

    /// The controller's repair must accept the true shard map at every step of a migration.
    private func checkMapMatchesRecords() throws {
        guard let map = maps.last, losses.last == nil, losses.groupLostAt == nil else { return }
        var ownership: ShardOwnership = ShardOwnership()
        for gid in map.groups.keys {
            guard let node = mostAdvanced(in: gid), let replica = nodes[node].shell as? SimulatedReplica<GroupMachine>,
                replica.applied.position.index == groups[gid].knowledge.committed.last?.entry.index
            else { return }
            ownership.records[gid] = replica.machine.shards
        }
        guard let shard = ownership.conflicts(with: map).first else { return }
        try violate("the records of shard \(shard) do not confirm map \(map.number): \(map[shard])")
    }

    mutating func checkFinalized() throws {
        guard options.upgrades else { return }
        let next: UpgradeSurvey.Step = try survey().next
        if next != .done { try violate("the upgrade is not finalized long after healing: \(next)") }
    }

    /// Counts the runs in which finalization happened among the faults.
    mutating func countEarlyFinalization() throws {
        if options.upgrades, try survey().active == .newest { report.finalizedUnderFaults += 1 }
    }
}
