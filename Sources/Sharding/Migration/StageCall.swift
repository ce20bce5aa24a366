public import Engines
public import Keyspace
public import RaftLog

/// One order to have a shard on this disk, which may come late or twice. One of them fetches at a time.
///
///     look ─┬─> answer
///           └─> (its turn) look ─┬─> fetch ─> files are checked ─> rows are read back and checked ─> staged ─> look
///                                └─> follow ─> a page of changes is checked ─> taken in ─> look
///
/// A copy is what the source had when it was made, and follows the source's changes from there until it has what the order
/// asks for.
public struct StageCall: Sendable {
    /// What this replica knows of a shard under an epoch.
    public enum Known: Sendable, Equatable {
        case activated, rejected, absent
        case staged(StagedShard)
    }

    public enum Step: Sendable, Equatable {
        /// Say what is known: `heard`.
        case look
        /// It is the caller's turn to fetch a copy, which takes the place of any other. Then `end` must be said, whatever comes of it.
        case fetch
        /// It is the caller's turn to ask a source for what has changed after the index, which answers with `changed`.
        case follow(after: LogIndex)
        /// Take a page in, unless the copy has come to be another one meanwhile; then look again.
        case take(ShardChanges, into: StagedShard)
        /// It is staged: a replica that waits for it is to try again.
        case staged
        case activated
        /// What is staged here is good for nothing: it goes. Then the order is refused.
        case discard(KvError)
        case refused(KvError)
    }

    public let order: StageOrder
    /// A known defect that is put back, for the simulator to find.
    package var plant: MovePlant?
    private var hasTurn = false
    /// As of the last look.
    private var copy: StagedShard?
    /// The source has said that nothing more will follow.
    private var isComplete = false
    private var hasTriedLast = false
    private var hasFetched = false
    /// Where the last page ended inside a log entry. It is not stored, so a later call fetches that entry again.
    private var partialEntry: (after: LogIndex, row: [UInt8])?

    /// Whom to ask for changes, in this order.
    public private(set) var sources: [String]

    public init(_ order: StageOrder) { (self.order, sources) = (order, order.addresses) }

    /// A source hasn't given a page. It may hang, and would be waited for at each one: it is asked last from now on.
    public mutating func passOver(_ address: String) { sources = sources.filter { $0 != address } + [address] }

    /// For `follow`: the last row that the copy has of the next log entry, or empty.
    public var lastRow: [UInt8] { partialEntry.flatMap { $0.after == copy?.through ? $0.row : nil } ?? [] }

    private var shard: ShardEpoch { order.shard }

    /// The source serves the shard: nobody waits for this copy.
    public var hasTime: Bool { if case .through = order.goal { true } else { false } }

    public mutating func heard(_ known: Known, _ desk: inout TargetDesk) -> Step {
        switch known {
        case .activated: return .activated
        case .rejected: return .refused(KvError(.failedPrecondition, "the move was rejected"))
        case .staged(let staged) where order.goal != .kept || hasFetched:
            if order.goal.isMet(by: staged) {
                // Nothing has changed since the last round, and so no page has brought the note.
                guard order.freeze != nil, staged.freeze == nil, takeTurn(&desk) else { return .staged }
                return .take(ShardChanges(through: staged.through, isAll: true, isFrozen: true), into: staged)
            }
            if isComplete {
                // A source that is frozen has nothing more, however far its log has come since.
                if case .through = order.goal { return .staged }
                // What is frozen doesn't change, so one of the two is damaged, or a change was lost.
                return .discard(
                    KvError(
                        .failedPrecondition,
                        """
                        shard \(shard.shard) has content hash \(staged.hashes.user) here, which differs from the \
                        frozen shard
                        """))
            }
            guard takeTurn(&desk) else { return isBeingFetched }
            copy = staged
            if let last = order.last, staged.through >= last.after, !hasTriedLast {
                hasTriedLast = true
                // What was damaged on its way is asked for.
                if last.page.checksum(of: shard, after: last.after) == last.checksum { return changed(last.page) }
            }
            return .follow(after: staged.through)
        case .absent, .staged:
            partialEntry = nil
            // What is frozen waits for no place.
            if hasTurn, hasTime, !desk.beginCopy(shard) { return isBeingFetched }
            hasFetched = hasTurn
            if hasTurn { return .fetch }
            guard takeTurn(&desk) else { return isBeingFetched }
            // It may have come between the look and the turn.
            return .look
        }
    }

    /// A source has answered. One that doesn't get further than this copy is as good as one that doesn't answer.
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

    /// What is to be noted of a copy that has taken a page in. An order that comes late leaves what is noted of the freeze, unless its
    /// page has rows.
    public func noted(_ copy: StagedShard, with page: ShardChanges) -> StagedShard {
        var copy = copy
        copy.through = max(copy.through, page.through)
        if plant == .skipsHashes, isComplete, case .all(let hashes) = order.goal { copy.hashes = hashes }
        if !page.rows.isEmpty { copy.freeze = nil }
        if let freeze = order.freeze, order.goal.isMet(by: copy) { copy.freeze = freeze }
        if plant == .takesAnyCopyForAll { copy.freeze = copy.freeze ?? FreezePoint(logTime: 0, version: copy.through) }
        return copy
    }

    private mutating func takeTurn(_ desk: inout TargetDesk) -> Bool {
        if !hasTurn { hasTurn = desk.take(shard) }
        return hasTurn
    }

    private var isBeingFetched: Step {
        .refused(KvError(.busy, "shard \(shard.shard) is being fetched", retryAfterMilliseconds: 100))
    }

    /// The turn is the next one's.
    public mutating func end(_ desk: inout TargetDesk) {
        if hasTurn { desk.release(shard) }
        hasTurn = false
    }

    /// What is wrong with a page that has come.
    public func refusal(of page: ShardChanges, checksum: ContentHash) -> KvError? {
        guard page.checksum(of: shard, after: copy?.through ?? 0) != checksum else { return nil }
        return KvError(
            .unavailable, "changes of shard \(shard.shard) from group \(order.source.gid) were damaged in transit",
            retryAfterMilliseconds: 20)
    }
}
