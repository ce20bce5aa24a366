import FlotillaPlacement
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Shards are spread by what they carry.
@Suite struct LoadPlanTests {
    private func map(_ owners: [GroupID], groups: [GroupID: ShardMap.Group] = [:]) -> ShardMap {
        let found = Dictionary(
            uniqueKeysWithValues: Set(owners).map { ($0, ShardMap.Group(addresses: ["host:\($0)"])) })
        return ShardMap(
            number: 3, clusterID: [1], groups: found.merging(groups) { $1 },
            shards: owners.map { .init(gid: $0, epoch: 1) })
    }

    private func sizes(_ sizes: [UInt64]) -> [ShardID: UInt64] {
        Dictionary(uniqueKeysWithValues: sizes.enumerated().map { (ShardID(clamping: $0), $1) })
    }

    private func move(_ shard: ShardID, _ from: GroupID, _ to: GroupID) -> PlannedMove {
        PlannedMove(shard: shard, from: from, to: to)
    }

    @Test func theHotShardMoves() {
        let plan = LoadPlan(map([1, 1, 1, 2, 2, 2]), sizes: sizes([50, 50, 1, 1, 1, 1]), within: 0.2)
        #expect(plan.moves == [move(0, 1, 2)])
    }

    @Test func whatIsNearlyEvenStaysAsItIs() {
        let map = map([1, 1, 2, 2])
        #expect(LoadPlan(map, sizes: sizes([60, 58, 50, 50]), within: 0.2).moves.isEmpty)
        #expect(!LoadPlan(map, sizes: sizes([80, 58, 20, 20]), within: 0.2).moves.isEmpty)
        #expect(LoadPlan(map, sizes: [:], within: 0.2).moves.isEmpty)
        #expect(LoadPlan(self.map([]), sizes: [:], within: 0.2).moves.isEmpty)
    }

    /// It would be as uneven the other way round, and the next run would bring it back.
    @Test func oneShardThatIsHotterThanAllOthersStays() {
        #expect(LoadPlan(map([1, 2]), sizes: sizes([100, 0]), within: 0.2).moves.isEmpty)
        // The others make room for it.
        #expect(LoadPlan(map([1, 1, 2]), sizes: sizes([100, 30, 0]), within: 0.2).moves == [move(1, 1, 2)])
    }

    @Test(arguments: [(4, 0), (30, 20)]) func smallShardsMoveOnlyIfTogetherTheyMatter(percent: UInt64, movesMin: Int) {
        let small = [UInt64](repeating: percent, count: 29)
        var map = map([1] + small.map { _ in 1 } + [2])
        map.pinned = [0]
        let plan = LoadPlan(map, sizes: sizes([29 * (100 - percent)] + small), within: 0.2)
        #expect(plan.moves.count >= movesMin && plan.moves.isEmpty == (movesMin == 0))
    }

    @Test func pinnedShardsAndThoseOnTheMoveStay() {
        var map = map([1, 1, 1, 2])
        map.pinned = [0]
        map[1].move = .init(from: 1, to: 2, epoch: 2, phase: .moving)
        let plan = LoadPlan(map, sizes: sizes([50, 10, 40, 0]), within: 0.2)
        #expect(plan.moves == [move(2, 1, 2)])
    }

    @Test func groupsCarryByTheirWeights() {
        let groups: [GroupID: ShardMap.Group] = [
            1: .init(addresses: ["a:1"], weight: GroupWeight(rawValue: 3_000)),
            3: .init(addresses: ["c:1"], weight: .zero),
            4: .init(addresses: ["d:1"], isLeaving: true),
        ]
        let plan = LoadPlan(map([1, 1, 2, 2], groups: groups), sizes: sizes([10, 10, 10, 10]), within: 0.2)
        #expect(plan.moves == [move(2, 2, 1)])
    }

    /// Whatever is found, it ends, none of it can be spared, and what it has made even it leaves alone.
    @Test(arguments: 1...300 as ClosedRange<UInt64>) func noPlannedMoveIsNeedless(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let groups = UInt64.random(in: 1...5, using: &random)
        let owners = (0..<Int.random(in: 1...40, using: &random)).map { _ in
            GroupID(.random(in: 1...groups, using: &random))
        }
        let hot = UInt64.random(in: 1...1_000, using: &random)
        let sizes = sizes(
            owners.map { _ in
                .random(in: 0...(UInt64.random(in: 0...4, using: &random) == 0 ? hot * 10 : hot), using: &random)
            })
        var map = map(owners)
        let plan = LoadPlan(map, sizes: sizes, within: 0.2)
        #expect(Set(plan.moves.map(\.shard)).count == plan.moves.count)
        #expect(plan == LoadPlan(map, sizes: sizes, within: 0.2))
        func spread(_ carried: [GroupID: UInt64]) -> Double {
            let part = Double(carried.values.reduce(0, +)) / Double(max(1, carried.count))
            return carried.values.map { abs(Double($0) - part) }.max().map { $0 / max(1, part) } ?? 0
        }
        guard !plan.moves.isEmpty else { return }
        func loads() -> [GroupID: UInt64] {
            sizes.reduce(into: map.groups.mapValues { _ in 0 }) { $0[map[$1.key].gid, default: 0] += $1.value }
        }
        let before = loads()
        for move in plan.moves { map[move.shard].gid = move.to }
        let after = loads()
        #expect(spread(before) > 0.2)
        if spread(after) <= 0.1 {
            for spared in plan.moves {
                var carried = after
                carried[spared.to, default: 0] -= sizes[spared.shard, default: 0]
                carried[spared.from, default: 0] += sizes[spared.shard, default: 0]
                #expect(spread(carried) > 0.1, "\(spared) is needless")
            }
        }
        if spread(after) <= 0.2 { #expect(LoadPlan(map, sizes: sizes, within: 0.2).moves.isEmpty) }
    }

    @Test func whatNodesSayOverflowsNothing() {
        let plan = LoadPlan(map([1, 1, 2]), sizes: sizes([.max, .max, .max]), within: 0.2)
        #expect(plan.moves.count <= 1)
    }

    // MARK: - What nodes say

    private func node(_ gid: GroupID, _ id: UInt64, startedAt: UInt64 = 1, _ shards: [ShardStatus]) -> NodeStatus {
        var status = NodeStatus(
            gid: gid, id: id, address: "host\(gid):\(id)", role: .leader, term: 1, commitIndex: 1, lastApplied: 1,
            firstIndex: 1, lastIndex: 1, leaderID: nil)
        status.startedAt = startedAt
        status.shards = shards
        return status
    }

    @Test func bytesAreThoseOfTheGroupThatServes() {
        let nodes = [
            node(1, 0, [ShardStatus(shard: 0, state: .serving, bytes: 10)]),
            node(1, 1, [ShardStatus(shard: 0, state: .serving, bytes: 8)]),
            node(
                2, 0,
                [
                    ShardStatus(shard: 0, state: .pulling, bytes: 99), ShardStatus(shard: 1, state: .serving, bytes: 5),
                    ShardStatus(shard: 7, state: .serving, bytes: 5),
                ]),
        ]
        #expect(ShardSizes.bytes(in: map([1, 2]), nodes) == [0: 10, 1: 5])
    }

    @Test func requestsAreCountedBetweenTwoLooks() {
        func row(_ reads: UInt64, _ writes: UInt64) -> [ShardStatus] {
            [ShardStatus(shard: 0, state: .serving, reads: reads, writes: writes)]
        }
        let first = [node(1, 0, row(100, 10)), node(1, 1, row(50, 0)), node(1, 2, row(900, 0))]
        let second = [
            node(1, 0, row(130, 15)), node(1, 1, row(51, 0)), node(1, 2, startedAt: 2, row(7, 0)),
            node(2, 0, row(5, 5)),
        ]
        #expect(ShardSizes.requests(between: first, and: second) == [0: 36])
        #expect(ShardSizes.requests(between: second, and: first) == [0: 0])
    }
}
