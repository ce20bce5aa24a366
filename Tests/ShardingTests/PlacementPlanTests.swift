import FlotillaSharding
import Keyspace
import Testing

/// A plan says what would move, and why.
@Suite struct PlacementPlanTests {
    private func map(_ owners: [GroupID], _ groups: [GroupID: ShardMap.Group]? = nil) -> ShardMap {
        ShardMap(
            number: 3, clusterID: [1],
            groups: groups
                ?? Dictionary(uniqueKeysWithValues: Set(owners).map { ($0, .init(addresses: ["host:\($0)"])) }),
            shards: owners.map { .init(gid: $0, epoch: 1) })
    }

    @Test func eachMoveHasItsReason() throws {
        let map = map([1, 1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 3])
        let left = try PlacementPlan(map, PlacementChange(leaving: [2]))
        #expect(left.before == [1: 6, 2: 3, 3: 3] && left.after == [1: 6, 2: 0, 3: 6])
        #expect(left.moves == [6, 7, 8].map { PlannedMove(shard: $0, from: 2, to: 3) })
        #expect(left.moves.allSatisfy { left.reason(for: $0) == .groupLeaves })
        let drained = try PlacementPlan(map, PlacementChange(joining: [4: ["host:4"]], weighing: [3: .zero, 1: .zero]))
        #expect(drained.after == [1: 0, 2: 6, 3: 0, 4: 6])
        #expect(drained.moves.allSatisfy { drained.reason(for: $0) == .groupIsDrained })
        let weighed = try PlacementPlan(map, PlacementChange(weighing: [2: GroupWeight(rawValue: 2_000)]))
        #expect(weighed.moves.map { weighed.reason(for: $0) } == Array(repeating: .groupHasMore, count: 3))
        #expect(weighed.after == [1: 3, 2: 6, 3: 3])
    }

    @Test func aPlanOfNonsenseIsRefused() throws {
        let map = map([1, 2])
        for change in [
            PlacementChange(), PlacementChange(leaving: [9]), PlacementChange(weighing: [1: .zero, 2: .zero]),
            PlacementChange(joining: [3: ["host:1"]]),
        ] { #expect(throws: ControllerRefusal.self) { try PlacementPlan(map, change) } }
    }

    @Test func shardsThatWereMovedByHandAreSpreadAnew() {
        let uneven = map([1, 1, 1, 1, 1, 2], [1: .init(addresses: ["a:1"]), 2: .init(addresses: ["b:1"])])
        #expect(uneven.planBalance() == [0, 1].map { PlannedMove(shard: $0, from: 1, to: 2) })
        var pinned = uneven
        pinned.pinned = [0, 1, 2]
        #expect(pinned.planBalance().map(\.shard) == [3, 4])
        #expect(map([1, 2, 1]).planBalance().isEmpty)
    }
}
