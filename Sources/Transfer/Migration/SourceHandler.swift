internal import Bytes
internal import Engines
package import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog
internal import Synchronization

/// The source of migrations: it serves the requests of a target group, as a `MigrationSource` decides.
package final class SourceHandler: Sendable {
    package let comparer: ReplicaComparer
    package let waiting: WaitingRequests
    private let node: any ShardNode

    package init(node: any ShardNode) {
        (self.node, comparer, waiting) = (node, ReplicaComparer(node: node), WaitingRequests(node: node))
    }

    private enum Response {
        case prepared(PreparedShard)
        case frozen(FrozenShard)
        case done
    }

    private static let unexpectedResponse = KvError(.internal, "unexpected response type")

    package func prepare(_ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, _ pace: CopyPace)
        async throws -> PreparedShard
    {
        try await checkTarget(target, at: version, of: shard.shard)
        var pace = pace
        // A retry must not export the shard again while the replicas disagree.
        if comparer.witness.hasScanned(shard) { pace.needsHashes = true }
        guard case .prepared(let prepared) = try await execute(.prepare(shard, for: target, pace)) else {
            throw Self.unexpectedResponse
        }
        // Followers export the shard only once they have applied this index.
        node.replica?.expedite()
        return prepared
    }

    package func freeze(_ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, after index: LogIndex?)
        async throws -> FrozenShard
    {
        try await checkTarget(target, at: version, of: shard.shard)
        node.replica?.holdProposals(for: node.throttle.current.cutoverHold)
        defer { node.replica?.releaseProposals() }
        guard case .frozen(let frozen) = try await execute(.freeze(shard, for: target, after: index)) else {
            throw Self.unexpectedResponse
        }
        return frozen
    }

    package func collect(_ shard: ShardEpoch, _ decision: ShardDecision) async throws {
        guard case .done = try await execute(.collect(shard, decision)) else { throw Self.unexpectedResponse }
    }

    /// Refuses a fenced shard, and a target group with an older cluster version.
    private func checkTarget(_ target: GroupID, at version: ClusterVersion, of shard: ShardID) async throws {
        if let refusal = node.fencing(of: shard) { throw KvError(.unavailable, refusal.message) }
        let own = try node.activeVersion()
        guard version < own else { return }
        let record = try await node.read(isUrgent: true) { [node] in try GroupReader(node.layout, in: $0).record(shard)
        }
        try VersionGate.checkMigration(of: record, source: own, to: target, target: version)
    }

    private func chargeWriters(of shard: ShardID, _ reader: GroupReader) throws(EngineError) {
        guard let changed = try reader.record(shard)?.tracking?.bytes else { return }
        waiting.source.withLock { $0.throttle.charge(shard, changed: changed, now: node.runtime.now) }
    }

    package func adopt(_ map: ShardMap) {
        let leaving = map.leaving(node.layout.gid)
        // Raft snapshots share the throttle, and keep the normal priority in a group without migrations.
        let migrates = map.moves.contains { $0.move.from == node.layout.gid || $0.move.to == node.layout.gid }
        node.throttle.note(leaving: leaving, priority: migrates ? map.movePriority : .normal)
        (node.engine as? any SlicedLoadingEngine)?.setLoadRest(node.throttle.current.loadRest)
        waiting.adopt(map)
    }

    /// One page of a migrating shard's changes, from any replica.
    package func changes(of shard: ShardEpoch, after index: LogIndex, row: [UInt8]?) async throws -> ShardChanges {
        if let refusal = node.integrity.refusal(of: shard.shard) { throw refusal }
        let page = try await node.view { [self] reader in
            try chargeWriters(of: shard.shard, reader)
            return try reader.changes(of: shard, after: index, row: row, bytesMax: node.settings.pageBytes)
        }
        guard let page else { throw Self.notMoving(shard) }
        waiting.source.withLock { $0.throttle.renew(shard.shard, now: node.runtime.now) }
        return page
    }

    private static func notMoving(_ shard: ShardEpoch) -> KvError {
        KvError(.failedPrecondition, "shard \(shard.shard) is not migrating under epoch \(shard.epoch)")
    }

    private func execute(_ request: SourceRequest) async throws -> Response {
        var machine = MigrationSource(request, needsQuorum: try needsQuorum())
        machine.plant = node.settings.injectedBug
        var action = waiting.source.withLock { machine.begin(&$0, now: node.runtime.now) }
        while true {
            waiting.admitWrites()
            let event: MigrationSource.Event
            switch action {
            case .prepared(let prepared): return .prepared(prepared)
            case .frozen(let frozen): return .frozen(frozen)
            case .done:
                if let shard = machine.unfrozen { waiting.decide(shard, .stays) }
                return .done
            case .refused(let error, let alarm):
                if let alarm {
                    node.log.critical("\(alarm)")
                    node.integrity.suspect()
                }
                throw error
            case .propose(let command): event = try await propose(command)
            case .confirm(let shard, let isFrozen, let index):
                event = .confirmed(try await comparer.confirmedHashes(of: shard, isFrozen: isFrozen, at: index))
            case .read(let shard):
                event = try await node.view { reader in .read(try ShardReading(shard, in: reader)) }
            case .readChanges(let shard, let index):
                // The followers apply the freeze meanwhile.
                node.replica?.expedite()
                // A larger page saves a round trip while the shard is frozen.
                let bytesMax = 4 * node.settings.pageBytes
                event = try await node.view { reader in
                    .read(try ShardReading(shard, after: index, bytesMax: bytesMax, in: reader))
                }
            case .scan(let shard) where machine.hasTime: event = .read(try await scanFrozen(shard))
            case .scan(let shard):
                event = try await node.view(at: .low) { reader in
                    .read(try ShardReading(shard.shard, scannedUnder: shard.epoch, in: reader))
                }
            }
            action = waiting.source.withLock { machine.handle(event, &$0, now: node.runtime.now) }
        }
    }

    /// The result has no hashes unless the shard is frozen.
    private func scanFrozen(_ shard: ShardEpoch) async throws -> ShardReading {
        let (node, rows) = (node, try await node.view { try $0.frozen(shard) })
        var hashes = rows.map { _ in ShardHashes() }
        if case .family(let family)? = rows {
            var scan = ShardScan(family)
            do { try await node.throttle.advance(&scan, in: node.engine, at: .low, yields: true) } catch {
                try node.noticingDamage { throw error }
            }
            hashes = scan.hashes
        }
        // A shard is frozen once per epoch, so one that is still frozen has not changed during the scan.
        var reading = try await node.view { try ShardReading(shard.shard, in: $0) }
        reading.hashes = hashes
        return reading
    }

    private func propose(_ command: GroupCommand) async throws -> MigrationSource.Event {
        switch try await node.propose(command) {
        case .stepped: return .applied
        case .outOfStep(let why): return .void(why)
        default: throw KvError(.internal, "the state machine returned an unexpected result type")
        }
    }

    // MARK: - Exports

    /// Exports a shard that migrates from or to this group. The header is the source's log index.
    package func openExport(of shard: ShardEpoch, isWhole: Bool, _ ticket: ExportTicket) async throws -> ExportOffer {
        if let refusal = node.integrity.refusal(of: shard.shard) { throw refusal }
        try await node.waitUntilApplied(ticket.terms.indexMin, upTo: node.settings.pollInterval)
        let (isFrozen, index) = try await node.view { try ($0.frozen(shard) != nil, $0.moving(shard)?.through) }
        let subject = ExportStore.Subject(shard: shard, isFrozen: isFrozen, isWhole: isWhole)
        func open() async throws -> ExportOffer {
            try await node.exports.export(for: ticket, of: subject, on: node) { try self.exportSource(of: shard) }
        }
        // The receiver of a frozen or staged shard compares it with hashes that a quorum has confirmed.
        guard let index, !isFrozen, try needsQuorum() else { return try await open() }
        return try await comparer.confirmedExport(of: shard, at: index, beside: ticket.terms.otherSenders, open)
    }

    private func needsQuorum() throws -> Bool { try node.activeVersion().supports(.quorumConfirmation) }

    private func exportSource(of shard: ShardEpoch) throws -> ExportSource {
        let replica = try node.runningReplica()
        let snapshot = try node.engine.snapshot()
        let reader = GroupReader(node.layout, in: snapshot)
        guard let copy = try reader.copy(of: shard, missing: replica.status.waitsFor) else {
            throw Self.notMoving(shard)
        }
        var source = ExportSource(snapshot: snapshot, families: [], header: bigEndianBytes(copy.through))
        guard case .family(let family) = copy.rows else { return source }
        source.families = [family]
        let (size, began) = (try node.engine.statistics(of: family).bytes, node.runtime.now)
        if try reader.frozen(shard) == nil {
            source.didProduce = { try self.throttleWriters(of: shard.shard, size: size, exportedSince: began) }
        }
        let isConfirmedByQuorum = try needsQuorum()
        source.didFinish = { [self] manifests in
            let (reader, hash) = (GroupReader(node.layout, in: snapshot), manifests[0].contentHash)
            if isConfirmedByQuorum {
                comparer.witness.keep(try MigrationBase(shard, exportedAs: hash, in: reader))
            } else {
                let reading = try ShardReading(shard, exportedAs: hash, in: reader)
                waiting.source.withLock { $0.learn(reading, of: shard) }
            }
        }
        return source
    }

    /// Slows the shard's writers if the node has no other clients. It blocks.
    private func throttleWriters(of shard: ShardID, size: UInt64, exportedSince began: Milliseconds) throws {
        guard node.throttle.current.servesOnlyLeaving else { return }
        waiting.source.withLock { $0.throttle.limit(shard, of: size, exportedSince: began, now: node.runtime.now) }
        let current = try node.engine.snapshot()
        defer { current.close() }
        try node.noticingDamage { try chargeWriters(of: shard, GroupReader(node.layout, in: current)) }
    }
}
