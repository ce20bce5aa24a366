internal import Engines
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// One replica's shard differs from the others, and no checksum shows it.
///
/// The difference is an extra row that no command reads. To a hash it is like a lost key, but client histories stay
/// linearizable, so all other invariants still apply.
struct SilentDamage {
    static let key: [UInt8] = [0x0F]

    var victim: Int?
    var shard: ShardID?
    /// Nodes that got the row with a snapshot.
    var recipients: Set<Int> = []
    /// Nodes that have had a detectable bit flip.
    var flipped: Set<Int> = []
    /// When the operator last chose a copy.
    var trustedAt: UInt64 = 0
    /// The operator has chosen a damaged copy, so all replicas may get the row.
    var isAccepted: Bool = false

    func affects(_ node: Int) -> Bool { isAccepted || node == victim || recipients.contains(node) }
}

/// The fault, and the invariants of "one damaged replica never costs data". `checkConvergence` checks the repair.
extension World {
    func marks(_ node: Int) throws -> ReplicaMarks {
        guard let layout = nodes[node].layout else { return ReplicaMarks(staged: [:]) }
        let view = try nodes[node].disk.observed()
        defer { view.close() }
        return try ReplicaMarks(layout, in: view)
    }

    func hasDispute(_ node: Int) -> Bool { nodes[node].process?.integrity.hasDispute == true }

    /// Damage is a fault until it is repaired, so the default healing time of pending migrations starts then.
    private mutating func postponeEndAfterRepair() {
        let end = now + Options(seed: 0).healingTime
        guard isHealed, maps.last?.moves.isEmpty == false, end > options.faultyTime + options.healingTime else {
            return
        }
        options.healingTime = end - options.faultyTime
        queue.schedule(.end, at: end)
    }

    /// Injects damage, and checks a process's findings and repairs, for as long as it runs.
    mutating func observeConsistency(on node: Int, repairs: UInt64 = 0, wasPaused: Bool = false) {
        after(Self.consistencyInterval, on: node) { world in
            guard !world.isEnding, let counts = world.nodes[node].process?.integrity.counts else { return }
            let new = Int(counts.repairs - repairs)
            if wasPaused { world.report.snapshotRepairs += new } else { world.report.repairs += new }
            if new > 0 { world.postponeEndAfterRepair() }
            let isPaused = world.nodes[node].shell?.driver.waitsFor == SnapshotRepair.waitName
            world.observeConsistency(on: node, repairs: counts.repairs, wasPaused: isPaused)
            guard try world.activeVersion(node).supports(.consistencyChecks) else { return }
            try world.injectSilentDamage(on: node)
            try world.injectUnreadableRows(on: node)
            let marks = try world.marks(node)
            try world.checkContainment(on: node, marks)
            for scope in marks.quarantined.keys.sorted() { try world.checkQuarantine(of: scope, on: node) }
            world.resolveDispute(on: node)
        }
    }

    /// Once in a run, in a group that keeps its other disks. Leaders and migrating shards are hit more often.
    mutating func injectSilentDamage(on node: Int) throws {
        // The group loses no host afterwards, so most runs with managed hosts go without.
        if isManaged, options.seed % 3 != 1 || options.recoversHost || options.grows { return }
        guard silentDamage.victim == nil, !isCalm, !knobs.changesMembers, !knobs.losesData,
            faults < options.faultsMax,
            let shell = nodes[node].shell, chance(shell.driver.core.isLeader ? 10 : 2), canLoseDisk(node)
        else { return }
        try damageSilently(node)
    }

    mutating func damageSilently(_ node: Int) throws {
        guard let shell = nodes[node].shell else { return }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        let reader: GroupReader = GroupReader(shell.layout, in: view)
        let records: [(key: ShardID, value: ShardRecord)] = try reader.records().sorted { $0.key < $1.key }
        guard let shard = (records.first { $0.value.tracking != nil } ?? records.randomElement(using: &random))?.key,
            let family = try reader.family(shard)
        else { return }
        var batch: WriteBatch = WriteBatch()
        batch.put(family, key: SilentDamage.key, value: [])
        try shell.engine.write(batch, durability: .synced)
        (silentDamage.victim, silentDamage.shard) = (node, shard)
        report.silentlyDamaged += 1
        note(node, "shard \(shard) is silently damaged")
    }

    func hasSilentDamage(_ gid: GroupID) -> Bool { silentDamage.victim.map { nodes[$0].group == gid } ?? false }

    func holdsDamage(_ node: Int) throws -> Bool { try hasDamagedRow(node) == true }
    func hasIntactCopy(_ node: Int) throws -> Bool { try hasDamagedRow(node) == false }

    /// `nil` if the node has no copy of the shard.
    private func hasDamagedRow(_ node: Int) throws -> Bool? {
        guard let shard = silentDamage.shard, nodes[node].group != .controller, let layout = nodes[node].layout else {
            return nil
        }
        let view = try nodes[node].disk.observed()
        defer { view.close() }
        return try GroupReader(layout, in: view).family(shard).map { try view.get($0, key: SilentDamage.key) != nil }
    }

    /// The hashes that a shard would have without the damage.
    func undamagedHashes(_ shard: ShardID, _ reader: GroupReader, in view: any ReadView) throws -> ShardHashes {
        var hashes: ShardHashes = try reader.hashes(shard)
        if let family = try reader.family(shard), try view.get(family, key: SilentDamage.key) != nil {
            var damage = ShardHashes()
            SilentDamage.key.withUnsafeBytes { ShardRows.add(key: $0, value: .init(start: nil, count: 0), to: &damage) }
            hashes.remove(damage)
        }
        return hashes
    }

    /// If every other member needs a snapshot before any comparison succeeds, no second copy of the current state exists, and
    /// nothing can detect the damage. The fault is then withdrawn, and the report counts the run.
    mutating func trackDamage(in families: [FamilyID], arrivingAt node: Int) throws {
        let view = try nodes[node].disk.observed()
        let isDamaged = try families.contains { try view.get($0, key: SilentDamage.key) != nil }
        view.close()
        guard isDamaged, !silentDamage.isAccepted else { return }
        silentDamage.recipients.insert(node)
        let members: [Int] = groups[nodes[node].group].nodes.filter {
            hasDirectory($0) && (pairsFaults || !isRetired($0))
        }
        guard members.allSatisfy(silentDamage.affects) else { return }
        note(node, "the last independent copy is replaced; the silent damage is withdrawn")
        report.undetectable = 1
        for member in members {
            var batch: WriteBatch = WriteBatch()
            for family in try nodes[member].engine.families() { batch.delete(family, key: SilentDamage.key) }
            try nodes[member].engine.write(batch, durability: .synced)
            // A migration's cached hash includes the row.
            let witness = nodes[member].process?.moves?.source.comparer.witness
            let moving = maps.last?.moves.map { ShardEpoch(shard: $0.shard, epoch: $0.move.epoch) } ?? []
            if moving.contains(where: { witness?.hasScanned($0) == true }) { try crash(member, powerFails: false) }
        }
    }

    /// The operator of hand-run nodes resolves a dispute in favour of an undamaged replica.
    private mutating func resolveDispute(on node: Int) {
        guard !isManaged, hasSilentDamage(nodes[node].group), !silentDamage.affects(node),
            now > silentDamage.trustedAt + 500,
            groups[nodes[node].group].nodes.contains(where: hasDispute), let process = nodes[node].process
        else { return }
        // A replica that needs a snapshot or a staged shard cannot run the check. It is picked only during the faults.
        let firstIndex = leader(of: nodes[node].group).flatMap { nodes[$0].shell?.driver.core.firstIndex } ?? 0
        let driver = process.raft.shell.driver
        if isHealed, driver.core.lastPosition.index + 1 < firstIndex || driver.waitsFor != nil { return }
        trustCopy(on: node)
    }

    mutating func trustCopy(on node: Int) {
        guard let process = nodes[node].process else { return }
        silentDamage.trustedAt = now
        note(node, "is trusted by the operator")
        process.scheduler.spawn { _ = try await process.moves?.source.comparer.check(trustsOwnCopy: true) }
    }

    /// Damage reaches no other group, and no replica that counts towards a majority.
    func checkContainment(on node: Int, _ marks: ReplicaMarks) throws {
        guard let victim = silentDamage.victim, node != victim, !silentDamage.isAccepted,
            let layout = nodes[node].layout,
            marks.unverifiedAt == nil || !hasSilentDamage(nodes[node].group)
        else { return }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        for family in try GroupStorageRows.load(layout, in: view).families.values
        where try view.get(family, key: SilentDamage.key) != nil {
            try violate("the damage of \(nodes[victim].name) has spread to \(nodes[node].name)")
        }
    }

    /// Healthy replicas never differ.
    func checkMismatches(foundBy node: Int) throws {
        guard nodes[node].process?.integrity.counts.mismatches ?? 0 > 0 else { return }
        let group = groups[nodes[node].group]
        guard !hasSilentDamage(group.gid), silentDamage.flipped.isDisjoint(with: group.nodes) else { return }
        try violate("\(nodes[node].name) finds that replicas differ, though no disk is damaged")
    }

    /// A healthy copy is never replaced.
    func checkQuarantine(of scope: CheckScope, on node: Int) throws {
        guard !silentDamage.affects(node), !silentDamage.flipped.contains(node) else { return }
        try violate("the healthy copy of \(scope) on \(nodes[node].name) is quarantined")
    }
}
