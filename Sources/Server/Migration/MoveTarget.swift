internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// A target member's side of moves: carries out what a `StageCall` says, fetches a copy of a shard from the source, lets it
/// follow what changes there, and keeps it aside until the log maps it.
final class MoveTarget: Sendable {
    private let node: Node<GroupMachine>
    private let state = Mutex(State())
    let meter: CopyMeter = CopyMeter()

    private struct State {
        var desk = TargetDesk()
        /// How far what is being fetched has come.
        var progress: [ShardEpoch: TransferProgress] = [:]
    }

    init(node: Node<GroupMachine>) { self.node = node }

    /// Shards that are being fetched or lie ready.
    func pulling(_ reader: GroupReader) throws(EngineError) -> Set<ShardID> {
        Set(try reader.stagedShards().map(\.shard)).union(state.withLock { $0.desk.fetching.map(\.shard) })
    }

    var transfers: [NodeStatus.Transfer] {
        state.withLock { $0.progress }.sorted { $0.key.shard < $1.key.shard }.map { shard, progress in
            NodeStatus.Transfer(
                shard: shard.shard, epoch: shard.epoch, copiedBytes: min(progress.copied, progress.total),
                totalBytes: progress.total)
        }
    }

    private func known(_ shard: ShardEpoch) async throws -> StageCall.Known {
        let node = node
        return try await offload {
            let snapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            let reader = GroupReader(node.layout, in: snapshot)
            switch try reader.decision(shard) {
            case .activated: return .activated
            case .rejected: return .rejected
            case nil: return try reader.staged(shard).map { .staged($0) } ?? .absent
            }
        }
    }

    /// Makes sure that the shard is on this disk; true if the log has mapped it already.
    func stage(_ order: StageOrder) async throws -> Bool {
        guard let host = node.host else { throw node.unavailable() }
        var call = StageCall(order)
        defer {
            state.withLock { state in
                call.end(&state.desk)
                // Of whoever has the turn.
                if !state.desk.fetching.contains(order.shard) { state.progress[order.shard] = nil }
            }
        }
        while true {
            let known = try await known(order.shard)
            switch state.withLock({ call.heard(known, &$0.desk) }) {
            case .look: continue
            case .activated: return true
            case .refused(let error): throw error
            case .staged:
                // Who waits for another shard would try that one again for nothing.
                let missing = host.status.waitsFor
                if missing == nil || missing == StagedShard.name(order.shard) { host.tryStagedAgain() }
                return false
            case .fetch:
                let progress = TransferProgress()
                state.withLock { $0.progress[order.shard] = progress }
                try await bring(call, host, progress)
            case .follow(let index): try await follow(&call, after: index, host)
            case .take(let page, let copy): try await take(page, into: copy, call, host)
            case .discard(let error):
                node.log.critical("\(error.message)")
                guard case .staged(let copy) = known else { throw error }
                try await offload {
                    try host.discardStaged([StagedShard.name(order.shard)], noted: copy.encoded)
                }
                throw error
            }
        }
    }

    /// Brings the copy on by one page, from the first source that has more.
    private func follow(_ call: inout StageCall, after index: LogIndex, _ host: ReplicaHost<GroupMachine>) async throws
    {
        let order = call.order
        var last: any Error = MoveObstacle(text: "group \(order.source.gid) has no members")
        for address in call.sources {
            let sent: (page: ShardChanges, checksum: ContentHash)
            do {
                sent = try await node.calls.changes(
                    of: order.shard, after: index, row: call.lastRow, from: order.source, at: address)
            } catch {
                last = error
                call.passOver(address)
                continue
            }
            await Failpoint.reach("changes-fetched")
            if call.hasTime { try await node.pacer.carry(changes: sent.page.payloadBytes) }
            if let refusal = call.refusal(of: sent.page, checksum: sent.checksum) {
                last = refusal
                continue
            }
            switch call.changed(sent.page) {
            case .take(let page, let copy): return try await take(page, into: copy, call, host)
            case .refused(let error): last = error
            default: throw KvError(.internal, "unexpected step after a page of changes")
            }
        }
        throw last
    }

    private func take(
        _ page: ShardChanges, into copy: StagedShard, _ call: StageCall, _ host: ReplicaHost<GroupMachine>
    ) async throws {
        let node = node
        _ = try await offload {
            try node.noticingDamage {
                try host.changeStaged(StagedShard.name(call.order.shard), noted: copy.encoded) {
                    (row) throws(EngineError) in
                    var next = copy
                    for change in page.rows { next.take(change, before: try row(change.key)) }
                    return ReplicaHost<GroupMachine>.StagedChange(
                        rows: page.rows.map { ($0.key, $0.value) }, note: call.noted(next, with: page).encoded)
                }
            }
        }
    }

    /// The files of a shard, from the first group that gives them. Throws what the first one has said.
    private func fetch(
        _ shard: ShardEpoch, isWhole: Bool = false, from holders: [SourceGroup], formats: [String],
        into directory: String,
        _ progress: TransferProgress = TransferProgress()
    ) async throws -> (ExportFetch.Fetched, from: GroupID) {
        var first: MoveObstacle?
        for holder in holders {
            let fetch = ExportFetch(
                ExportFetch.Order(party: holder.party, what: .shard(shard, isWhole: isWhole), formats: formats),
                from: state.withLock { $0.desk.inOrder(holder.addresses, for: shard) },
                of: "group \(holder.party.gid)", into: directory, liveness: node.calls.liveness, pacer: node.pacer,
                space: node.space, progress: progress)
            do { return (try await node.run(fetch), holder.party.gid) } catch let obstacle as MoveObstacle {
                if obstacle.lacksRoom { throw obstacle }
                if obstacle.isBusy { throw KvError(.busy, obstacle.text, retryAfterMilliseconds: 500) }
                first = first ?? obstacle
            }
        }
        throw first ?? MoveObstacle(text: "no node has shard \(shard.shard)")
    }

    /// Has the files of a frozen shard ready for members that are away, if that can be done (decision 0046).
    func keep(_ order: StageOrder, for members: Int) async {
        guard state.withLock({ $0.desk.beginKeeping(order.shard) }) else { return }
        let (staging, source) = (node.directory.staging, SourceGroup(party: order.source, addresses: order.addresses))
        do {
            let (bytes, room) = (try await size(of: order.shard.shard), node.directory.freeBytes ?? .max)
            guard node.exports.mayKeep(bytes, free: room - min(room, bytes)) else { throw Self.tooMuchKept }
            let directory = try staging.make("kept")
            var isKept = false
            defer { if !isKept { staging.removeSoon(directory) } }
            let (files, _) = try await fetch(
                order.shard, isWhole: true, from: [source], formats: [ChunkFormat.portable], into: directory)
            guard order.isAll(files.manifests.first?.contentHash) else {
                throw MoveObstacle(text: "the received data differs from the frozen shard")
            }
            let free = node.directory.freeBytes ?? .max
            isKept = node.exports.keep(order.shard, files, at: directory, in: staging, for: members, free: free)
            guard isKept else { throw Self.tooMuchKept }
            node.log.info("keeping the files of shard \(order.shard.shard) for unreachable members")
        } catch {
            node.log.info("members that lack shard \(order.shard.shard) will need a snapshot: \(reason(of: error))")
        }
    }

    private static let tooMuchKept = MoveObstacle(text: "not enough free space to keep more exports")

    /// Bytes of a shard that is served here, as the engine estimates them.
    private func size(of shard: ShardID) async throws -> UInt64 {
        let node = node
        let family = try await offload {
            let snapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            return try GroupReader(node.layout, in: snapshot).family(shard)
        }
        guard let family else { return 0 }
        // SQLite counts.
        return try await offloadLong { try node.engine.statistics(of: family).bytes }
    }

    private func bring(
        _ call: StageCall, _ host: ReplicaHost<GroupMachine>, _ progress: TransferProgress
    ) async throws {
        let (order, staging) = (call.order, node.directory.staging)
        let directory = try staging.resume(Self.stagingName(order.shard))
        // Whoever has given the order has gone, or this node stops: the next order goes on from here.
        var isFetched = false
        defer { if Task.isCancelled, !isFetched { staging.leave(directory) } else { staging.removeSoon(directory) } }
        meter.watch(order.shard, .transferring) { (progress.copied, progress.total) }
        defer { meter.end(order.shard) }
        let own = Party(clusterID: node.clusterID, gid: node.options.gid, identity: node.groupIdentity)
        await Failpoint.reach("before-fetch")
        // All members are to share one export, whoever asks first and however late the last one does.
        if call.hasTime { await node.probeUnheard() }
        let formats = node.probe.common(of: host.formats)
        let (fetched, holder) = try await fetch(
            order.shard, from: order.holders(own: own, host.status.membership, node.id), formats: formats,
            into: directory, progress)
        isFetched = true
        guard let through = fetched.header.withUnsafeBytes({ bigEndianNumber($0) }) else {
            throw MoveObstacle(text: "group \(holder) sent an export without a log index")
        }
        let (node, name, manifest) = (node, StagedShard.name(order.shard), fetched.manifests.first)
        defer { withExtendedLifetime(fetched.room) {} }
        try await offloadLong(at: node.pacer.pace.priority) {
            guard let manifest else {
                let note = StagedShard(hashes: ShardHashes(), sessions: 0, through: through).encoded
                try host.discardStaged([name])
                return try host.stage(name, StagedFamily(family: nil, note: note))
            }
            let suspect = { self.state.withLock { $0.desk.noteDamage(of: order.shard, from: fetched.address) } }
            let family = try self.load(manifest, of: order.shard, from: "\(directory)/0", host, wasDamaged: suspect)
            do {
                let found = try node.pacer.hashes(of: family, in: node.engine, hasTime: call.hasTime) { bytes in
                    self.meter.watch(order.shard, .verifying) { (bytes, manifest.bytes) }
                }
                if let refusal = call.refusal(ofLoaded: found, sent: manifest.contentHash) {
                    suspect()
                    throw self.alarming(refusal)
                }
                let snapshot = try node.engine.snapshot()
                defer { snapshot.close() }
                let sessions = try ShardRows.sessions(of: family, in: snapshot)
                let note = StagedShard(hashes: found, sessions: sessions, through: through).encoded
                try host.discardStaged([name])
                try host.stage(name, StagedFamily(family: family, note: note))
            } catch {
                host.discard([family])
                throw error
            }
        }
        node.log.info(
            "copied shard \(order.shard.shard) from group \(holder)",
            metadata: [
                "epoch": "\(order.shard.epoch)", "form": "\(manifest?.format ?? "none")", "as of": "\(through)",
                "bytes resumed": "\(fetched.spared)",
            ])
    }

    private static func stagingName(_ shard: ShardEpoch) -> String { "\(shard.shard).\(shard.epoch)" }

    /// Some engines look at the content hash themselves. What has merely been damaged on its way, or on its sender's disk, is fetched again.
    private func load(
        _ manifest: FamilyManifest, of shard: ShardEpoch, from directory: String, _ host: ReplicaHost<GroupMachine>,
        wasDamaged: () -> Void
    ) throws -> FamilyID {
        do throws(EngineError) {
            return try host.load(manifest, from: directory) { family in
                meter.watch(shard, .loading) { [node] in
                    let keys = min((try? node.engine.statistics(of: family).keys) ?? 0, manifest.keys)
                    return (manifest.bytes / max(1, manifest.keys) * keys, manifest.bytes)
                }
            }
        } catch {
            guard case .corruption = error else { throw error }
            wasDamaged()
            guard ExportFile.areWhole(manifest, in: directory) else { throw error }
            throw alarming(KvError(.copyDiffers, error.description))
        }
    }

    /// Every file was what was sent, and yet the shard isn't: a disk or an engine lies.
    private func alarming(_ refusal: KvError) -> KvError {
        node.log.critical("\(refusal.message); the copy is discarded, and the source keeps its data")
        return refusal
    }

    /// Forgets what no entry of the log can map any more, and says what is staged besides.
    func sweep() async -> [ShardEpoch] {
        let node = node
        guard let host = node.host else { return [] }
        // As of before the look: what is fetched meanwhile was not stale then.
        let desk = state.withLock { $0.desk }
        do {
            return try await offload {
                let snapshot = try node.engine.snapshot()
                defer { snapshot.close() }
                let reader = GroupReader(node.layout, in: snapshot)
                let stale = try reader.staleStagedShards()
                try host.discardStaged(desk.removable(stale).map(StagedShard.name))
                let undecided = try reader.undecided()
                node.directory.staging.removeLeftovers(but: undecided.map(Self.stagingName))
                return undecided
            }
        } catch {
            node.log.warning("sweeping staged shards: \(error)")
            return []
        }
    }
}
