internal import Bytes
package import Engines
package import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// A target replica of migrations. As a `ReplicaStaging` decides, it copies a shard into an unmapped family and catches up.
package final class TargetHandler: Sendable {
    private let node: any ShardNode
    private let state = Mutex(State())

    private struct State {
        var slots = StagingSlots()
        var progress: [ShardEpoch: TransferProgress] = [:]
        /// Running copies of rejected migrations, as of the last sweep.
        var rejected: Set<ShardEpoch> = []
        /// Copies whose request was cancelled, as by an election. The next request resumes them.
        var suspended: [(shard: ShardEpoch, fetch: ExportFetch<FamilyImport>, until: Milliseconds)] = []
    }

    package init(node: any ShardNode) { self.node = node }

    /// Shards that are being fetched or are staged.
    package func pulling(_ reader: GroupReader) throws(EngineError) -> Set<ShardID> {
        Set(try reader.stagedShards().map(\.shard)).union(state.withLock { $0.slots.fetching.map(\.shard) })
    }

    package var transfers: [NodeStatus.Transfer] {
        state.withLock { $0.progress.mapValues(\.current) }.sorted { $0.key.shard < $1.key.shard }.map {
            shard, progress in
            NodeStatus.Transfer(
                shard: shard.shard, epoch: shard.epoch, copiedBytes: progress.copiedBytes,
                totalBytes: progress.totalBytes)
        }
    }

    private func known(_ shard: ShardEpoch) async throws -> ReplicaStaging.Known {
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
        var call = ReplicaStaging(order)
        call.plant = node.settings.injectedBug
        defer {
            state.withLock { state in
                call.end(&state.slots)
                // Another call may be fetching the shard.
                if !state.slots.fetching.contains(order.shard) { state.progress[order.shard] = nil }
            }
        }
        while true {
            let known = try await known(order.shard)
            switch state.withLock({ call.handle(known, &$0.slots) }) {
            case .look: continue
            case .activated: return true
            case .refused(let error): throw error
            case .staged:
                // A replica that waits for another shard would retry in vain.
                let missing = replica.status.waitsFor
                if missing == nil || missing == StagedShard.name(order.shard) { replica.tryStagedAgain() }
                return false
            case .fetch: try await copy(call, replica)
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
    private func follow(_ call: inout ReplicaStaging, after index: LogIndex, _ replica: any RaftReplica) async throws {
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
            if call.hasTime { try await node.throttle.wait(afterChanges: sent.page.payloadBytes) }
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
        _ page: ShardChanges, into copy: StagedShard, _ call: ReplicaStaging, _ replica: any RaftReplica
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

    /// Loads the shard from the source, or else from another member, and stages it.
    private func copy(_ call: ReplicaStaging, _ replica: any RaftReplica) async throws {
        let shard = call.order.shard
        let fetch = try await makeFetch(call, replica.status.membership)
        state.withLock { $0.progress[shard] = fetch.progress }
        let resumedBytes = fetch.progress.current.copiedBytes
        let (offer, loaded): (ExportOffer, FamilyImport)
        do { (offer, loaded) = try await fetch.run() } catch {
            if error is CancellationError {
                state.withLock { $0.suspended.append((shard, fetch, node.runtime.now + ExportStore.idleTimeout)) }
            } else if refusal(in: error)?.code == .copyDiffers {
                state.withLock { $0.slots.noteDamage(of: shard, from: fetch.senders[0].address) }
            } else if let error = error as? TransferError, error.isBusy {
                throw KvError(.busy, error.description, retryAfterMilliseconds: 500)
            }
            throw error
        }
        let sender = fetch.senders[0].party.gid
        do {
            guard let through = offer.header.withUnsafeBytes({ bigEndianNumber($0) }), offer.familyCount <= 1 else {
                throw TransferError("group \(sender) sent an invalid export")
            }
            try await node.runtime.offload { try self.stage(loaded, as: shard, through: through, replica) }
            node.log.info(
                "copied shard \(shard.shard) from group \(sender)",
                metadata: [
                    "epoch": "\(shard.epoch)", "form": "\(offer.manifests.first?.format ?? "none")",
                    "sender": "\(fetch.senders[0].address)", "as of": "\(through)", "bytes resumed": "\(resumedBytes)",
                ])
        } catch {
            loaded.discard()
            throw error
        }
    }

    private func makeFetch(_ call: ReplicaStaging, _ membership: Membership) async throws -> ExportFetch<FamilyImport> {
        let order = call.order
        if let fetch = takeSuspended(where: { shard, _ in shard == order.shard }).first {
            // Without the source, a copy from before the freeze cannot catch up.
            if order.goal != .kept { return fetch }
            fetch.discard()
        }
        await node.runtime.failpoint("before-fetch")
        let senders = await senders(for: order, membership)
        // Cancelled probes have found nothing, and the next request would resume with their result.
        try Task.checkCancellation()
        return ExportFetch(.shard(order.shard, isWhole: false), from: senders, on: node) { [weak self] in
            self?.state.withLock { !$0.rejected.contains(order.shard) } ?? false
        } into: { [node] in
            FamilyImport(format: $0.format, call.hasTime ? .servingShard : .frozenShard, on: node)
        }
    }

    /// The source's replicas, nearest first, and then the other members.
    private func senders(for order: StageOrder, _ membership: Membership) async -> [ExportSender] {
        var groups = order.holders(own: node.party, membership, node.id).map {
            $0.senders(of: node.engine.batchFormats)
        }
        // A probe of an unreachable replica would prolong a freeze.
        if case .through(let index) = order.goal {
            let ranked = await rankSources(of: order, membership)
            let silent = groups[0].filter { sender in !ranked.contains { $0.address == sender.address } }
            groups[0] = ranked + silent
            for position in groups[0].indices { groups[0][position].terms.indexMin = index }
        }
        return groups.flatMap { senders in
            let addresses = state.withLock { $0.slots.inOrder(senders.map(\.address), for: order.shard) }
            return addresses.compactMap { address in senders.first { $0.address == address } }
        }
    }

    private func rankSources(of order: StageOrder, _ membership: Membership) async -> [ExportSender] {
        let fellows = membership.members.filter { $0.id != node.id }.map(node.address(of:))
        let probes = order.addresses.map { ($0, order.source.gid) } + fellows.map { ($0, node.party.gid) }
        let responses = await probes.concurrentMap { [node] address, gid in
            await node.condition(at: address, of: gid).map {
                SenderChoice.Replica($0.id, at: address, in: $0.locality, formats: $0.formats)
            }
        }.compactMap(\.self)
        func replica(at address: String) -> SenderChoice.Replica? { responses.first { $0.address == address } }
        let own = SenderChoice.Replica(node.id, at: node.address, in: node.locality, formats: node.engine.batchFormats)
        let choice = SenderChoice(
            sources: order.addresses.compactMap(replica), targets: fellows.compactMap(replica) + [own])
        return choice.senders(for: own).map { address, terms in
            let isLocal = replica(at: address)?.locality.distance(to: node.locality) == .sameHost
            return ExportSender(
                party: order.source, address: address, terms: terms,
                isSkippedIfDiskIsTight: isLocal && address != choice.firstSource)
        }
    }

    private func takeSuspended(where isTaken: (ShardEpoch, _ until: Milliseconds) -> Bool)
        -> [ExportFetch<FamilyImport>]
    {
        state.withLock { state in
            defer { state.suspended.removeAll { isTaken($0.shard, $0.until) } }
            return state.suspended.filter { isTaken($0.shard, $0.until) }.map(\.fetch)
        }
    }

    private func stage(_ loaded: FamilyImport, as shard: ShardEpoch, through: LogIndex, _ replica: any RaftReplica)
        throws
    {
        let (name, family) = (StagedShard.name(shard), loaded.families.first)
        let sessions = try family.map { try ShardRows.sessions(of: $0, in: node.engine.snapshot()) }
        var copy = StagedShard(hashes: loaded.hashes.first ?? ShardHashes(), sessions: sessions ?? 0)
        copy.through = through
        try replica.discardStaged([name], noted: nil)
        try replica.stage(name, StagedFamily(family: family, note: copy.encoded))
    }

    /// Keeps the batches of a frozen shard for unreachable members, if they fit.
    func keep(_ order: StageOrder, for members: Int) async {
        guard state.withLock({ $0.slots.beginKeeping(order.shard) }) else { return }
        let fetch = ExportFetch(
            .shard(order.shard, isWhole: true),
            from: SourceGroup(party: order.source, addresses: order.addresses).senders(of: [ChunkFormat.portable]),
            on: node
        ) { [node] _ in try BatchFiles(on: node) }
        var files: BatchFiles?
        do {
            let estimate = try await node.view { [node] in
                try $0.family(order.shard.shard).map(node.engine.statistics(of:))
            }
            try checkMayKeep(estimate?.bytes ?? 0, isStored: false)
            let (offer, stored) = try await fetch.run()
            files = stored
            guard order.isAll(offer.manifests.first?.contentHash) else {
                throw TransferError("the received data differs from the frozen shard")
            }
            try checkMayKeep(offer.size.bytes, isStored: true)
            node.exports.keep(order.shard, offer, in: stored.directory, for: members, on: node)
            node.log.info("keeping the files of shard \(order.shard.shard) for unreachable members")
        } catch {
            fetch.discard()
            files?.discard()
            node.log.info("members that lack shard \(order.shard.shard) will need a snapshot: \(reason(of: error))")
        }
    }

    private func checkMayKeep(_ bytes: UInt64, isStored: Bool) throws {
        let free = node.transferSpace.disk.diskFreeBytes ?? .max
        guard node.exports.mayKeep(bytes, free: isStored ? free : free - min(free, bytes)) else {
            throw TransferError("not enough free space to keep more exports")
        }
    }

    /// Stops and discards the copies that no log entry can map any more. Returns the undecided migrations.
    func sweep() async -> [ShardEpoch] {
        let node = node
        guard let replica = node.replica else { return [] }
        // A fetch that starts after this line is not stale in the snapshot below.
        let slots = state.withLock { $0.slots }
        do {
            return try await node.view { reader in
                let stale = try reader.staleStagedShards()
                try replica.discardStaged(slots.removable(stale).map(StagedShard.name), noted: nil)
                let rejected = try slots.fetching.filter { try reader.decision($0) == .rejected }
                self.state.withLock { $0.rejected = rejected }
                let undecided = try reader.undecided()
                let now = node.runtime.now
                for fetch in self.takeSuspended(where: { !undecided.contains($0) || $1 <= now }) { fetch.discard() }
                return undecided
            }
        } catch {
            node.log.warning("sweeping staged shards: \(error)")
            return []
        }
    }
}
