public import Engines
public import Keyspace
public import RaftLog

/// One request to a source, which may come late or twice. Every step is a log entry of its own group.
///
///     prepare  ─> propose ─> look (or scan, if its hashes are to be known and aren't) ─> prepared
///     freeze   ─> propose ─> look (or scan) ─> frozen       it serves, and its hashes aren't known ─> refused
///     collect  ─> look ─> scan ─> propose ─> done          rejected ─> propose ─> done
///
/// From cluster version 3 on, a quorum of replicas confirms the hashes before the freeze and after it. Neither needs a scan,
/// because the replicas have scanned the shard to confirm its export.
public struct SourceCall: Sendable {
    public enum Step: Sendable, Equatable {
        /// Answer with `stepped` or `outOfStep`.
        case propose(GroupCommand)
        /// The shard as it is on the disk, in one view: `looked`.
        case look(ShardID)
        /// The same, with what has changed in it after the index, if that is little.
        case lookBack(ShardEpoch, after: LogIndex)
        /// The same, with its hashes by a scan, if it is on the move under this epoch.
        case scan(ShardEpoch)
        /// Compare the shard's hashes with the replicas that have applied the index: `confirmed`, or the request fails.
        case confirm(ShardEpoch, isFrozen: Bool, at: LogIndex)
        case prepared(PreparedShard)
        case frozen(FrozenShard)
        case done
        /// - Parameter alarm: what people must hear of.
        case refused(KvError, alarm: String?)
    }

    /// A shard in one view of the disk.
    public struct Sight: Sendable, Equatable {
        public var record: ShardRecord?
        public var time: Milliseconds
        public var applied: LogIndex
        /// Of all its rows.
        public var hashes: ShardHashes?
        public var changes: ShardChanges?

        public init(record: ShardRecord?, time: Milliseconds, applied: LogIndex, hashes: ShardHashes? = nil) {
            self.record = record
            self.time = time
            self.applied = applied
            self.hashes = hashes
        }

        /// - Parameter epoch: the shard's hashes are wanted, if it is on the move under this epoch.
        public init(_ shard: ShardID, scannedUnder epoch: UInt64? = nil, in reader: GroupReader) throws(EngineError) {
            record = try reader.record(shard)
            time = try reader.time(of: shard)
            applied = try reader.applied().position.index
            if let epoch, record?.isMoving(under: epoch) == true { hashes = try reader.hashes(shard) }
        }

        /// Of the view that an export was made of, which has read every row already.
        public init(_ shard: ShardEpoch, exportedAs contentHash: String, in reader: GroupReader) throws(EngineError) {
            try self.init(shard.shard, in: reader)
            guard record?.isMoving(under: shard.epoch) == true, let sum = ContentHash(contentHash) else { return }
            hashes = try reader.hashes(shard.shard, ofAll: sum)
        }

        /// - Parameter bytesMax: of the changes, about.
        public init(
            _ shard: ShardEpoch, after index: LogIndex, bytesMax: Int, in reader: GroupReader
        ) throws(EngineError) {
            try self.init(shard.shard, in: reader)
            changes = try reader.changes(of: shard, after: index, row: [], bytesMax: bytesMax)
        }

        /// As the shard was when its changes began to be noted.
        func hashesBefore(_ epoch: UInt64) -> ShardHashes? {
            guard var before = hashes, let record, record.isMoving(under: epoch) else { return nil }
            before.remove(record.changed(under: epoch))
            return before
        }
    }

    public enum Finding: Sendable, Equatable {
        case stepped
        case outOfStep(String)
        case looked(Sight)
        case confirmed(ShardHashes)
    }

    private enum Phase {
        case preparing(CopyPace), sizing(CopyPace)
        case checking(GroupID, after: LogIndex), freezing(after: LogIndex?), timing(after: LogIndex?)
        case confirming(FrozenShard)
        case looking(ShardHashes), comparing(ShardHashes), removing, thawing
    }

    private let shard: ShardEpoch
    private var phase: Phase
    /// What writers may write in this round holds already.
    private var isPaced = false
    private let first: Step
    private let needsQuorum: Bool
    /// A known defect that is put back, for the simulator to find.
    package var plant: MovePlant?

    public init(_ question: SourceQuestion, needsQuorum: Bool = false) {
        self.needsQuorum = needsQuorum
        switch question {
        case .prepare(let shard, let target, let pace):
            self.shard = shard
            (phase, first) = (.preparing(pace), .propose(.prepare(shard, to: target)))
        case .freeze(let shard, let target, let index):
            self.shard = shard
            (phase, first) = (.freezing(after: index), .propose(.freeze(shard, to: target)))
        case .collect(let shard, .activated(let theirs)):
            self.shard = shard
            (phase, first) = (.looking(theirs), .look(shard.shard))
        case .collect(let shard, .rejected):
            self.shard = shard
            (phase, first) = (.thawing, .propose(.unfreeze(shard)))
        }
    }

    public mutating func begin(_ desk: inout SourceDesk, now: Milliseconds) -> Step {
        // Where much waits in the log, the step comes late, and writers would go on as before until then.
        if case .preparing(let pace) = phase, desk.brake.slows(shard.shard) {
            desk.brake.allow(pace.bytesAllowed, to: shard.shard, now: now)
            isPaced = true
        }
        // Whoever led when the target prepared knew them. To scan the shard while nobody serves it would take too long.
        if case .freezing(let index?) = phase, case .propose(.freeze(_, let target)) = first, desk.hashes(shard) == nil
        {
            phase = .checking(target, after: index)
            return .propose(.prepare(shard, to: target))
        }
        return first
    }

    /// Its scan is of a shard that is frozen, and served elsewhere: nobody waits for it.
    public var hasTime: Bool { if case .comparing = phase { true } else { false } }

    /// Once it is done: the shard that is served here again.
    public var thawed: ShardEpoch? {
        if case .thawing = phase { return shard }
        return nil
    }

    public mutating func heard(_ finding: Finding, _ desk: inout SourceDesk, now: Milliseconds) -> Step {
        switch (phase, finding) {
        case (_, .outOfStep(let why)): return .refused(KvError(.failedPrecondition, why), alarm: nil)
        case (.preparing(let pace), .stepped):
            if !isPaced { desk.brake.allow(pace.bytesAllowed, to: shard.shard, now: now) }
            phase = .sizing(pace)
            return !needsQuorum && pace.needsHashes && desk.hashes(shard) == nil ? .scan(shard) : .look(shard.shard)
        case (.sizing, .confirmed(let hashes)):
            desk.keep(hashes, of: shard)
            return .look(shard.shard)
        case (.sizing(let pace), .looked(let sight)):
            guard let record = sight.record, record.isMoving(under: shard.epoch) else { return notMoving }
            if needsQuorum, pace.needsHashes || record.state != .serving, desk.hashes(shard) == nil {
                return .confirm(shard, isFrozen: false, at: sight.applied)
            }
            if let before = sight.hashesBefore(shard.epoch) {
                desk.keep(before, of: shard)
                // A scan takes its time, in which more was written.
                return .look(shard.shard)
            }
            desk.brake.weigh(shard.shard, changed: record.tracking?.bytes ?? 0)
            return .prepared(
                PreparedShard(
                    through: sight.applied, bytes: record.tracking?.bytes ?? 0, isFrozen: record.state != .serving))
        // It leads, or the log would have said.
        case (.checking, .stepped): return .look(shard.shard)
        case (.checking(let target, let index), .looked(let sight)):
            guard sight.record?.state != .serving else {
                return .refused(
                    KvError(
                        .busy,
                        "the source's leader has not prepared shard \(shard.shard); prepare it again",
                        retryAfterMilliseconds: 20), alarm: nil)
            }
            phase = .freezing(after: index)
            return .propose(.freeze(shard, to: target))
        case (.freezing(let index), .stepped):
            phase = .timing(after: index)
            // Nothing is written any more. Who comes now hears who has the shard, as soon as that is known.
            desk.brake.release(shard.shard)
            if !needsQuorum, desk.hashes(shard) == nil { return .scan(shard) }
            return index.map { .lookBack(shard, after: $0) } ?? .look(shard.shard)
        case (.timing(let index), .looked(let sight)):
            guard let record = sight.record, case .frozen(_, shard.epoch) = record.state else { return notFrozen }
            desk.learn(sight, of: shard)

            var frozen = FrozenShard(
                hashes: record.changed(under: shard.epoch), logTime: sight.time,
                version: record.version(at: sight.applied))
            if let index, let page = sight.changes, page.isAll, page.isFrozen,
                page.payloadBytes <= LastChanges.bytesMax
            {
                frozen.last = LastChanges(after: index, page: page, checksum: page.checksum(of: shard, after: index))
            }
            if needsQuorum {
                phase = .confirming(frozen)
                return .confirm(shard, isFrozen: true, at: sight.applied)
            }
            guard let base = desk.hashes(shard) else { return .scan(shard) }
            frozen.hashes.add(base)
            return .frozen(frozen)
        case (.confirming(var frozen), .confirmed(let hashes)):
            frozen.hashes = hashes
            return .frozen(frozen)
        case (.looking(let theirs), .looked(let sight)):
            if let record = sight.record, record.state == .gone, record.epoch >= shard.epoch {
                desk.forget(shard)
                return .done
            }
            // By a scan of what is on the disk now: once this copy is gone, nothing can tell any more.
            phase = .comparing(theirs)
            return .scan(shard)
        case (.comparing(let theirs), .looked(let sight)):
            guard let own = sight.hashes, case .frozen(_, shard.epoch)? = sight.record?.state else { return notFrozen }
            guard own == theirs || plant == .collectsUncompared else {
                let sentence =
                    "shard \(shard.shard) differs between source and target; both copies are kept"
                return .refused(
                    KvError(.failedPrecondition, sentence),
                    alarm:
                        "shard \(shard.shard): the target activated \(theirs.user), here is \(own.user); keeping both")
            }
            phase = .removing
            return .propose(.collect(shard))
        case (.removing, .stepped), (.thawing, .stepped):
            desk.forget(shard)
            return .done
        default: return .refused(KvError(.internal, "unexpected response type"), alarm: nil)
        }
    }

    private var notFrozen: Step {
        .refused(
            KvError(.failedPrecondition, "shard \(shard.shard) is not frozen under epoch \(shard.epoch)"), alarm: nil)
    }

    private var notMoving: Step {
        .refused(
            KvError(.failedPrecondition, "shard \(shard.shard) is not migrating under epoch \(shard.epoch)"),
            alarm: nil)
    }
}
