internal import Engines
public import Keyspace
public import RaftLog

/// The source leader's part of one step in docs/internals/migration.md. A request may arrive late or twice.
///
///     prepare, catch up:  log `prepare` ─> measure the changes ─> confirm the hashes, once
///     freeze:             log `freeze` ─> read the last changes ─> confirm the hashes
///     garbage-collect:    rescan ─> compare with the target ─> log `collect`; after a rejection, log `unfreeze`
///
/// Copy, activate and report change no state on the source. Before cluster version 3, the leader's own scan replaces the
/// confirmation by a quorum.
public struct MigrationSource: Sendable {
    public enum Action: Sendable, Equatable {
        /// The event is `applied` or `void`.
        case propose(GroupCommand)
        /// The event of these three is `read`.
        case read(ShardID)
        case readChanges(ShardEpoch, after: LogIndex)
        case scan(ShardEpoch)
        /// Compare the shard's hashes with the replicas that have applied the index: `confirmed`, or the request fails.
        case confirm(ShardEpoch, isFrozen: Bool, at: LogIndex)
        case prepared(PreparedShard)
        case frozen(FrozenShard)
        case done
        case refused(KvError, alarm: String?)
    }

    public enum Event: Sendable, Equatable {
        case applied
        /// The log entry had no effect, for this reason.
        case void(String)
        case read(ShardReading)
        case confirmed(ShardHashes)
    }

    private enum Step {
        case prepare(target: GroupID, CopyPace)
        case freeze(target: GroupID, after: LogIndex?, Freeze)
        case garbageCollect(GarbageCollect)
    }

    private enum Freeze { case checkingHashes, logging, confirming(FrozenShard) }
    private enum GarbageCollect { case reading(ShardHashes), comparing(ShardHashes), deleting, unfreezing }

    private static let unexpectedEvent: Action = .refused(KvError(.internal, "unexpected response type"), alarm: nil)

    private let shard: ShardEpoch
    private let needsQuorum: Bool
    private var step: Step
    private var hasThrottled: Bool = false
    package var plant: MovePlant?

    public init(_ request: SourceRequest, needsQuorum: Bool = false) {
        self.needsQuorum = needsQuorum
        switch request {
        case .prepare(let shard, let target, let pace): (self.shard, step) = (shard, .prepare(target: target, pace))
        case .freeze(let shard, let target, let index):
            (self.shard, step) = (shard, .freeze(target: target, after: index, .logging))
        case .collect(let shard, .activated(let hashes)):
            (self.shard, step) = (shard, .garbageCollect(.reading(hashes)))
        case .collect(let shard, .rejected): (self.shard, step) = (shard, .garbageCollect(.unfreezing))
        }
    }

    /// The target serves the shard, so no client waits for the scan.
    public var hasTime: Bool { if case .garbageCollect(.comparing) = step { true } else { false } }
    /// After `done`: the shard that this group serves again.
    public var unfrozen: ShardEpoch? { if case .garbageCollect(.unfreezing) = step { shard } else { nil } }

    public mutating func begin(_ state: inout SourceState, now: Milliseconds) -> Action {
        switch step {
        case .prepare(let target, let pace):
            // Behind a long log, a lower limit would take effect too late.
            hasThrottled = state.throttle.hasAllowance(shard.shard)
            if hasThrottled { state.throttle.allow(pace.bytesAllowed, to: shard.shard, now: now) }
            return .propose(.prepare(shard, to: target))
        // A new leader lacks the hashes, and a scan would keep the shard frozen too long. The entry confirms leadership.
        case .freeze(let target, let index?, _) where state.hashes(shard) == nil:
            step = .freeze(target: target, after: index, .checkingHashes)
            return .propose(.prepare(shard, to: target))
        case .freeze(let target, _, _): return .propose(.freeze(shard, to: target))
        case .garbageCollect(.unfreezing): return .propose(.unfreeze(shard))
        case .garbageCollect: return .read(shard.shard)
        }
    }

    public mutating func handle(_ event: Event, _ state: inout SourceState, now: Milliseconds) -> Action {
        if case .void(let reason) = event { return .refused(KvError(.failedPrecondition, reason), alarm: nil) }
        return switch step {
        case .prepare(_, let pace): prepare(pace, event, &state, now)
        case .freeze(let target, let index, let phase): freeze(for: target, after: index, phase, event, &state)
        case .garbageCollect(let phase): garbageCollect(phase, event, &state)
        }
    }

    // MARK: - 1. Prepare, and 3. Catch up

    private func prepare(_ pace: CopyPace, _ event: Event, _ state: inout SourceState, _ now: Milliseconds) -> Action {
        switch event {
        case .applied:
            if !hasThrottled { state.throttle.allow(pace.bytesAllowed, to: shard.shard, now: now) }
            return !needsQuorum && pace.needsHashes && state.hashes(shard) == nil ? .scan(shard) : .read(shard.shard)
        case .confirmed(let hashes):
            state.keep(hashes, of: shard)
            return .read(shard.shard)
        case .read(let reading):
            guard let record = reading.record, record.isMoving(under: shard.epoch) else {
                return refusal(isNot: "migrating")
            }
            if needsQuorum, pace.needsHashes || record.state != .serving, state.hashes(shard) == nil {
                return .confirm(shard, isFrozen: false, at: reading.applied)
            }
            if let before = reading.hashesBefore(shard.epoch) {
                state.keep(before, of: shard)
                // More was written during the scan.
                return .read(shard.shard)
            }
            let changed = record.tracking?.bytes ?? 0
            state.throttle.measure(shard.shard, changed: changed)
            return .prepared(
                PreparedShard(through: reading.applied, bytes: changed, isFrozen: record.state != .serving))
        case .void: return Self.unexpectedEvent
        }
    }

    // MARK: - 4. Freeze

    private mutating func freeze(
        for target: GroupID, after index: LogIndex?, _ phase: Freeze, _ event: Event, _ state: inout SourceState
    ) -> Action {
        switch (phase, event) {
        case (.checkingHashes, .applied): return .read(shard.shard)
        case (.checkingHashes, .read(let reading)) where reading.record?.state == .serving:
            let message = "the source's leader has not prepared shard \(shard.shard); prepare it again"
            return .refused(KvError(.busy, message, retryAfterMilliseconds: 20), alarm: nil)
        case (.checkingHashes, .read):
            step = .freeze(target: target, after: index, .logging)
            return .propose(.freeze(shard, to: target))
        case (.logging, .applied):
            // Throttled writes now wait for the redirect instead.
            state.throttle.release(shard.shard)
            if !needsQuorum, state.hashes(shard) == nil { return .scan(shard) }
            return index.map { .readChanges(shard, after: $0) } ?? .read(shard.shard)
        case (.logging, .read(let reading)):
            guard let record = reading.record, case .frozen(_, shard.epoch) = record.state else {
                return refusal(isNot: "frozen")
            }
            state.learn(reading, of: shard)
            var frozen = FrozenShard(
                hashes: record.changed(under: shard.epoch), logTime: reading.time,
                version: record.version(at: reading.applied))
            if let index, let page = reading.changes, page.isAll, page.isFrozen,
                page.payloadBytes <= LastChanges.bytesMax
            {
                frozen.last = LastChanges(after: index, page: page, checksum: page.checksum(of: shard, after: index))
            }
            if needsQuorum {
                step = .freeze(target: target, after: index, .confirming(frozen))
                return .confirm(shard, isFrozen: true, at: reading.applied)
            }
            guard let base = state.hashes(shard) else { return .scan(shard) }
            frozen.hashes.add(base)
            return .frozen(frozen)
        case (.confirming(var frozen), .confirmed(let hashes)):
            frozen.hashes = hashes
            return .frozen(frozen)
        default: return Self.unexpectedEvent
        }
    }

    // MARK: - 7. Garbage-collect

    private mutating func garbageCollect(_ phase: GarbageCollect, _ event: Event, _ state: inout SourceState) -> Action
    {
        switch (phase, event) {
        case (.reading(let activated), .read(let reading)):
            if let record = reading.record, record.state == .gone, record.epoch >= shard.epoch { break }
            // This is the last chance to find a change that tracking has missed.
            step = .garbageCollect(.comparing(activated))
            return .scan(shard)
        case (.comparing(let activated), .read(let reading)):
            guard let own = reading.hashes, case .frozen(_, shard.epoch)? = reading.record?.state else {
                return refusal(isNot: "frozen")
            }
            guard own == activated || plant == .collectsUncompared else {
                return .refused(
                    KvError(
                        .failedPrecondition,
                        "shard \(shard.shard) differs between source and target; both copies are kept"),
                    alarm:
                        "shard \(shard.shard): the target activated \(activated.user), here is \(own.user); keeping both"
                )
            }
            step = .garbageCollect(.deleting)
            return .propose(.collect(shard))
        case (.deleting, .applied), (.unfreezing, .applied): break
        default: return Self.unexpectedEvent
        }
        state.forget(shard)
        return .done
    }

    private func refusal(isNot state: String) -> Action {
        .refused(
            KvError(.failedPrecondition, "shard \(shard.shard) is not \(state) under epoch \(shard.epoch)"), alarm: nil)
    }
}
