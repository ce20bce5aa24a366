public import Engines
public import Keyspace
public import RaftLog

/// One replica's execution of a `StageOrder`, which may arrive late or twice. Only one fetches a shard at a time.
///
///     look ─┬─> respond
///           ├─> fetch a verified copy ─> look
///           └─> follow: fetch a page of changes ─> take it ─> look
public struct ReplicaStaging: Sendable {
    /// The replica's state of the shard.
    public enum Known: Sendable, Equatable {
        case activated, rejected, absent
        case staged(StagedShard)
    }

    public enum Step: Sendable, Equatable {
        /// Read that state, and call `handle`.
        case look
        /// Replace any staged copy with a new one.
        case fetch
        /// Request the changes after the index, and call `changed`.
        case follow(after: LogIndex)
        /// Apply the page, unless the copy has been replaced, and look again.
        case take(ShardChanges, into: StagedShard)
        /// Apply may continue if it waits for the shard.
        case staged
        case activated
        /// Delete the staged copy, and refuse the order.
        case discard(KvError)
        case refused(KvError)
    }

    public let order: StageOrder
    package var plant: MovePlant?
    private var hasTurn = false
    /// As of the last look.
    private var copy: StagedShard?
    /// The frozen source has no further changes.
    private var isComplete = false
    private var hasTriedLast = false
    private var hasFetched = false
    /// Where the last page ended inside a log entry. It is not stored, so a later call fetches that entry again.
    private var partialEntry: (after: LogIndex, row: [UInt8])?

    /// In order of preference.
    public private(set) var sources: [String]

    public init(_ order: StageOrder) { (self.order, sources) = (order, order.addresses) }

    /// A source that has failed may hang, so it goes last.
    public mutating func passOver(_ address: String) { sources = sources.filter { $0 != address } + [address] }

    /// For `follow`: the last row that the copy has of the next log entry, or empty.
    public var lastRow: [UInt8] { partialEntry.flatMap { $0.after == copy?.through ? $0.row : nil } ?? [] }

    private var shard: ShardEpoch { order.shard }

    /// The source still serves the shard, so no client waits for this copy.
    public var hasTime: Bool { if case .through = order.goal { true } else { false } }

    public mutating func handle(_ known: Known, _ slots: inout StagingSlots) -> Step {
        switch known {
        case .activated: return .activated
        case .rejected: return .refused(KvError(.failedPrecondition, "the move was rejected"))
        case .staged(let staged) where order.goal != .kept || hasFetched:
            if order.goal.isMet(by: staged) {
                // Without final changes, no page has recorded the freeze.
                guard order.freeze != nil, staged.freeze == nil, takeTurn(&slots) else { return .staged }
                return .take(ShardChanges(through: staged.through, isAll: true, isFrozen: true), into: staged)
            }
            if isComplete {
                // A frozen source has no more changes, whatever its log index.
                if case .through = order.goal { return .staged }
                // A copy is damaged, or a change was lost.
                return .discard(
                    KvError(
                        .failedPrecondition,
                        """
                        shard \(shard.shard) has content hash \(staged.hashes.user) here, which differs from the \
                        frozen shard
                        """))
            }
            guard takeTurn(&slots) else { return isBeingFetched }
            copy = staged
            if let last = order.last, staged.through >= last.after, !hasTriedLast {
                hasTriedLast = true
                // A page that was damaged in transit is fetched again.
                if last.page.checksum(of: shard, after: last.after) == last.checksum { return changed(last.page) }
            }
            return .follow(after: staged.through)
        case .absent, .staged:
            partialEntry = nil
            // A frozen shard needs no slot.
            if hasTurn, hasTime, !slots.beginCopy(shard) { return isBeingFetched }
            hasFetched = hasTurn
            if hasTurn { return .fetch }
            guard takeTurn(&slots) else { return isBeingFetched }
            // Another order may have staged it meanwhile.
            return .look
        }
    }

    /// Refuses a page that does not advance the copy.
    public mutating func changed(_ page: ShardChanges) -> Step {
        guard let copy else { return .refused(KvError(.internal, "unexpected page of changes")) }
        if page.isAll, page.isFrozen {
            isComplete = true
        } else if page.endsInsideEntry, let row = page.rows.last?.key,
            page.through > copy.through || (page.through == copy.through && lastRow.lexicographicallyPrecedes(row))
        {
            partialEntry = (page.through, row)
        } else if page.through <= copy.through {
            return .refused(
                KvError(
                    .unavailable, "group \(order.source.gid) has no further changes of shard \(shard.shard) yet",
                    retryAfterMilliseconds: 20))
        }
        return .take(page, into: copy)
    }

    /// The copy's metadata after a page. A late order keeps the recorded freeze, unless its page has rows.
    public func noted(_ copy: StagedShard, with page: ShardChanges) -> StagedShard {
        var copy = copy
        copy.through = max(copy.through, page.through)
        if plant == .skipsHashes, isComplete, case .all(let hashes) = order.goal { copy.hashes = hashes }
        if !page.rows.isEmpty { copy.freeze = nil }
        if let freeze = order.freeze, order.goal.isMet(by: copy) { copy.freeze = freeze }
        if plant == .takesAnyCopyForAll { copy.freeze = copy.freeze ?? FreezePoint(logTime: 0, version: copy.through) }
        return copy
    }

    private mutating func takeTurn(_ slots: inout StagingSlots) -> Bool {
        if !hasTurn { hasTurn = slots.take(shard) }
        return hasTurn
    }

    private var isBeingFetched: Step {
        .refused(KvError(.busy, "shard \(shard.shard) is being fetched", retryAfterMilliseconds: 100))
    }

    /// Call it after any outcome.
    public mutating func end(_ slots: inout StagingSlots) {
        if hasTurn { slots.release(shard) }
        hasTurn = false
    }

    public func refusal(of page: ShardChanges, checksum: ContentHash) -> KvError? {
        guard page.checksum(of: shard, after: copy?.through ?? 0) != checksum else { return nil }
        return KvError(
            .unavailable, "changes of shard \(shard.shard) from group \(order.source.gid) were damaged in transit",
            retryAfterMilliseconds: 20)
    }
}
