internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// One replica's shard differs from the others, and no checksum shows it.
///
/// The difference is an extra row that no command reads. To a hash it is like a lost key, but client histories stay
/// linearizable, so all other invariants still apply.
struct SilentDamage {
    static let key: [UInt8] = [0x0F]

    var victim: Int?
    /// Nodes that got the row with a snapshot.
    var recipients: Set<Int> = []
    /// Nodes that have had a detectable bit flip.
    var flipped: Set<Int> = []
    /// When a check last found no majority.
    var disputedAt: UInt64?

    func affects(_ node: Int) -> Bool { node == victim || recipients.contains(node) }
}

/// The fault, and the invariants of "one damaged replica never costs data". `checkConvergence` checks the repair.
extension World {
    /// Once in a run, in a group that keeps its other disks. Leaders and migrating shards are hit more often.
    mutating func injectSilentDamage(on node: Int) throws {
        // The group loses no host afterwards, so most runs with managed hosts go without.
        if isManaged, options.seed % 3 != 1 || options.recoversHost { return }
        guard silentDamage.victim == nil, !isCalm, !knobs.changesMembers, !knobs.losesData,
            faults < options.faultsMax,
            let shell = nodes[node].shell, chance(shell.driver.core.isLeader ? 10 : 2), canLoseDisk(node)
        else { return }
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
        silentDamage.victim = node
        report.silentlyDamaged += 1
        note(node, "shard \(shard) is silently damaged")
    }

    func hasSilentDamage(_ gid: GroupID) -> Bool { silentDamage.victim.map { nodes[$0].group == gid } ?? false }

    /// The hashes that a shard would have without the damage.
    func undamagedHashes(_ shard: ShardID, _ reader: GroupReader, in view: any ReadView) throws -> ShardHashes {
        var hashes: ShardHashes = try reader.hashes(shard)
        if let family = try reader.family(shard), try view.get(family, key: SilentDamage.key) != nil {
            hashes.remove(Self.hashes(of: [(SilentDamage.key, [])]))
        }
        return hashes
    }

    /// Returns the rows to install.
    ///
    /// If every other member needs a snapshot before any comparison succeeds, no second copy of the current state exists, and
    /// nothing can detect the damage. The fault is then withdrawn, and the report counts the run.
    mutating func trackDamage(in contents: [[FamilyRow]], arrivingAt node: Int) throws -> [[FamilyRow]] {
        guard contents.joined().contains(where: { $0.key == SilentDamage.key }) else { return contents }
        silentDamage.recipients.insert(node)
        let members: [Int] = groups[nodes[node].group].nodes.filter { nodes[$0].layout != nil && !isRetired($0) }
        guard members.allSatisfy(silentDamage.affects) else { return contents }
        note(node, "the last independent copy is replaced; the silent damage is withdrawn")
        report.undetectable = 1
        for member in members {
            var batch: WriteBatch = WriteBatch()
            for family in try nodes[member].engine.families() { batch.delete(family, key: SilentDamage.key) }
            try nodes[member].engine.write(batch, durability: .synced)
            nodes[member].desks.consistency.bases = [:]
        }
        return contents.map { $0.filter { $0.key != SilentDamage.key } }
    }

    /// The operator resolves a dispute in favour of an undamaged replica.
    func operatorTrusts(_ node: Int) -> Bool {
        hasSilentDamage(nodes[node].group) && !silentDamage.affects(node)
            && silentDamage.disputedAt.map { now < $0 + 1_000 } ?? false
    }

    /// Damage reaches no other group, and no replica that counts towards a majority.
    func checkContainment(on node: Int, _ marks: ReplicaMarks) throws {
        guard let victim = silentDamage.victim, node != victim, let layout = nodes[node].layout,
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
    mutating func checkMismatch(_ mismatch: DigestTally.Mismatch, foundBy node: Int) throws {
        note(node, "finds that \(mismatch.scope) differs; outvoted: \(mismatch.outvoted)")
        if hasSilentDamage(nodes[node].group) {
            if mismatch.outvoted.isEmpty { silentDamage.disputedAt = now }
        } else if silentDamage.flipped.isDisjoint(with: groups[nodes[node].group].nodes) {
            try violate("\(nodes[node].name) finds that \(mismatch.scope) differs, though no disk is damaged")
        }
    }

    /// A healthy copy is never replaced.
    func checkQuarantine(of scope: CheckScope, on node: Int) throws {
        guard !silentDamage.affects(node), !silentDamage.flipped.contains(node) else { return }
        try violate("the healthy copy of \(scope) on \(nodes[node].name) is quarantined")
    }
}
