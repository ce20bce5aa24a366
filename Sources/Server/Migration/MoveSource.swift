internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// The source's side of moves: carries out what a `SourceCall` says, for the target's leader.
final class MoveSource: Sendable {
    private let node: Node<GroupMachine>
    let comparer: ReplicaComparer
    let meter: CopyMeter = CopyMeter()
    private let desk = Mutex(SourceDesk())
    private let handOvers = Mutex(HandOvers<Waiter>())
    /// Taken before `desk`, where both are.
    private let braked = Mutex(BrakedWrites<Write>())

    /// Whoever waits for a shard that is frozen.
    typealias Waiter = @Sendable (MoveFate) -> Void
    /// Carries a write out whose turn has come, or answers that it has waited for long enough.
    typealias Write = @Sendable (_ isTaken: Bool) -> Void

    init(node: Node<GroupMachine>) {
        self.node = node
        comparer = ReplicaComparer(node: node)
    }

    private enum Answer {
        case prepared(PreparedShard)
        case frozen(FrozenShard)
        case done
    }

    /// How much of a shard's changes is sent at once, about. The target's writer waits while a page is taken in, and each row may lie
    /// in another place of its disk.
    private static let changesBytesMax = 256 << 10
    /// Behind the freeze, where another question would take longer.
    private static let lastChangesBytesMax = 1 << 20

    private static let confusion = KvError(.internal, "unexpected response type")

    func prepare(_ shard: ShardEpoch, for target: GroupID, _ pace: CopyPace) async throws -> PreparedShard {
        var pace = pace
        // A retry must not export the shard again while the replicas disagree.
        if comparer.witness.hasScanned(shard) { pace.needsHashes = true }
        guard case .prepared(let prepared) = try await answer(.prepare(shard, for: target, pace)) else {
            throw Self.confusion
        }
        return prepared
    }

    func freeze(_ shard: ShardEpoch, for target: GroupID, after index: LogIndex?) async throws -> FrozenShard {
        node.host?.holdProposals(for: node.pacer.pace.cutoverHold)
        defer { node.host?.releaseProposals() }
        guard case .frozen(let frozen) = try await answer(.freeze(shard, for: target, after: index)) else {
            throw Self.confusion
        }
        return frozen
    }

    func collect(_ shard: ShardEpoch, _ decision: ShardDecision) async throws {
        guard case .done = try await answer(.collect(shard, decision)) else { throw Self.confusion }
    }

    // MARK: - Those who write faster than a shard is copied

    /// Some writes may have to wait.
    var maySlow: Bool { desk.withLock { $0.brake.isOn } }

    /// Whether a write of so many bytes is to be carried out now. If not, it is told later what becomes of it.
    func admits(_ bytes: Int, to shard: ShardID, orLater write: @escaping Write) -> Bool {
        // Who doesn't lead isn't asked to wait, but sent on.
        guard desk.withLock({ $0.brake.isOn }), node.host?.status.role == .leader else { return true }
        let now = HostClock.monotonic()
        let (verdict, alarm) = braked.withLock { braked in
            desk.withLock { desk in
                let verdict = braked.asked(write, of: bytes, to: shard, &desk.brake, now: now)
                return (verdict, verdict == .waits ? braked.nextAlarm(desk.brake, now: now) : nil)
            }
        }
        setAlarm(alarm)
        if verdict == .busy { write(false) }
        return verdict == .taken
    }

    private func chargeWriters(of shard: ShardID, _ reader: GroupReader) throws(EngineError) {
        guard let changed = try reader.record(shard)?.tracking?.bytes else { return }
        desk.withLock { $0.brake.charge(shard, changed: changed, now: HostClock.monotonic()) }
    }

    private func setAlarm(_ time: Milliseconds?) {
        _ = Alarm.ring(at: time) { [weak self] in self?.giveTurns(alarm: time) }
    }

    private func giveTurns(alarm rung: Milliseconds? = nil) {
        let now = HostClock.monotonic()
        let (turn, alarm) = braked.withLock { braked in
            desk.withLock { desk in
                (braked.time(now, &desk.brake, alarm: rung), braked.nextAlarm(desk.brake, now: now))
            }
        }
        for write in turn.taken { write(true) }
        for write in turn.late { write(false) }
        setAlarm(alarm)
    }

    // MARK: - Those who wait for a frozen shard

    /// Tells `waiter` what comes of a shard that is frozen here: now, or when it is known, or after a while.
    func whenDecided(_ shard: ShardEpoch, _ waiter: @escaping Waiter) {
        let now = HostClock.monotonic()
        let (fate, alarm) = handOvers.withLock { handOvers in
            let before = handOvers.wakeAt
            let fate = handOvers.asked(for: shard, waiter, now: now)
            return (fate, before == nil ? handOvers.wakeAt : nil)
        }
        if let fate { waiter(fate) }
        _ = Alarm.ring(at: alarm) { [weak self] in self?.tellLateWaiters() }
    }

    private func tellLateWaiters() {
        let now = HostClock.monotonic()
        let (late, alarm) = handOvers.withLock { ($0.time(now), $0.wakeAt) }
        for waiter in late { waiter(.open) }
        _ = Alarm.ring(at: alarm) { [weak self] in self?.tellLateWaiters() }
    }

    func hearOfMove(_ shard: ShardEpoch, _ fate: MoveFate) {
        for waiter in handOvers.withLock({ $0.heard(fate, of: shard) }) { waiter(fate) }
    }

    func hear(_ map: ShardMap) {
        let leaving = map.leaving(node.options.gid)
        // Raft snapshots share the pacer, and keep the normal priority in a group without migrations.
        let migrates = map.moves.contains { $0.move.from == node.options.gid || $0.move.to == node.options.gid }
        node.pacer.note(leaving: leaving, priority: migrates ? map.movePriority : .normal)
        (node.engine as? any SlicedLoadingEngine)?.setLoadRest(node.pacer.pace.rest)
        desk.withLock { $0.brake.leaving = leaving }
        giveTurns()
        for (waiters, fate) in handOvers.withLock({ $0.heard(map, in: node.options.gid) }) {
            for waiter in waiters { waiter(fate) }
        }
    }

    func owner(of shard: ShardID) -> ShardOwner? { handOvers.withLock { $0.owner(of: shard) } }

    // MARK: - Questions

    /// What has changed in a shard that is on the move, as this replica has it.
    func changes(of shard: ShardEpoch, after index: LogIndex, row: [UInt8]?) async throws -> ShardChanges {
        if let refusal = node.integrity.refusal(of: shard.shard) { throw refusal }
        let page = try await view { [self] reader in
            try chargeWriters(of: shard.shard, reader)
            return try reader.changes(of: shard, after: index, row: row, bytesMax: Self.changesBytesMax)
        }
        guard let page else { throw Self.notMoving(shard) }
        desk.withLock { $0.brake.renew(shard.shard, now: HostClock.monotonic()) }
        return page
    }

    private static func notMoving(_ shard: ShardEpoch) -> KvError {
        KvError(.failedPrecondition, "shard \(shard.shard) is not migrating under epoch \(shard.epoch)")
    }

    private func answer(_ question: SourceQuestion) async throws -> Answer {
        var call = SourceCall(question, needsQuorum: try needsQuorum())
        var step = desk.withLock { call.begin(&$0, now: HostClock.monotonic()) }
        while true {
            // What the brake was told may be somebody's turn.
            giveTurns()
            let finding: SourceCall.Finding
            switch step {
            case .prepared(let prepared): return .prepared(prepared)
            case .frozen(let frozen): return .frozen(frozen)
            case .done:
                if let shard = call.thawed { hearOfMove(shard, .stays) }
                return .done
            case .refused(let error, let alarm):
                if let alarm {
                    node.log.critical("\(alarm)")
                    node.integrity.suspect()
                }
                throw error
            case .propose(let command): finding = try await propose(command)
            case .confirm(let shard, let isFrozen, let index):
                finding = .confirmed(try await comparer.confirmedHashes(of: shard, isFrozen: isFrozen, at: index))
            case .look(let shard):
                finding = try await view { reader in .looked(try SourceCall.Sight(shard, in: reader)) }
            case .lookBack(let shard, let index):
                // The followers apply the freeze meanwhile.
                node.host?.expedite()
                finding = try await view { reader in
                    .looked(
                        try SourceCall.Sight(shard, after: index, bytesMax: Self.lastChangesBytesMax, in: reader))
                }
            case .scan(let shard) where call.hasTime: finding = .looked(try await scanFrozen(shard))
            case .scan(let shard):
                finding = try await view(isLong: true) { reader in
                    .looked(try SourceCall.Sight(shard.shard, scannedUnder: shard.epoch, in: reader))
                }
            }
            step = desk.withLock { call.heard(finding, &$0, now: HostClock.monotonic()) }
        }
    }

    /// Without hashes, if it isn't frozen.
    private func scanFrozen(_ shard: ShardEpoch) async throws -> SourceCall.Sight {
        let (node, rows) = (node, try await view { try $0.frozen(shard) })
        var hashes = rows.map { _ in ShardHashes() }
        if case .family(let family)? = rows {
            hashes = try await offloadLong {
                try node.noticingDamage { try node.pacer.hashes(of: family, in: node.engine, hasTime: true) }
            }
        }
        // Afterwards: nothing is frozen twice under one epoch, so what still is has not changed.
        var sight = try await view { try SourceCall.Sight(shard.shard, in: $0) }
        sight.hashes = hashes
        return sight
    }

    private func propose(_ command: GroupCommand) async throws -> SourceCall.Finding {
        switch try await node.propose(command.encoded) {
        case .stepped: return .stepped
        case .outOfStep(let why): return .outOfStep(why)
        default: throw KvError(.internal, "the state machine returned an unexpected result type")
        }
    }

    private func view<Result: Sendable>(
        isLong: Bool = false, _ body: @escaping @Sendable (GroupReader) throws -> Result
    ) async throws -> Result {
        let node = node
        let look = { @Sendable () throws -> Result in
            let snapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            return try node.noticingDamage { try body(GroupReader(node.layout, in: snapshot)) }
        }
        return isLong ? try await offloadLong(look) : try await offload(look)
    }

    // MARK: - Exports

    /// Of a shard that is on the move, from here or to here. Its header is the index of its source's log that it is as of.
    func openExport(of shard: ShardEpoch, isWhole: Bool, formats: [String]) async throws -> ExportOffer {
        if let refusal = node.integrity.refusal(of: shard.shard) { throw refusal }
        let (isFrozen, index) = try await view { try ($0.frozen(shard) != nil, $0.moving(shard)?.through) }
        let known = node.engine.capabilities.formats.filter { formats.contains($0) || $0 == ChunkFormat.portable }
        let subject = ExportDesk.Subject(shard: shard, formats: known, isFrozen: isFrozen, isWhole: isWhole)
        func open() async throws -> ExportOffer {
            try await node.exports.open(subject, in: node.directory.staging) { [self] directory, wanted in
                try node.noticingDamage { try export(shard, as: wanted, to: directory) }
            }
        }
        // The receiver of a frozen or staged shard compares it with hashes that a quorum has confirmed.
        guard let index, !isFrozen, try needsQuorum() else { return try await open() }
        return try await comparer.confirmedExport(of: shard, at: index, open)
    }

    private func needsQuorum() throws -> Bool { try node.activeVersion().supports(.quorumConfirmation) }

    /// Writes the shard's family, if it has any rows, into `directory/0`.
    private func export(
        _ shard: ShardEpoch, as wanted: @escaping ExportDesk.Wanted, to directory: String
    ) throws -> ExportDesk.Contents {
        guard let host = node.host else { throw node.unavailable() }
        let snapshot = try node.engine.snapshot()
        var isStreamed = false
        defer { if !isStreamed { snapshot.close() } }
        let reader = GroupReader(node.layout, in: snapshot)
        guard let copy = try reader.copy(of: shard, missing: host.status.waitsFor) else { throw Self.notMoving(shard) }
        guard case .family(let family) = copy.rows else {
            return .init(header: bigEndianBytes(copy.through), manifests: [])
        }
        let size = try node.engine.statistics(of: family).bytes
        let format = wanted() ?? ChunkFormat.portable
        // For what is frozen somebody may be waiting.
        let (isServed, began) = (try reader.frozen(shard) == nil, HostClock.monotonic())
        let restsUntil = isServed && node.engine.capabilities.snapshotsMayLinger ? began + TransferPace.restingMax : 0
        let (progress, isConfirmedByQuorum) = (TransferProgress(), try needsQuorum())
        meter.watch(shard, .exporting) { (progress.copied, size) }
        defer { meter.end(shard) }
        let contents = try node.export(
            [family], ofAbout: size, from: snapshot, header: bigEndianBytes(copy.through), formats: [format],
            to: directory
        ) { [self] (slice, bytes) throws(EngineError) in
            progress.set(progress.copied + UInt64(bytes), of: size)
            guard wanted() == format else { throw .unsupported("\(format), which not all receivers support") }
            let (pace, now) = (node.pacer.pace, HostClock.monotonic())
            if isServed, pace.servesOnlyLeaving {
                desk.withLock { $0.brake.curb(shard.shard, of: size, exportedSince: began, now: now) }
                let current = try node.engine.snapshot()
                defer { current.close() }
                try chargeWriters(of: shard.shard, GroupReader(node.layout, in: current))
            }
            if now < restsUntil, pace.yields { pace.rest.take(after: slice, isCrowded: pace.isCrowded) }
        }
        let hash = contents.manifests[0].contentHash
        if isConfirmedByQuorum {
            comparer.witness.keep(try MigrationBase(shard, exportedAs: hash, in: reader))
        } else {
            let sight = try SourceCall.Sight(shard, exportedAs: hash, in: reader)
            desk.withLock { $0.learn(sight, of: shard) }
        }
        isStreamed = contents.stream != nil
        return contents
    }
}
