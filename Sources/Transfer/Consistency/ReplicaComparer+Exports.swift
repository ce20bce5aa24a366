internal import Engines
package import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog

/// Exports of a shard group's state, checked against the other replicas at the same log index.
extension ReplicaComparer: ExportVerifier {
    package func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer {
        guard try node.activeVersion().supports(.quorumConfirmation) else { return try await export(nil) }
        if let refusal = node.integrity.marks.refusal(of: nil) { throw refusal }
        guard let receiver else { return try await backupExport(at: checkpoint(), export) }
        // A leader retries a refused snapshot at once, and each attempt scans every replica.
        if node.integrity.hasDispute { try await node.runtime.sleep(node.settings.disputeDelay) }
        return try await snapshotExport(for: receiver, export)
    }

    /// A verifier for a backup at a checkpoint of a `BackupCut`.
    package func pinned(at index: LogIndex) -> any ExportVerifier { PinnedVerifier(comparer: self, index: index) }

    fileprivate func backupExport(at index: LogIndex, _ export: @escaping Export) async throws -> ExportOffer {
        try await verify(.backup, of: nil, at: index, for: nil, export)
    }

    /// Offers an unverified snapshot only after `confirmationTimeout`, so that an election or a restart causes none.
    private func snapshotExport(for receiver: ReplicaID, _ export: @escaping Export) async throws -> ExportOffer {
        let deadline = node.runtime.now + node.settings.confirmationTimeout
        while true {
            node.replica?.retainLog(for: receiver)
            if let index = try? await checkpoint() {
                // A slow receiver prolongs the export, which must not use up the retries.
                let mayRetry = node.runtime.now < deadline
                let offer = try await verify(.snapshot, of: nil, at: index, for: receiver, export)
                guard offer.isUnverified, mayRetry else { return offer }
            } else if node.runtime.now >= deadline {
                // The group may be unable to commit until the receiver has this snapshot.
                var offer = try await export(nil)
                offer.isUnverified = true
                return offer
            }
            try await node.runtime.sleep(node.settings.confirmationRetryDelay)
        }
    }

    /// Exports a migrating shard while the other voters scan theirs, and confirms it only if a quorum agrees.
    ///
    /// - Parameters:
    ///   - senders: the voters that export it too. They are asked last, when their own export has at least started.
    ///   - export: passes its hashes to the witness, so that this replica needs no scan.
    func confirmedExport(
        of shard: ShardEpoch, at index: LogIndex, beside senders: Set<ReplicaID>,
        _ export: () async throws -> ExportOffer
    ) async throws -> ExportOffer {
        node.replica?.expedite()
        let (offer, tally) = try await compare(
            DigestRequest(.migration(shard, isFrozen: false), at: index), receiver: nil, askingLast: senders
        ) {
            let offer = try await witness.whileExporting(shard, export)
            return (offer, try await witness.statement(about: shard, isFrozen: false).digest)
        }
        try tally.approve(.migration, from: node.id)
        return offer
    }

    /// One scope as of a checkpoint, for the member that repairs its copy.
    package func repairExport(_ request: RepairRequest, _ ticket: ExportTicket) async throws -> ExportOffer {
        if let refusal = node.integrity.marks.refusal(of: request.scope) { throw refusal }
        let export: @Sendable (any ReadSnapshot) async throws -> ExportOffer = { [node] snapshot in
            try await node.exports.export(for: ticket, on: node) {
                let header: SnapshotHeader = request.scope.restrict(
                    try SnapshotHeader.read(node.layout, in: snapshot).header)
                let families: [FamilyID] = try header.families.compactMap { try node.layout.family($0, in: snapshot) }
                return ExportSource(snapshot: snapshot, families: families, header: header.encoded)
            }
        }
        if request.isTrusted, node.integrity.marks.unverifiedAt == nil {
            return try await exportCheckpoint(at: request.index, export)
        }
        return try await verify(.repair, of: request.scope, at: request.index, for: request.receiver, export)
    }

    private func verify(
        _ purpose: DigestTally.Purpose, of scope: CheckScope?, at index: LogIndex, for receiver: ReplicaID?,
        _ export: (any ReadSnapshot) async throws -> ExportOffer
    ) async throws -> ExportOffer {
        let request: DigestRequest = DigestRequest(.range(DigestRange(scope: scope)), at: index)
        var (offer, tally): (ExportOffer, DigestTally) = try await compare(request, receiver: receiver) {
            let offer: ExportOffer = try await exportCheckpoint(at: index, export)
            let digest: ReplicaDigest = ReplicaDigest(
                exported: try SnapshotHeader(encoded: offer.header), contentHashes: offer.manifests.map(\.contentHash),
                marks: node.integrity.marks)
            return (offer, digest)
        }
        offer.needsSetAside = tally.restsOnUnverifiedCopies
        offer.isUnverified = try !tally.approve(purpose, from: node.id)
        return offer
    }

    private func exportCheckpoint(
        at index: LogIndex, _ export: (any ReadSnapshot) async throws -> ExportOffer
    ) async throws -> ExportOffer {
        let snapshot: any ReadSnapshot = try await witness.claimCheckpoint(at: index)
        do { return try await export(snapshot) } catch {
            snapshot.close()
            guard (error as? EngineError)?.isDamage == true else { throw error }
            throw KvError(.unavailable, "\(error); retry on another replica", retryAfterMilliseconds: 50)
        }
    }
}

private struct PinnedVerifier: ExportVerifier {
    let comparer: ReplicaComparer
    let index: LogIndex

    func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer {
        if let refusal = comparer.node.integrity.marks.refusal(of: nil) { throw refusal }
        return try await comparer.backupExport(at: index, export)
    }
}
