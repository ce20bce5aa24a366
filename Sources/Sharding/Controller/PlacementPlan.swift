public import Keyspace

/// Groups that are to come, go, or have another part of the shards.
public struct PlacementChange: Sendable, Equatable {
    public var joining: [GroupID: [String]]
    public var leaving: [GroupID]
    public var weighing: [GroupID: GroupWeight]

    public init(
        joining: [GroupID: [String]] = [:], leaving: [GroupID] = [], weighing: [GroupID: GroupWeight] = [:]
    ) {
        self.joining = joining
        self.leaving = leaving
        self.weighing = weighing
    }
}

/// What a change of groups would move, and why, by the controller's own rules, as if moves weren't held. Nothing is changed.
public struct PlacementPlan: Sendable, Equatable {
    /// Why a shard leaves its group.
    public enum Reason: Sendable, Equatable {
        /// It has none yet.
        case isNobodys
        case groupLeaves
        case groupIsDrained
        /// The group has more than its part.
        case groupHasMore
    }

    /// Ordered by shard.
    public let moves: [PlannedMove]
    /// Shards of each group, once what is on the move now has arrived, and after the change.
    public let before: [GroupID: Int]
    public let after: [GroupID: Int]
    private let leaving: Set<GroupID>
    private let drained: Set<GroupID>

    public init(_ map: ShardMap, _ change: PlacementChange) throws(ControllerRefusal) {
        moves = try map.plannable.plan(joining: change.joining, leaving: change.leaving, weighing: change.weighing)
        var before: [GroupID: Int] = [:]
        for gid in Array(map.groups.keys) + change.joining.keys { before[gid] = 0 }
        for shard in map.shardIDs {
            let gid = map.destination(shard)
            if gid != .none { before[gid, default: 0] += 1 }
        }
        var after = before
        for move in moves {
            if move.from != .none { after[move.from, default: 0] -= 1 }
            if move.to != .none { after[move.to, default: 0] += 1 }
        }
        self.before = before
        self.after = after
        leaving = Set(change.leaving).union(map.groups.filter(\.value.isLeaving).keys)
        let weights = map.groups.mapValues(\.weight).merging(change.weighing) { $1 }
        drained = Set(weights.filter { $0.value == .zero }.keys)
    }

    public func reason(for move: PlannedMove) -> Reason {
        if move.from == .none { return .isNobodys }
        if leaving.contains(move.from) { return .groupLeaves }
        return drained.contains(move.from) ? .groupIsDrained : .groupHasMore
    }
}
