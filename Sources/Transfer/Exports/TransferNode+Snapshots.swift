internal import Bytes
internal import Engines
internal import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog

/// Raft snapshots: the leader offers one, and the follower fetches it from the leader or from a voter in its own zone.
extension TransferNode {
    // MARK: - Sender

    /// Returns whether the member has loaded a snapshot. A failure returns after a pause, because the leader retries at once.
    package func offerSnapshot(to member: Member) async -> Bool {
        var member = member
        member.address = address(of: member)
        do {
            // The export request of release cada8d8 looks like that of 70b7754.
            let peer = await condition(of: member)
            if let peer {
                try VersionGate.checkBuild(of: "its build", supports: peer.newestVersion, needs: activeVersion())
            }
            let refusal = try await offerSnapshot(to: member, in: peer?.locality ?? Locality())
            guard let refusal else { return true }
            log.info("node \(member.id) refused a snapshot: \(refusal)")
            try? await runtime.sleep(settings.pollInterval)
        } catch {
            log.warning("snapshot to node \(member.id) failed: \(reason(of: error))")
            try? await runtime.sleep(settings.pollInterval / 2)
        }
        return false
    }

    /// Returns the reason of a refusal.
    private func offerSnapshot(to member: Member, in place: Locality) async throws -> String? {
        let term = replica?.status.term ?? 0
        func offer(from sender: String) async throws -> String? {
            try await peers.offerSnapshot(
                to: member, of: layout.gid, clusterID: party.clusterID, term: term, from: sender)
        }
        if let sender = await nearerSender(for: member.id, in: place) {
            replica?.retainLog(for: member.id)
            do { return try await offer(from: address(of: sender)) } catch {
                guard replica?.status.term == term else { throw error }
                log.info("node \(sender.id) sent no snapshot to node \(member.id): \(reason(of: error))")
            }
        }
        return try await offer(from: address)
    }

    /// A healthy voter in the receiver's zone, if the leader is in another one.
    private func nearerSender(for receiver: ReplicaID, in place: Locality) async -> Member? {
        guard layout.gid != .controller, !place.zone.isEmpty, place.distance(to: locality) == .far,
            (try? activeVersion().supports(.quorumConfirmation)) == true, let status = replica?.status
        else { return nil }
        let voters = RoomSuccessor.candidates(
            for: id, in: status.membership, live: status.live, matches: status.matches
        )
        .filter { $0.id != receiver }
        // The sender needs a checkpoint, which must commit without the receiver.
        guard voters.count + 1 >= status.membership.quorum else { return nil }
        return await RoomSuccessor.first(among: voters) { voter in
            guard let found = await condition(of: voter), found.id == voter.id,
                place.distance(to: found.locality) < .far,
                !found.declinesLeadership, found.blockedAt == 0, !found.isShortOfSpace
            else { return false }
            // It must know the receiver as a member.
            return await waitForReplica(upTo: settings.pollInterval) { $0.matches[voter.id] ?? 0 >= status.last.index }
        }
    }

    /// Exports the whole group.
    ///
    /// - Parameter receiver: `nil` for a backup.
    package func openSnapshot(
        for receiver: Incarnation?, _ ticket: ExportTicket, receiverSupports newest: ClusterVersion,
        verifier: any ExportVerifier
    ) async throws -> ExportOffer {
        // Checked at once, to refuse quickly, and again with the snapshot, because the version may activate in between.
        let checkReceiver: @Sendable () throws -> Void = { [self] in
            try VersionGate.checkBuild(
                of: "the program that requests the snapshot", supports: newest, needs: activeVersion())
        }
        let status = try runningReplica().status
        try checkReceiver()
        let member = status.membership.members.first { $0.incarnation == receiver }?.id
        guard member != nil || receiver == nil else {
            throw KvError(.failedPrecondition, "the receiver is not a member of the group")
        }
        try requireApplying()
        let offer = try await verifier.verifiedExport(for: member) { [self] checkpoint in
            try await exports.export(for: ticket, isBackup: member == nil, on: self) { [self] in
                let snapshot = try checkpoint ?? engine.snapshot()
                try checkReceiver()
                let (header, families) = try runningReplica().beginExport(for: member, of: snapshot)
                return ExportSource(snapshot: snapshot, families: families, header: header.encodedAsVersion2)
            }
        }
        // The leader's unconfirmed state is newer. Without a leader, the election may need this snapshot: the
        // receiver can have the longest log, and does not campaign while its apply is paused.
        let leader = try runningReplica().status.leader
        guard !offer.isUnverified || member == nil || leader == id || leader == nil else {
            throw KvError(.unavailable, "no second replica confirms the snapshot of node \(id)")
        }
        return offer
    }

    package func requireApplying() throws(KvError) {
        guard replica?.status.waitsFor != nil else { return }
        throw KvError(.unavailable, "this node cannot apply its next log entry; see its status")
    }

    // MARK: - Receiver

    /// Fetches a snapshot and passes it to the replica. Returns the reason of a refusal.
    ///
    /// - Parameter term: the sender's. A snapshot of a later term cancels this one.
    package func fetchSnapshot(from address: String, cluster: [UInt8], term: Term) async throws -> String? {
        guard let replica else { return "the node is starting" }
        guard let turn = beginReceiving(term) else { return "another snapshot is being received" }
        defer { endReceiving(turn) }
        let sender = SourceGroup(
            party: Party(clusterID: cluster, gid: layout.gid, identity: party.identity), addresses: [address])
        let fetched: (offer: ExportOffer, header: SnapshotHeader, families: [FamilyID])
        do {
            fetched = try await fetchFamilies(.snapshot(for: incarnation), from: sender) { self.isReceiving(turn) }
        } catch let error as TransferError where error.lacksSpace { return error.description }
        let (offer, header, families) = fetched
        do {
            if offer.needsSetAside { try await runtime.offload(at: .low) { try self.setAllShardsAside() } }
            if offer.isUnverified {
                try await runtime.offload { try self.integrity.markUnverified(at: header.applied.position.index) }
                await holdLogs()
            }
            try await runtime.offload { replica.install(SnapshotInstall(header: header, families: families)) }
        } catch {
            replica.discard(families)
            throw error
        }
        // Refreshes the cached version.
        _ = try? activeVersion()
        let contents = families.isEmpty ? "no families" : offer.format
        log.info("loaded a snapshot at \(header.applied.position) from \(address) (\(contents))")
        return nil
    }

    /// Saves the rows that an unconfirmed snapshot will replace.
    private func setAllShardsAside() throws {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        let header = try SnapshotHeader.read(layout, in: snapshot).header
        for scope in header.families.compactMap(CheckScope.init(name:)) {
            let path = try setAside(scope, foundAt: header.applied.position.index)
            log.warning(
                "no independent replica confirms the snapshot that replaces \(scope); the old rows are in \(path)")
        }
    }

    // MARK: - Log holds

    package func holdLog() { replica?.holdLog(for: settings.logHoldTime) }

    /// Keeps all members from compacting their logs for a few seconds. The member that can verify a snapshot then catches
    /// up from the log, and its independent copy is not overwritten by another snapshot.
    package func holdLogs() async {
        holdLog()
        _ = await fellows.concurrentMap { [self] in await witnesses.holdLog(of: party, at: address(of: $0)) }
    }
}
