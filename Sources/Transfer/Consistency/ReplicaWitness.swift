internal import Engines
package import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog
internal import Synchronization

/// Serves the consistency requests that concern this replica alone.
package final class ReplicaWitness: Sendable {
    private struct State {
        var bases: [ShardID: MigrationBase] = [:]
        var scans: [ShardEpoch: Task<Void, any Error>] = [:]
        var lastRepair: (member: ReplicaID, startedAt: Milliseconds)?
        var repairedAt: [CheckScope: LogIndex] = [:]
    }

    let node: any ShardNode
    private let state: Mutex<State> = Mutex(State())
    /// One element for each running export.
    private let exporting: Monitor<[ShardEpoch]> = Monitor([])

    init(node: any ShardNode) { self.node = node }

    func requireVersion() throws {
        try VersionGate.checkFeature(.consistencyChecks, active: node.activeVersion())
    }

    // MARK: - Checkpoints

    /// On the leader. Returns the entry's log index.
    package func proposeCheckpoint(_ id: UInt64, repairing member: ReplicaID?) async throws -> LogIndex {
        try requireVersion()
        if let member { try await admitRepair(of: member) }
        guard case .checkpoint(let index) = try await node.propose(GroupCommand.checkpoint(id: id)) else {
            throw KvError(.internal, "the state machine returned an unexpected result type")
        }
        node.replica?.expedite()
        return index
    }

    /// Only one replica pauses at a time.
    private func admitRepair(of member: ReplicaID) async throws {
        let paused: [Bool] = await node.fellows.filter { $0.id != member }.concurrentMap { [node] in
            guard await node.condition(of: $0)?.blockedAt ?? 0 > 0 else { return false }
            // A replica that damage has paused may need this repair before any member can send it a snapshot.
            return await !node.hasStorageProblem($0)
        }
        let now: Milliseconds = node.runtime.now
        try state.withLock { state in
            // A replica needs time to reach the checkpoint of its repair and to report that it is paused.
            let isStarting: Bool =
                state.lastRepair.map { $0.member != member && now < $0.startedAt + node.settings.pollInterval } ?? false
            if isStarting || paused.contains(true) { throw KvError(.busy, "another replica is fetching a shard") }
            state.lastRepair = (member, now)
        }
    }

    /// The caller closes the snapshot.
    func claimCheckpoint(at index: LogIndex) async throws -> any ReadSnapshot {
        try await node.waitUntilApplied(index, upTo: node.settings.applyTimeout)
        guard let snapshot = node.replica?.claimCheckpoint(at: index) else {
            throw KvError(.unavailable, "node \(node.id) no longer holds its state at log index \(index)")
        }
        return snapshot
    }

    // MARK: - Digests

    package func digest(_ request: DigestRequest) async throws -> ReplicaDigest {
        switch request.subject {
        case .migration(let shard, let isFrozen):
            try await node.waitUntilApplied(request.index, upTo: node.settings.applyTimeout)
            if !isFrozen { try await exporting.wait { !$0.contains(shard) || hasScanned(shard) ? () : nil } }
            return try await statement(about: shard, isFrozen: isFrozen).digest
        case .range(let range):
            let snapshot: any ReadSnapshot = try await claimCheckpoint(at: request.index)
            defer { snapshot.close() }
            return try await node.runtime.offload(at: .low) { [node] in
                try node.noticingDamage { try ReplicaDigest(range, of: node.layout, in: snapshot) }
            }
        }
    }

    /// Requests for the shard's digest wait for this export instead of starting a second scan.
    func whileExporting<Value>(_ shard: ShardEpoch, _ export: () async throws -> Value) async rethrows -> Value {
        exporting.update { $0.append(shard) }
        defer { exporting.update { if let index = $0.firstIndex(of: shard) { $0.remove(at: index) } } }
        return try await export()
    }

    /// Scans the shard once per migration.
    func statement(about shard: ShardEpoch, isFrozen: Bool) async throws -> MigrationBase.Statement {
        let lookUp: @Sendable () throws -> MigrationBase.Statement? = { [self] in
            let snapshot: any ReadSnapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            return try state.withLock { $0.bases[shard.shard] }?.statement(
                about: shard, isFrozen: isFrozen, of: node.layout, in: snapshot, marks: node.integrity.marks)
        }
        if let known = try await node.runtime.offload(lookUp) { return known }
        try await state.withLock { state in
            let task: Task<Void, any Error> = state.scans[shard] ?? node.runtime.spawn { try await self.scan(shard) }
            state.scans[shard] = task
            return task
        }.value
        if let known = try await node.runtime.offload(lookUp) { return known }
        throw KvError(.unavailable, "shard \(shard.shard) is not migrating under epoch \(shard.epoch)")
    }

    private func scan(_ shard: ShardEpoch) async throws {
        defer { state.withLock { $0.scans[shard] = nil } }
        keep(try await node.view(at: node.throttle.current.priority) { try MigrationBase(scanning: shard, in: $0) })
    }

    package func hasScanned(_ shard: ShardEpoch) -> Bool { state.withLock { $0.bases[shard.shard]?.shard == shard } }

    /// An export of an aborted migration may end after the scan of the next one.
    func keep(_ base: MigrationBase?) {
        guard let base else { return }
        state.withLock { state in
            if state.bases[base.shard.shard]?.shard.epoch ?? 0 <= base.shard.epoch {
                state.bases[base.shard.shard] = base
            }
        }
    }

    // MARK: - Marks

    package func quarantine(_ scope: CheckScope, _ mark: ReplicaMarks.Quarantine) async throws {
        try VersionGate.checkFeature(
            "a repair", needs: ClusterFeature.consistencyChecks.version, active: node.preparedVersion)
        let replica: any RaftReplica = try node.runningReplica()
        guard mark.index >= state.withLock({ $0.repairedAt[scope] ?? 0 }),
            node.integrity.marks.quarantined[scope].map({ $0.trusted != mark.trusted }) ?? true
        else { return }
        try await node.runtime.offload { [node] in
            try replica.stage(ReplicaMarks.quarantineName(scope), mark.row)
            try node.integrity.reload()
        }
        replica.handOver()
    }

    /// Reports about earlier log indexes are ignored from now on.
    func noteRepair(of scope: CheckScope, at index: LogIndex) { state.withLock { $0.repairedAt[scope] = index } }

    /// Deletes staged rows, and resumes apply if it waits for one of them.
    ///
    /// - Parameter note: deletes only the rows with this content.
    func removeMarks(_ names: [String], noted note: [UInt8]? = nil) async throws {
        let replica: any RaftReplica = try node.runningReplica()
        try await node.runtime.offload { [node] in
            try replica.discardStaged(names, noted: note)
            replica.tryStagedAgain()
            try node.integrity.reload()
        }
    }
}
