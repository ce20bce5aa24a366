internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Connects a process's tasks to its `ReplicaShell`.
final class SimulatedRaft: RaftReplica, @unchecked Sendable {
    let shell: ReplicaShell
    /// The latest snapshot offer to each member, and the index of its export.
    var offers: [ReplicaID: (number: UInt64, index: LogIndex?)] = [:]
    private let node: WorldNode
    private let scheduler: VirtualRuntime
    private let options: World.Options

    init(_ node: WorldNode, _ shell: ReplicaShell, _ scheduler: VirtualRuntime, _ options: World.Options) {
        (self.node, self.shell, self.scheduler, self.options) = (node, shell, scheduler, options)
    }

    var status: ReplicaStatus { ReplicaStatus(shell.driver) }
    var time: GroupTime? { shell.driver.time(now: scheduler.now) }

    func post(_ input: ReplicaShell.Input) { scheduler.emit { $0.post(input, to: $1) } }
    func expedite() { post(.tick) }
    func releaseProposals() { post(.releaseProposals) }
    func transferLeadership(to target: ReplicaID) { post(.transfer(target)) }
    func handOver() { post(.handOver) }
    func tryStagedAgain() { post(.staged) }
    func holdLog(for duration: Milliseconds) { shell.driver.holdLog(for: duration, now: scheduler.now) }
    func didArchiveLog(through index: LogIndex) { shell.driver.didArchiveLog(through: index) }
    func claimCheckpoint(at index: LogIndex) -> (any ReadSnapshot)? { shell.checkpoints.claim(index) }
    func expireCheckpoints() { shell.checkpoints.expire(now: scheduler.now) }

    /// An error that no injected fault explains fails the run.
    func noteDamage(_ error: EngineError) {
        // A scan or an export fails, and is retried, if its family is garbage-collected meanwhile.
        if case .familyMissing(let family) = error, !shell.families.values.contains(family) { return }
        if !error.isForWantOfRoom { scheduler.emit { try $0.noticeDamage($1, error) } }
    }

    /// Some runs have no holds, as at low priority.
    func holdProposals(for duration: Milliseconds) {
        guard options.plant == nil, options.seed % 7 != 0 else { return }
        scheduler.emit { $0.post(.holdProposals(duration + 5 * $0.network.diskDelayMax), to: $1) }
    }

    func retainLog(for member: ReplicaID) {
        offers[member]?.index = shell.driver.core.applied
        post(.snapshotStarted(to: member, shell.driver.core.applied))
    }

    func beginExport(for member: ReplicaID?, of snapshot: any ReadSnapshot) throws(EngineError) -> (
        SnapshotHeader, [FamilyID]
    ) {
        let (header, families) = try SnapshotHeader.read(shell.layout, in: snapshot)
        if let member {
            offers[member]?.index = header.applied.position.index
            post(.snapshotStarted(to: member, header.applied.position.index))
        }
        return (header, families)
    }

    func install(_ snapshot: SnapshotInstall) {
        scheduler.emit { [self] world, node in
            if options.plant == .snapshotWithoutStaged {
                let migrated = world.model.activated.keys.map { ShardRecord.family($0.shard) }
                for (name, family) in zip(snapshot.header.families, snapshot.families) where migrated.contains(name) {
                    try deleteRows(of: family, every: 1)
                }
            }
            world.report.snapshots += 1
            world.nodes[node].installedAt = world.now
            world.post(.install(snapshot), to: node)
            try world.trackDamage(in: snapshot.families, arrivingAt: node)
        }
    }

    func editStaged<Value: Sendable>(_ edit: (StagedFamilies) throws(EngineError) -> Value) throws(EngineError) -> Value
    {
        try node.requireSpace(at: scheduler.now)
        node.stagedAt = scheduler.now
        return try edit(staged)
    }

    func stage(_ name: String, _ row: StagedFamily) throws(EngineError) {
        if options.plant == .activatesHalfLoaded, let family = row.family { try deleteRows(of: family, every: 2) }
        try editStaged { (staged) throws(EngineError) in try staged.put(name, row) }
        tryStagedAgain()
    }

    func discardStaged(_ names: [String], noted note: [UInt8]?) throws(EngineError) {
        if !names.isEmpty { try node.requireSpace(at: scheduler.now) }
        try staged.discard(names, noted: note)
    }

    func discard(_ families: [FamilyID]) {
        scheduler.emit { [shell] _, _ in for family in families { try shell.engine.dropFamily(family) } }
    }

    private var staged: StagedFamilies { StagedFamilies(shell.engine, shell.layout, shell.familyTable, drop: discard) }

    /// For injected bugs.
    private func deleteRows(of family: FamilyID, every step: Int) throws(EngineError) {
        let view = try node.disk.observed()
        defer { view.close() }
        var (batch, count) = (WriteBatch(), 0)
        try view.scan(family) { key, _ in
            count += 1
            if count % step == 0 { batch.delete(family, key: Array(key)) }
            return true
        }
        try shell.engine.write(batch, durability: .synced)
    }
}
