public import Keyspace

/// Planned moves on their way through the controller, a few at a time. It is asked again with every newer map.
///
/// Whoever carries them out may go away at any time: what has begun ends by itself, and what hasn't is not done.
public struct MoveQueue: Sendable {
    public enum Step: Sendable, Equatable {
        /// Ask the controller for it; if it refuses, say `refused`.
        case begin(PlannedMove)
        case arrived(PlannedMove)
        /// The shard is where it was: the move was aborted, or its target has rejected it.
        case cameToNothing(PlannedMove)
        /// Somebody else has moved or pinned the shard, or the target takes no more: the plan is of another map.
        case isOutdated(PlannedMove)
    }

    private var waiting: [PlannedMove]
    private var underWay: [PlannedMove] = []
    private let atOnce: Int

    /// - Parameter atOnce: moves of the whole cluster: whatever others have begun counts.
    public init(_ moves: [PlannedMove], atOnce: Int) {
        waiting = moves
        self.atOnce = max(1, atOnce)
    }

    public var isDone: Bool { waiting.isEmpty && underWay.isEmpty }

    /// What has become of those under way, and which come next.
    public mutating func follow(_ held: HeldMap) -> [Step] {
        let map = held.map
        var steps: [Step] = []
        underWay.removeAll { move in
            guard let row = map.row(move.shard), row.move == nil, held.hold?.waiting[move.shard] == nil else {
                return false
            }
            steps.append(row.gid == move.to ? .arrived(move) : .cameToNothing(move))
            return true
        }
        // Held moves would all begin at the end of the hold.
        guard held.hold == nil else { return steps }
        var free = atOnce - map.moves.count
        while free > 0, !waiting.isEmpty {
            let move = waiting.removeFirst()
            guard let row = map.row(move.shard), row.gid == move.from, row.move == nil,
                !map.pinned.contains(move.shard),
                map.openGroups.contains(move.to)
            else {
                steps.append(.isOutdated(move))
                continue
            }
            underWay.append(move)
            steps.append(.begin(move))
            free -= 1
        }
        return steps
    }

    /// The controller has refused to begin it.
    public mutating func refused(_ move: PlannedMove) { underWay.removeAll { $0 == move } }
}
