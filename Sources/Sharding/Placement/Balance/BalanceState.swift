internal import Keyspace

/// The planner's memory for placement by size. A *pass* lasts from a measurement until no move is left.
struct BalanceState: Sendable {
    /// An event that is not repeated or reversed during the cool-down.
    enum Event: Hashable, Sendable {
        case migrated(ShardID)
        case migratedAgain(ShardID)
        case migrationFailed(ShardID)
        case left(GroupID, HostID)
        case compacted(replica: String)
    }

    /// A change of these starts a pass at once, and ends all cool-downs.
    struct Topology: Equatable, Sendable {
        let hosts: [HostID]
        let groupsMax: Int
        let replicas: Int
        let weights: [GroupID: GroupWeight]
        let isPlacedBySize: Bool
    }

    /// A smaller shard counts as empty.
    static let shardBytesMin: UInt64 = 1 << 20

    var sizes: [ShardID: UInt64] = [:]
    /// When `sizes` last covered every shard.
    var measuredAt: UInt64?
    /// A group that the latest measurement has missed, and since when measurements have been incomplete.
    var unmeasured: (gid: GroupID, since: UInt64)?
    var nextPass: UInt64 = 0
    /// A pass that waits for sizes brings it forward.
    var nextMeasurement: UInt64 = 0
    /// The topology has changed since the last complete pass.
    var isAdjusting: Bool = false
    /// The current pass has started a move.
    var isMoving: Bool = false
    /// Until then, a drain waits for surplus groups to be dissolved. Progress extends it.
    var dissolvingUntil: UInt64 = 0
    /// The obstacles that the last pass has found.
    var waits: [String] = []
    var events: [Event: UInt64] = [:]
    private var topology: Topology?
    private var rows: [ShardMap.Row] = []

    /// A shard of unknown size may have data.
    func hasData(_ shard: ShardID) -> Bool { sizes[shard] ?? .max >= Self.shardBytesMin }

    /// A running pass may correct one earlier move of the shard.
    func isCoolingDown(_ shard: ShardID) -> Bool {
        events[.migratedAgain(shard)] != nil || (!isMoving && events[.migrated(shard)] != nil)
    }

    mutating func observe(_ current: Topology, _ map: ShardMap, _ timing: ReplicaPlanner.Timing, now: UInt64) {
        events = events.filter { now < $1 + timing.coolDown }
        for (shard, old) in zip(map.shardIDs, rows) where old.epoch != map[shard].epoch && hasData(shard) {
            let arrival: Event = events[.migrated(shard)] == nil ? .migrated(shard) : .migratedAgain(shard)
            events[old.gid == map[shard].gid ? .migrationFailed(shard) : arrival] = now
        }
        rows = map.shards
        let previous = exchange(&topology, with: current)
        guard previous != current else { return }
        // A controller election alone changes no topology.
        isAdjusting = previous != nil || map.isBalancePending
        (nextPass, nextMeasurement, waits, events) = (0, 0, [], [:])
        dissolvingUntil = now + timing.joinTimeout
    }
}
