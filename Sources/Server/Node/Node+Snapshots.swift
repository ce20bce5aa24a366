internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Snapshots of a group, from one member to another: the leader asks, the follower fetches.
extension Node: ReplicaTransport {
    func send(_ messages: [Message], membership: Membership) {
        for message in messages {
            guard let address = address(of: message.to, in: membership) else { continue }
            links.send(message, to: address)
        }
    }

    func sendSnapshot(from sender: ReplicaID, to member: Member, done: @escaping @Sendable (Bool) -> Void) {
        var member = member
        member.address = address(of: member)
        Task { [member] in
            do {
                // The export request of release cada8d8 looks like that of 70b7754.
                if let peer = await identify(member.address) {
                    try VersionGate.checkBuild(of: "its build", supports: peer.newestVersion, needs: activeVersion())
                }
                let refusal = try await calls.offerSnapshot(
                    to: member, of: options.gid, clusterID: clusterID, term: host?.status.term ?? 0,
                    from: options.address)
                if let refusal {
                    log.info("node \(member.id) refused a snapshot: \(refusal)")
                    // Refused, for example while another snapshot arrives there: not again at once.
                    try? await Task.sleep(for: .seconds(1))
                }
                done(refusal == nil)
            } catch {
                log.warning("snapshot to node \(member.id) failed: \(reason(of: error))")
                // The peer may be down: not again at once.
                try? await Task.sleep(for: .milliseconds(500))
                done(false)
            }
        }
    }

    /// Fetches a snapshot of this group and hands it to the replica; the reason if it can't be.
    ///
    /// - Parameter term: of the leader that offers it; one of a later term takes the place of what an earlier one sends.
    func fetchSnapshot(from address: String, cluster: [UInt8], term: Term) async throws -> String? {
        guard let host else { return "the node is starting" }
        guard let turn = beginReceiving(term) else { return "another snapshot is being received" }
        defer { endReceiving(turn) }
        let place = try directory.staging.make("in")
        defer { directory.staging.removeSoon(place) }
        let order = ExportFetch.Order(
            party: Party(clusterID: cluster, gid: options.gid, identity: groupIdentity),
            what: .snapshot(for: incarnation), formats: host.formats)
        let fetch = ExportFetch(
            order, from: [address], of: "the group", into: place, liveness: calls.liveness, pacer: pacer,
            space: space
        ) { self.isReceiving(turn) }
        let available = space.transferBytes
        let fetched = try await run(fetch)
        defer { withExtendedLifetime(fetched.room) {} }
        let header = try SnapshotHeader(encoded: fetched.header)
        try await prepare(for: ClusterVersion(of: header))
        if fetched.needsSetAside { try await offloadLong { try SetAsideFile.writeAllShards(of: self) } }
        if fetched.isUnverified {
            try await offload { [integrity] in try integrity.markUnverified(at: header.applied.position.index) }
            await holdLogsIfUnverified()
        }
        do {
            try await offloadLong { [space] in
                try host.install(
                    header, manifests: fetched.manifests, from: place, deletesLoadedFiles: true, fits: space.canLoad)
            }
        } catch let error as EngineError where error.isForWantOfRoom {
            // The real need is unknown.
            space.noteShortage(of: order.what, taking: available.addingClamped(available / 2))
            return "its rows do not fit into the \(available >> 20) MiB that were free; free disk space"
        }
        refreshKnownVersion()
        log.info("loaded a snapshot at \(header.applied.position) from \(address) (\(Self.forms(fetched.manifests)))")
        return nil
    }

    /// What is kept for others gives way to the next try, if there is no room.
    func run(_ fetch: ExportFetch) async throws -> ExportFetch.Fetched {
        do { return try await fetch.run() } catch let obstacle as MoveObstacle where obstacle.lacksRoom {
            exports.removeKept()
            throw obstacle
        }
    }

    static func forms(_ manifests: [FamilyManifest]) -> String {
        let names = Set(manifests.map(\.format)).sorted()
        return names.isEmpty ? "no families" : names.joined(separator: ", ")
    }

    // MARK: - Exports

    /// Makes files of what a receiver asks for.
    /// - Parameter openShard: does it for a shard.
    func openExport(
        _ question: ExportQuestion, of party: Party, formats: [String], receiverSupports newest: ClusterVersion,
        verifier: any ExportVerifier,
        openShard: (ShardEpoch, _ isWhole: Bool) async throws -> ExportOffer,
        openRepair: (RepairRequest) async throws -> ExportOffer
    ) async throws -> ExportOffer {
        guard let host else { throw unavailable() }
        try check(party)
        // Checked before an export, to refuse quickly, and after it, because the version may activate in between.
        let checkReceiver: @Sendable () throws -> Void = { [self] in
            try VersionGate.checkBuild(
                of: "the program that requests the snapshot", supports: newest, needs: activeVersion())
        }
        switch question {
        case .snapshot(let life):
            try checkReceiver()
            let status = host.status
            guard let member = status.membership.members.first(where: { $0.incarnation == life }) else {
                throw KvError(.failedPrecondition, "the receiver is not a member of the group")
            }
            guard status.waitsFor == nil else {
                throw KvError(.unavailable, "this node cannot apply its next log entry; see its status")
            }
            return try await verifier.verifiedExport(for: member.id) { [self] checkpoint in
                try await exports.open(in: directory.staging) { [self] directory, _ in
                    let contents = try export(for: member.id, of: host, formats, to: directory, from: checkpoint)
                    try checkReceiver()
                    return contents
                }
            }
        case .shard(let shard, let isWhole): return try await openShard(shard, isWhole)
        case .repair(let request): return try await openRepair(request)
        case .copy(let fromLeader):
            try checkReceiver()
            return try await openCopy(fromLeader: fromLeader, of: host, verifier, checkReceiver)
        }
    }

    /// The whole group for a tool that is no member, in the form that needs no engine.
    private func openCopy(
        fromLeader: Bool, of host: ReplicaHost<Machine>, _ verifier: any ExportVerifier,
        _ checkReceiver: @escaping @Sendable () throws -> Void
    ) async throws -> ExportOffer {
        let status = host.status
        if obstacle != nil { throw unavailable() }
        guard status.waitsFor == nil else {
            throw KvError(.unavailable, "this node cannot apply its next log entry; see its status")
        }
        if fromLeader, status.role != .leader { throw notLeader() }
        guard status.role == .leader || status.leader != nil else {
            throw KvError(
                .noLeader, "\(options.role) \(options.gid) has no quorum that this node knows of; start its other nodes"
            )
        }
        let leads = status.role == .leader
        // Everything that was acknowledged before is applied when this returns. A leader whose quorum is gone steps down,
        // and the read is refused.
        if leads { try await read { _ in } }
        var export = try await verifier.verifiedExport(for: nil) { [self] checkpoint in
            try await exports.open(in: directory.staging) { [self] directory, _ in
                let contents = try self.export(
                    for: nil, of: host, [ChunkFormat.portable], to: directory, from: checkpoint)
                try checkReceiver()
                return contents
            }
        }
        export.source = .init(id: options.id, engine: engine.name.rawValue, leads: leads)
        return export
    }

    /// - Parameter member: `nil` for a backup.
    private func export(
        for member: ReplicaID?, of host: ReplicaHost<Machine>, _ formats: [String], to directory: String,
        from checkpoint: (any ReadSnapshot)?
    ) throws -> ExportDesk.Contents {
        try noticingDamage {
            let snapshot = try checkpoint ?? engine.snapshot()
            var isKept = checkpoint != nil
            defer { if !isKept { snapshot.close() } }
            let (header, families) = try host.beginExport(for: member, of: snapshot)
            // The size of the engine's files includes the log, but is known at once.
            let statistics = try engine.statistics()
            let total = statistics.storageBytes - min(statistics.storageBytes, statistics.reusableBytes)
            let bytes =
                total <= space.transferBytes ? total : (try? storedBytes(of: families)) ?? total
            let contents = try export(
                families, ofAbout: bytes, from: snapshot, header: header.encodedAsVersion2, formats: formats,
                to: directory, isBackup: member == nil)
            if contents.stream != nil { isKept = true }
            return contents
        }
    }
}
