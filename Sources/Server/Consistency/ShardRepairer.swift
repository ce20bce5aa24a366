internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Replaces this replica's quarantined scopes, as `RepairOrder` and `SnapshotRepair` describe.
struct ShardRepairer: Sendable {
    private static let pollInterval: Duration = .seconds(1)
    private static let retryDelayMax: Duration = .seconds(10)
    private static let applyTimeout: Duration = .seconds(60)
    private static let installTimeout: Duration = .seconds(10)

    let comparer: ReplicaComparer

    private var node: Node<GroupMachine> { comparer.node }

    /// Returns when the task is cancelled.
    func run() async {
        var failures: Int = 0
        var retryAt: ContinuousClock.Instant = .now
        while !Task.isCancelled, let host = node.host {
            if !node.integrity.marks.repairRows.isEmpty { await cancelRepair() }
            let needsSnapshot = host.status.waitsFor == SnapshotRepair.waitName
            // Apply has written a mark.
            if needsSnapshot { try? await offload { [node] in try node.integrity.reload() } }
            let pending: [(key: CheckScope, value: ReplicaMarks.Quarantine)] =
                node.integrity.marks.quarantined.sorted { $0.key < $1.key }
            if !pending.isEmpty, host.status.role == .leader {
                await giveUpLeadership(on: host)
            } else if !pending.isEmpty, retryAt <= .now {
                // A scope that cannot be repaired must not block the others.
                let (scope, mark): (CheckScope, ReplicaMarks.Quarantine) = pending[failures % pending.count]
                do {
                    try await needsSnapshot ? repairBySnapshot(on: host) : repair(scope, mark, on: host)
                    node.integrity.recordRepair(failure: nil)
                    failures = 0
                    continue
                } catch {
                    await cancelRepair()
                    node.integrity.recordRepair(failure: reason(of: error))
                    retryAt = .now + min(Self.pollInterval * failures, Self.retryDelayMax)
                    failures += 1
                }
            }
            await Tick.wait(Self.pollInterval)
        }
    }

    /// Prefers an undamaged successor, because a damaged one would transfer leadership back.
    private func giveUpLeadership(on host: ReplicaHost<GroupMachine>) async {
        // Other replicas request their repair checkpoints at the same interval. Without jitter, a transfer could
        // interrupt every one of those requests.
        try? await Task.sleep(for: Self.pollInterval * Double.random(in: 0.2...0.8))
        if let successor = await node.fitSuccessor(needsSpace: true) {
            host.transferLeadership(to: successor)
            // It may be too far behind to take over.
            if await node.waitForReplica(upTo: Self.pollInterval, until: { $0.role != .leader }) { return }
        }
        host.handOver()
    }

    private func cancelRepair() async {
        do {
            try await offload { [node] in try node.integrity.reload() }
            try await comparer.witness.removeMarks(node.integrity.marks.repairRows)
        } catch {
            node.log.warning("cannot cancel an unfinished repair: \(reason(of: error))")
        }
    }

    private func repair(
        _ scope: CheckScope, _ mark: ReplicaMarks.Quarantine, on host: ReplicaHost<GroupMachine>
    ) async throws {
        let donors: [Member] = node.fellows.filter { $0.id == mark.trusted ?? $0.id && $0.standing == .voter }
        guard !donors.isEmpty else {
            throw KvError(.failedPrecondition, "no member has a confirmed copy; see `flotilla group check`")
        }
        let file: String = try await offloadLong { [node] in
            try SetAsideFile.write(scope, foundAt: mark.index, of: node)
        }
        var order: RepairOrder = RepairOrder(checkpointID: .random(in: 1 ... .max), scope: scope)
        try await offload { [order] in try host.stage(RepairOrder.name, order.row) }
        let index: LogIndex = try await comparer.checkpoint(id: order.checkpointID, isForRepair: true)
        let request: RepairRequest = RepairRequest(
            scope: scope, index: index, receiver: node.id, isTrusted: mark.trusted != nil)
        order.replacement = try await fetch(request, from: donors.shuffled(), on: host)
        try await offload { [order] in try host.stage(RepairOrder.name, order.row) }
        _ = await node.waitForReplica(upTo: Self.applyTimeout) {
            $0.applied >= index || $0.waitsFor == SnapshotRepair.waitName
        }
        comparer.witness.noteRepair(of: scope, at: index)
        try await offload { [node] in try node.integrity.reload() }
        guard node.integrity.marks.quarantined[scope] == nil else {
            throw KvError(.unavailable, "this node did not apply the repair's log entry")
        }
        node.log.warning("repaired \(scope) at log index \(index); the old rows are in \(file); check this node's disk")
    }

    private func repairBySnapshot(on host: ReplicaHost<GroupMachine>) async throws {
        let repair = SnapshotRepair(node.integrity.marks, snapshotsInstalled: host.status.snapshotsInstalled)
        let files = try await offloadLong { [node] in
            try repair.quarantined.map { try SetAsideFile.write($0.key, foundAt: $0.value.index, of: node) }
        }
        try await fetchSnapshot(on: host)
        let isInstalled = await node.waitForReplica(upTo: Self.installTimeout) {
            repair.isComplete(snapshotsInstalled: $0.snapshotsInstalled)
        }
        guard isInstalled else { throw KvError(.unavailable, "this node did not install the snapshot") }
        for ((scope, _), file) in zip(repair.quarantined, files) {
            comparer.witness.noteRepair(of: scope, at: host.status.applied)
            try await comparer.witness.removeMarks([ReplicaMarks.quarantineName(scope)])
            node.log.warning("repaired \(scope) with a snapshot; the old rows are in \(file); check this node's disk")
        }
    }

    private func fetchSnapshot(on host: ReplicaHost<GroupMachine>) async throws {
        let status = host.status
        let donors = SnapshotRepair.donors(for: node.id, in: status.membership, leader: status.leader)
        var addresses = donors.map(node.address(of:))
        // The leader may have joined after the last entry that this replica applied.
        if case let leader = node.leaderAddress, !leader.isEmpty, !addresses.contains(leader) {
            addresses.insert(leader, at: 0)
        }
        var failures: [String] = []
        for address in addresses {
            do {
                let refusal = try await node.fetchSnapshot(from: address, cluster: node.clusterID, term: status.term)
                guard let refusal else { return }
                failures.append(refusal)
            } catch { failures.append("\(address): \(reason(of: error))") }
        }
        throw KvError(.unavailable, "no member sent a snapshot (\(failures.joined(separator: "; ")))")
    }

    /// Stages the families of the replacement, and returns its header.
    private func fetch(
        _ request: RepairRequest, from donors: [Member], on host: ReplicaHost<GroupMachine>
    ) async throws -> SnapshotHeader {
        let directory: String = try node.directory.staging.make("in")
        defer { node.directory.staging.removeSoon(directory) }
        let fetched: ExportFetch.Fetched = try await node.run(
            ExportFetch(
                ExportFetch.Order(party: node.party, what: .repair(request), formats: host.formats),
                from: donors.map(node.address(of:)), of: "the group", into: directory, liveness: node.calls.liveness,
                pacer: node.pacer, space: node.space))
        defer { withExtendedLifetime(fetched.room) {} }
        let header: SnapshotHeader = try SnapshotHeader(encoded: fetched.header)
        guard header.families.count == fetched.manifests.count else {
            throw EngineError.corruption(place: "the export")
        }
        try await offloadLong { [node] in
            for (number, manifest) in fetched.manifests.enumerated() {
                let family: FamilyID = try host.load(manifest, from: "\(directory)/\(number)")
                try host.stage(
                    RepairOrder.stagedName(of: header.families[number]), StagedFamily(family: family, note: []))
                guard
                    try node.pacer.hashes(of: family, in: node.engine, hasTime: false).areThose(
                        of: manifest.contentHash)
                else { throw KvError(.copyDiffers, "the new copy reads back wrong; replace this node's disk") }
            }
        }
        return header
    }
}
