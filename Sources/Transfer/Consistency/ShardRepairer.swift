internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Replaces this replica's quarantined scopes, as `RepairOrder` and `SnapshotRepair` describe.
struct ShardRepairer: Sendable {
    let comparer: ReplicaComparer

    private var node: any ShardNode { comparer.node }

    /// Returns when the task is cancelled.
    func run() async {
        var failures: Int = 0
        var retryAt = node.runtime.now
        while !Task.isCancelled, let replica = node.replica {
            if !node.integrity.marks.repairRows.isEmpty { await cancelRepair() }
            let needsSnapshot = replica.status.waitsFor == SnapshotRepair.waitName
            // Apply has written a mark.
            if needsSnapshot { try? await node.runtime.offload { [node] in try node.integrity.reload() } }
            let pending: [(key: CheckScope, value: ReplicaMarks.Quarantine)] =
                node.integrity.marks.quarantined.sorted { $0.key < $1.key }
            if !pending.isEmpty, replica.status.role == .leader {
                await giveUpLeadership(on: replica)
            } else if !pending.isEmpty, retryAt <= node.runtime.now {
                // A scope that cannot be repaired must not block the others.
                let (scope, mark): (CheckScope, ReplicaMarks.Quarantine) = pending[failures % pending.count]
                do {
                    try await needsSnapshot ? repairBySnapshot(on: replica) : repair(scope, mark, on: replica)
                    node.integrity.recordRepair(failure: nil)
                    failures = 0
                    continue
                } catch {
                    await cancelRepair()
                    node.integrity.recordRepair(failure: reason(of: error))
                    let delay = node.settings.pollInterval * Milliseconds(failures)
                    retryAt = node.runtime.now + min(delay, node.settings.repairRetryDelayMax)
                    failures += 1
                }
            }
            _ = await node.runtime.tick(node.settings.pollInterval)
        }
    }

    /// Prefers an undamaged successor, because a damaged one would transfer leadership back.
    private func giveUpLeadership(on replica: any RaftReplica) async {
        // Other replicas request their repair checkpoints at the same interval. Without jitter, a transfer could
        // interrupt every one of those requests.
        try? await node.runtime.sleep(node.settings.pollInterval * (20 + node.runtime.random() % 60) / 100)
        if let successor = await node.fitSuccessor(needsSpace: true) {
            replica.transferLeadership(to: successor)
            // It may be too far behind to take over.
            if await node.waitForReplica(upTo: node.settings.pollInterval, until: { $0.role != .leader }) { return }
        }
        replica.handOver()
    }

    private func cancelRepair() async {
        do {
            try await node.runtime.offload { [node] in try node.integrity.reload() }
            try await comparer.witness.removeMarks(node.integrity.marks.repairRows)
        } catch {
            node.log.warning("cannot cancel an unfinished repair: \(reason(of: error))")
        }
    }

    private func repair(
        _ scope: CheckScope, _ mark: ReplicaMarks.Quarantine, on replica: any RaftReplica
    ) async throws {
        let donors: [Member] = node.fellows.filter { $0.id == mark.trusted ?? $0.id && $0.standing == .voter }
        guard !donors.isEmpty else {
            throw KvError(.failedPrecondition, "no member has a confirmed copy; see `flotilla group check`")
        }
        let file: String = try await node.runtime.offload(at: .low) { [node] in
            try node.setAside(scope, foundAt: mark.index)
        }
        var order: RepairOrder = RepairOrder(checkpointID: node.runtime.random(), scope: scope)
        try await node.runtime.offload { [order] in try replica.stage(RepairOrder.name, order.row) }
        let index: LogIndex = try await comparer.checkpoint(id: order.checkpointID, isForRepair: true)
        let request: RepairRequest = RepairRequest(
            scope: scope, index: index, receiver: node.id, isTrusted: mark.trusted != nil)
        var generator = SplitMix64(seed: order.checkpointID)
        order.replacement = try await fetch(request, from: donors.shuffled(using: &generator), on: replica)
        try await node.runtime.offload { [order] in try replica.stage(RepairOrder.name, order.row) }
        _ = await node.waitForReplica(upTo: node.settings.repairTimeout) {
            $0.applied >= index || $0.waitsFor == SnapshotRepair.waitName
        }
        comparer.witness.noteRepair(of: scope, at: index)
        try await node.runtime.offload { [node] in try node.integrity.reload() }
        guard node.integrity.marks.quarantined[scope] == nil else {
            throw KvError(.unavailable, "this node did not apply the repair's log entry")
        }
        node.log.warning("repaired \(scope) at log index \(index); the old rows are in \(file); check this node's disk")
    }

    private func repairBySnapshot(on replica: any RaftReplica) async throws {
        let repair = SnapshotRepair(node.integrity.marks, snapshotsInstalled: replica.status.snapshotsInstalled)
        let files = try await node.runtime.offload(at: .low) { [node] in
            try repair.quarantined.map { try node.setAside($0.key, foundAt: $0.value.index) }
        }
        try await fetchSnapshot(on: replica)
        let isInstalled = await node.waitForReplica(upTo: node.settings.installTimeout) {
            repair.isComplete(snapshotsInstalled: $0.snapshotsInstalled)
        }
        guard isInstalled else { throw KvError(.unavailable, "this node did not install the snapshot") }
        for ((scope, _), file) in zip(repair.quarantined, files) {
            comparer.witness.noteRepair(of: scope, at: replica.status.applied)
            try await comparer.witness.removeMarks([ReplicaMarks.quarantineName(scope)])
            node.log.warning("repaired \(scope) with a snapshot; the old rows are in \(file); check this node's disk")
        }
    }

    private func fetchSnapshot(on replica: any RaftReplica) async throws {
        let status = replica.status
        let donors = SnapshotRepair.donors(for: node.id, in: status.membership, leader: status.leader)
        var addresses = donors.map(node.address(of:))
        // The leader may have joined after the last entry that this replica applied.
        if case let leader = node.leaderAddress, !leader.isEmpty, !addresses.contains(leader) {
            addresses.insert(leader, at: 0)
        }
        var failures: [String] = []
        for address in addresses {
            do {
                let refusal = try await node.fetchSnapshot(
                    from: address, cluster: node.party.clusterID, term: status.term)
                guard let refusal else { return }
                failures.append(refusal)
            } catch { failures.append("\(address): \(reason(of: error))") }
        }
        throw KvError(.unavailable, "no member sent a snapshot (\(failures.joined(separator: "; ")))")
    }

    /// Stages the families of the replacement, and returns its header.
    private func fetch(
        _ request: RepairRequest, from donors: [Member], on replica: any RaftReplica
    ) async throws -> SnapshotHeader {
        let senders = SourceGroup(party: node.party, addresses: donors.map(node.address(of:)))
        let (_, header, families) = try await node.fetchFamilies(.repair(request), from: senders)
        try await node.runtime.offload {
            for (number, name) in header.families.enumerated() {
                do {
                    try replica.stage(
                        RepairOrder.stagedName(of: name), StagedFamily(family: families[number], note: []))
                } catch {
                    replica.discard(Array(families[number...]))
                    throw error
                }
            }
        }
        return header
    }
}
