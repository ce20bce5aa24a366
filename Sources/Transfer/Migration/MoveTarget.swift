internal import Bytes
package import Engines
package import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// A target replica of migrations. As a `StageCall` decides, it copies a shard into an unmapped family and catches up.
package final class MoveTarget: Sendable {
    private let node: any ShardNode
    private let state = Mutex(State())
    package let meter: CopyMeter = CopyMeter()

    private struct State {
        var desk = TargetDesk()
        var progress: [ShardEpoch: TransferProgress] = [:]
    }

    package init(node: any ShardNode) { self.node = node }

    /// Shards that are being fetched or are staged.
    package func pulling(_ reader: GroupReader) throws(EngineError) -> Set<ShardID> {
        Set(try reader.stagedShards().map(\.shard)).union(state.withLock { $0.desk.fetching.map(\.shard) })
    }

    package var transfers: [NodeStatus.Transfer] {
        state.withLock { $0.progress }.sorted { $0.key.shard < $1.key.shard }.map { shard, progress in
            NodeStatus.Transfer(
                shard: shard.shard, epoch: shard.epoch, copiedBytes: min(progress.copied, progress.total),
                totalBytes: progress.total)
        }
    }

    private func known(_ shard: ShardEpoch) async throws -> StageCall.Known {
        try await node.view { reader in
            switch try reader.decision(shard) {
            case .activated: return .activated
            case .rejected: return .rejected
            case nil: return try reader.staged(shard).map { .staged($0) } ?? .absent
            }
        }
    }

    /// Makes sure that the shard is on this disk; true if the log has mapped it already.
    package func stage(_ order: StageOrder) async throws -> Bool {
        let replica = try node.runningReplica()
        var call = StageCall(order)
        call.plant = node.settings.injectedBug
        defer {
            state.withLock { state in
                call.end(&state.desk)
                // Another call may be fetching the shard.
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
                // A replica that waits for another shard would retry in vain.
                let missing = replica.status.waitsFor
                if missing == nil || missing == StagedShard.name(order.shard) { replica.tryStagedAgain() }
                return false
            case .fetch:
                let progress = TransferProgress()
                state.withLock { $0.progress[order.shard] = progress }
                try await bring(call, replica, progress)
            case .follow(let index): try await follow(&call, after: index, replica)
            case .take(let page, let copy): try await take(page, into: copy, call, replica)
            case .discard(let error):
                node.log.critical("\(error.message)")
                guard case .staged(let copy) = known else { throw error }
                try await node.runtime.offload {
                    try replica.discardStaged([StagedShard.name(order.shard)], noted: copy.encoded)
                }
                throw error
            }
        }
    }

    /// Applies one page of changes, from the first source that has more.
    private func follow(_ call: inout StageCall, after index: LogIndex, _ replica: any RaftReplica) async throws {
        let order = call.order
        var last: any Error = TransferError("group \(order.source.gid) has no members")
        for address in call.sources {
            let sent: (page: ShardChanges, checksum: ContentHash)
            do {
                sent = try await node.peers.changes(
                    of: order.shard, after: index, row: call.lastRow, from: order.source, at: address)
            } catch {
                last = error
                call.passOver(address)
                continue
            }
            await node.runtime.failpoint("changes-fetched")
            if call.hasTime { try await node.pacer.carry(changes: sent.page.payloadBytes) }
            if let refusal = call.refusal(of: sent.page, checksum: sent.checksum) {
                last = refusal
                continue
            }
            switch call.changed(sent.page) {
            case .take(let page, let copy): return try await take(page, into: copy, call, replica)
            case .refused(let error): last = error
            default: throw KvError(.internal, "unexpected step after a page of changes")
            }
        }
        throw last
    }

    private func take(
        _ page: ShardChanges, into copy: StagedShard, _ call: StageCall, _ replica: any RaftReplica
    ) async throws {
        let name = StagedShard.name(call.order.shard)
        _ = try await node.runtime.offload { [node] in
            try node.noticingDamage {
                try replica.editStaged { (staged) throws(EngineError) in
                    try staged.change(name, noted: copy.encoded) { (row) throws(EngineError) in
                        var next = copy
                        for change in page.rows { next.take(change, before: try row(change.key)) }
                        return (page.rows.map { ($0.key, $0.value) }, call.noted(next, with: page).encoded)
                    }
                }
            }
        }
    }

    /// The files of a shard, from the first group that has them. Throws the first group's error.
    private func fetch(
        _ shard: ShardEpoch, isWhole: Bool = false, from holders: [SourceGroup], formats: [String],
        into directory: String,
        _ progress: TransferProgress = TransferProgress()
    ) async throws -> (ExportFetch.Fetched, from: GroupID) {
        var first: TransferError?
        for var holder in holders {
            holder.addresses = state.withLock { $0.desk.inOrder(holder.addresses, for: shard) }
            let fetch = ExportFetch(
                .shard(shard, isWhole: isWhole), from: holder, formats: formats, into: directory, on: node,
                progress: progress)
            do { return (try await fetch.run(), holder.party.gid) } catch let error as TransferError {
                if error.lacksSpace { throw error }
                if error.isBusy { throw KvError(.busy, error.description, retryAfterMilliseconds: 500) }
                first = first ?? error
            }
        }
        throw first ?? TransferError("no node has shard \(shard.shard)")
    }

    /// Keeps the files of a frozen shard for unreachable members, if they fit.
    func keep(_ order: StageOrder, for members: Int) async {
        guard state.withLock({ $0.desk.beginKeeping(order.shard) }) else { return }
        let (staging, source) = (node.files.directories, SourceGroup(party: order.source, addresses: order.addresses))
        do {
            let (bytes, room) = (try await size(of: order.shard.shard), node.transferSpace.disk.diskFreeBytes ?? .max)
            guard node.exports.mayKeep(bytes, free: room - min(room, bytes)) else { throw Self.tooMuchKept }
            let directory = try staging.make("kept")
            var isKept = false
            defer { if !isKept { staging.removeSoon(directory) } }
            let (files, _) = try await fetch(
                order.shard, isWhole: true, from: [source], formats: [ChunkFormat.portable], into: directory)
            guard order.isAll(files.manifests.first?.contentHash) else {
                throw TransferError("the received data differs from the frozen shard")
            }
            let free = node.transferSpace.disk.diskFreeBytes ?? .max
            isKept = node.exports.keep(order.shard, files, at: directory, for: members, free: free)
            guard isKept else { throw Self.tooMuchKept }
            node.log.info("keeping the files of shard \(order.shard.shard) for unreachable members")
        } catch {
            node.log.info("members that lack shard \(order.shard.shard) will need a snapshot: \(reason(of: error))")
        }
    }

    private static let tooMuchKept = TransferError("not enough free space to keep more exports")

    /// Bytes of a shard that is served here, as the engine estimates them.
    private func size(of shard: ShardID) async throws -> UInt64 {
        guard let family = try await node.view({ try $0.family(shard) }) else { return 0 }
        // SQLite may scan the family.
        return try await node.runtime.offload(at: .low) { [node] in try node.storedBytes(of: [family]) }
    }

    private func bring(
        _ call: StageCall, _ replica: any RaftReplica, _ progress: TransferProgress
    ) async throws {
        let (order, staging) = (call.order, node.files.directories)
        let directory = try staging.resume(Self.stagingName(order.shard))
        // After a cancellation, the next request resumes the transfer.
        var isFetched = false
        defer { if Task.isCancelled, !isFetched { staging.leave(directory) } else { staging.removeSoon(directory) } }
        meter.watch(order.shard, .transferring) { (progress.copied, progress.total) }
        defer { meter.end(order.shard) }
        await node.runtime.failpoint("before-fetch")
        // All members share one export, in whichever order they ask.
        let formats = await node.commonFormats(probing: call.hasTime)
        let (fetched, holder) = try await fetch(
            order.shard, from: order.holders(own: node.party, replica.status.membership, node.id), formats: formats,
            into: directory, progress)
        isFetched = true
        guard let through = fetched.header.withUnsafeBytes({ bigEndianNumber($0) }) else {
            throw TransferError("group \(holder) sent an export without a log index")
        }
        let (name, manifest) = (StagedShard.name(order.shard), fetched.manifests.first)
        defer { withExtendedLifetime(fetched.reservation) {} }
        let suspect: @Sendable () -> Void = { [self] in
            state.withLock { $0.desk.noteDamage(of: order.shard, from: fetched.sender) }
        }
        let family = try await node.runtime.offload(at: node.pacer.pace.priority) {
            try manifest.map { try self.load($0, of: order.shard, from: "\(directory)/0", wasDamaged: suspect) }
        }
        do {
            try await node.runtime.offload(at: node.pacer.pace.priority) {
                var copy = StagedShard(hashes: ShardHashes(), sessions: 0)
                if let family, let manifest { copy = try self.verify(family, manifest, call, wasDamaged: suspect) }
                copy.through = through
                try replica.discardStaged([name], noted: nil)
                try replica.stage(name, StagedFamily(family: family, note: copy.encoded))
            }
        } catch {
            if let family { replica.discard([family]) }
            throw error
        }
        node.log.info(
            "copied shard \(order.shard.shard) from group \(holder)",
            metadata: [
                "epoch": "\(order.shard.epoch)", "form": "\(manifest?.format ?? "none")", "as of": "\(through)",
                "bytes resumed": "\(fetched.resumedBytes)",
            ])
    }

    private static func stagingName(_ shard: ShardEpoch) -> String { "\(shard.shard).\(shard.epoch)" }

    /// Some engines verify the content hash themselves. Damaged files raise no alarm, and are fetched again.
    private func load(
        _ manifest: FamilyManifest, of shard: ShardEpoch, from directory: String, wasDamaged: () -> Void
    ) throws -> FamilyID {
        do throws(EngineError) {
            return try node.load(manifest, from: directory) { family in
                meter.watch(shard, .loading) { [node] in
                    let keys = min((try? node.engine.statistics(of: family).keys) ?? 0, manifest.keys)
                    return (manifest.bytes / max(1, manifest.keys) * keys, manifest.bytes)
                }
            }
        } catch {
            guard case .corruption = error else { throw error }
            wasDamaged()
            guard node.files.areIntact(manifest, in: directory) else { throw error }
            throw alarming(KvError(.copyDiffers, error.description))
        }
    }

    /// Reads the loaded rows back, and compares their hash with the sender's.
    private func verify(_ family: FamilyID, _ manifest: FamilyManifest, _ call: StageCall, wasDamaged: () -> Void)
        throws
        -> StagedShard
    {
        let found = try node.pacer.hashes(of: family, in: node.engine, hasTime: call.hasTime) { bytes in
            meter.watch(call.order.shard, .verifying) { (bytes, manifest.bytes) }
        }
        if let refusal = call.refusal(ofLoaded: found, sent: manifest.contentHash) {
            wasDamaged()
            throw alarming(refusal)
        }
        let snapshot = try node.engine.snapshot()
        defer { snapshot.close() }
        return StagedShard(hashes: found, sessions: try ShardRows.sessions(of: family, in: snapshot))
    }

    /// The files are intact but the rows differ, so a disk or an engine is faulty.
    private func alarming(_ refusal: KvError) -> KvError {
        node.log.critical("\(refusal.message); the copy is discarded, and the source keeps its data")
        return refusal
    }

    /// Discards the copies that no log entry can map any more. Returns the undecided migrations.
    func sweep() async -> [ShardEpoch] {
        let node = node
        guard let replica = node.replica else { return [] }
        // A fetch that starts after this line is not stale in the snapshot below.
        let desk = state.withLock { $0.desk }
        do {
            return try await node.view { reader in
                let stale = try reader.staleStagedShards()
                try replica.discardStaged(desk.removable(stale).map(StagedShard.name), noted: nil)
                let undecided = try reader.undecided()
                node.files.directories.removeLeftovers(but: undecided.map(Self.stagingName))
                return undecided
            }
        } catch {
            node.log.warning("sweeping staged shards: \(error)")
            return []
        }
    }
}
