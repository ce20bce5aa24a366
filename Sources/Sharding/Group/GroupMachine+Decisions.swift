internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog

/// What a log knows of a move into its group.
enum MoveVerdict {
    /// It may still be decided, either way.
    case open
    case decided(ShardDecision)
    /// A later move has brought the shard here since. What became of this one is forgotten, and nothing can come of it.
    case over

    /// - Parameter later: the decisions, as rows, that are kept of later moves of the shard.
    init(row: [UInt8]?, later: () throws(EngineError) -> [[UInt8]]) throws(EngineError) {
        if let row {
            do throws(CodingError) { self = .decided(try ShardDecision(encoded: row)) } catch {
                throw .corruption(place: error.place)
            }
            return
        }
        let later = try later()
        if later.isEmpty {
            self = .open
        } else {
            self = later.contains(where: ShardDecision.isActivated) ? .over : .decided(.rejected)
        }
    }
}

/// The decisions of a group's log, which stand for ever in as few rows as that takes
/// (decision 0030): of each shard the last activation, and the last rejection after it.
extension GroupMachine {
    /// Rows that one decision removes at most. There are more only where an earlier program has kept them all.
    static let decisionsForgottenAtOnce = 64

    func verdict(_ shard: ShardEpoch, in context: ApplyContext) throws(EngineError) -> MoveVerdict {
        try MoveVerdict(row: try context.stateRow(ShardDecision.key(shard))) { () throws(EngineError) in
            let range = ShardDecision.keys(after: shard)
            return try context.stateRows(from: range.lower, to: range.upper).map(\.value)
        }
    }

    /// The caller has seen that the move is open, so that none of a later one is decided.
    mutating func decide(
        _ shard: ShardEpoch, _ decision: ShardDecision, in context: inout ApplyContext
    ) throws(EngineError) {
        let earlier = try context.stateRow(ShardDecision.key(shard))
        invariant(earlier == nil, "\(shard) is decided already, as \(String(describing: earlier)): not \(decision)")
        let rows = try context.stateRows(
            from: ShardDecision.key(ShardEpoch(shard: shard.shard, epoch: 0)), to: ShardDecision.key(shard),
            limit: Self.decisionsForgottenAtOnce)
        // A rejection leaves what was brought home before it.
        var kept: [UInt8]?
        if case .rejected = decision { kept = rows.last { ShardDecision.isActivated($0.value) }?.key }
        for row in rows where row.key != kept { context.setStateRow(row.key, nil) }
        context.setStateRow(ShardDecision.key(shard), decision.encoded)
        context.setStateRow(ShardDecision.expectationKey(shard), nil)
    }

    /// Nothing is expected of the move any more, and what is staged for it goes.
    func discard(_ shard: ShardEpoch, in context: inout ApplyContext) throws(EngineError) {
        context.setStateRow(ShardDecision.expectationKey(shard), nil)
        try context.discardStaged(StagedShard.name(shard))
    }
}
