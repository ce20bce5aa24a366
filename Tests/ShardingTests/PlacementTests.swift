import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What an operator says about where shards belong: pins and weights.
@Suite struct PlacementTests {
    typealias Bench = MachineBench<ControllerMachine>

    private func bench(shards: Int = 60, groups: UInt64 = 3) throws -> Bench {
        let bench = try Bench.controller(shards: shards)
        try bench.run(.join(Dictionary(uniqueKeysWithValues: (1...groups).map { (GroupID($0), ["host:\($0)"]) })))
        try bench.hear()
        return bench
    }

    private func weight(_ text: String) throws -> GroupWeight { try #require(GroupWeight(text)) }

    // MARK: - Pins

    @Test func balancingLeavesAPinnedShardWhereItIs() throws {
        let bench = try bench(shards: 12, groups: 2)
        let pinned = bench.map.shardIDs.filter { bench.map[$0].gid == 1 }
        for shard in pinned { try bench.run(.pin(shard, to: nil)) }
        try bench.run(.join([3: ["host:3"]]))
        try bench.finishMoves()
        #expect(pinned.allSatisfy { bench.map[$0].gid == 1 })
        #expect(bench.load == [1: 6, 2: 3, 3: 3], "the others share what is left")
        try bench.run(.unpin(pinned))
        #expect(bench.map.moves.isEmpty, "it may be moved, and need not")
        try bench.run(.join([4: ["host:4"]]))
        try bench.finishMoves()
        #expect(bench.load == [1: 3, 2: 3, 3: 3, 4: 3])
    }

    @Test func aShardIsPinnedWhereItIsToBe() throws {
        let bench = try bench(shards: 6, groups: 2)
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 1 })
        try bench.run(.pin(shard, to: 2))
        #expect(bench.map[shard].move?.to == 2 && bench.map.pinned == [shard])
        try bench.finishMoves()
        try bench.run(.join([3: ["host:3"]]))
        try bench.finishMoves()
        #expect(bench.map[shard].gid == 2)
        // It may be pinned elsewhere without being unpinned.
        try bench.run(.pin(shard, to: 3))
        #expect(bench.map[shard].move?.to == 3)
    }

    @Test func aPinnedShardIsNotMovedByHand() throws {
        let bench = try bench()
        try bench.run(.pin(5, to: nil))
        let gid = bench.map[5].gid
        let other: GroupID = gid == 1 ? 2 : 1
        let refusal = try #require(try bench.refusal(.move(shard: 5, to: other)))
        #expect(refusal.kind == .precondition)
        for words in ["shard 5 is pinned to group \(gid)", "pin 5 \(other)", "unpin 5"] {
            #expect(refusal.description.contains(words), "\(refusal)")
        }
        #expect(try bench.refusal(.move(shard: 5, to: gid)) == nil, "it is there")
    }

    @Test func aGroupWithPinnedShardsDoesNotLeave() throws {
        let bench = try bench(shards: 60)
        let own = bench.map.shardIDs.filter { bench.map[$0].gid == 2 }
        try bench.run(.pin(own[0], to: nil))
        let one = try #require(try bench.refusal(.leave([1, 2])))
        #expect(one.description.contains("shard \(own[0]) is pinned to group 2") && one.kind == .precondition)
        for shard in own { try bench.run(.pin(shard, to: nil)) }
        let many = try #require(try bench.refusal(.leave([2])))
        #expect(many.description.contains("20 shards") && many.description.utf8.count < 300, "\(many)")
        try bench.run(.unpin(own))
        try bench.run(.leave([2]))
        try bench.finishMoves()
        #expect(bench.map.groups[2] == nil && bench.map.pinned.isEmpty)
    }

    /// Its move came to nothing, and its group is leaving: a pin is no reason to keep it there.
    @Test func aPinKeepsNoShardInAGroupThatLeaves() throws {
        let bench = try bench(shards: 6)
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 1 })
        try bench.run(.pin(shard, to: 2))
        try bench.run(.leave([1]))
        let epoch = try #require(bench.map[shard].move).epoch
        try bench.run(.report(shard: shard, epoch: epoch, event: .rejected))
        try bench.run(.report(shard: shard, epoch: epoch, event: .collected))
        try bench.finishMoves()
        #expect(bench.map.groups.keys.sorted() == [2, 3] && bench.load == [2: 3, 3: 3])
    }

    @Test func nonsenseAboutPinsIsRefused() throws {
        let bench = try bench(shards: 8)
        #expect(try bench.refusal(.pin(8, to: nil))?.description.contains("0 to 7") == true)
        #expect(try bench.refusal(.pin(.max, to: 1))?.kind == .invalid)
        #expect(try bench.refusal(.pin(0, to: 9))?.kind == .notFound)
        #expect(try bench.refusal(.unpin([]))?.kind == .invalid)
        #expect(try bench.refusal(.unpin([0, 8]))?.kind == .invalid)
        let before = bench.map
        #expect(try bench.run(.unpin([0])) == .map(before), "it wasn't pinned")
        let empty = try Bench.controller(shards: 8)
        #expect(try empty.refusal(.pin(0, to: nil))?.description.contains("no group has shard 0") == true)
    }

    @Test func whileMovesAreHeldAPinnedShardWaitsToo() throws {
        let bench = try bench(shards: 6, groups: 2)
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 1 })
        let id = [UInt8](repeating: 1, count: 16)
        try bench.run(.hold(id: id, holder: "a backup", lasts: 60_000))
        try bench.run(.pin(shard, to: 2))
        #expect(bench.map.moves.isEmpty && bench.map.pinned == [shard])
        #expect(bench.machine.hold?.waiting == [shard: 2])
        try bench.run(.weigh([2: .zero]))
        #expect(bench.map.moves.isEmpty)
        try bench.run(.release(id: id))
        #expect(bench.map[shard].move?.to == 2, "its pin brings it there, whatever the group weighs")
        try bench.finishMoves()
        #expect(bench.load == [1: 5, 2: 1])
    }

    // MARK: - Weights

    @Test func groupsHaveTheirPartsOfTheShards() throws {
        let bench = try bench()
        try bench.run(.weigh([1: try weight("2"), 2: try weight("0.5"), 3: try weight("0.5")]))
        try bench.finishMoves()
        #expect(bench.load == [1: 40, 2: 10, 3: 10])
        try bench.run(.join([4: ["host:4"]]))
        try bench.finishMoves()
        #expect(bench.load == [1: 30, 2: 8, 3: 7, 4: 15] || bench.load == [1: 30, 2: 7, 3: 8, 4: 15], "\(bench.load)")
    }

    @Test func aGroupIsDrainedAndThenLeaves() throws {
        let bench = try bench()
        try bench.run(.weigh([2: .zero]))
        #expect(bench.map.moves.count == 20)
        try bench.finishMoves()
        #expect(bench.load == [1: 30, 3: 30] && bench.map.groups[2] != nil)
        try bench.run(.join([4: ["host:4"]]))
        try bench.finishMoves()
        #expect(bench.load == [1: 20, 3: 20, 4: 20], "it gets nothing new")
        let refusal = try #require(try bench.refusal(.move(shard: 0, to: 2)))
        #expect(refusal.description.contains("weight 0") && refusal.description.contains("pin 0 2"))
        try bench.run(.leave([2]))
        #expect(bench.map.groups[2] == nil && bench.map.moves.isEmpty)
    }

    @Test func whatIsPinnedToADrainedGroupStaysUntilItIsUnpinned() throws {
        let bench = try bench(shards: 9)
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 2 })
        try bench.run(.pin(shard, to: nil))
        try bench.run(.weigh([2: .zero]))
        try bench.finishMoves()
        #expect(bench.load == [1: 4, 2: 1, 3: 4])
        try bench.run(.unpin([shard]))
        try bench.finishMoves()
        #expect(bench.load[2] == nil)
    }

    @Test func whatIsOnItsWayToADrainedGroupStaysAway() throws {
        let bench = try bench(shards: 6, groups: 2)
        try bench.run(.join([3: ["host:3"]]))
        try bench.hear()
        let moving = bench.map.moves.filter { $0.move.to == 3 }.map(\.shard)
        #expect(moving.count == 2)
        try bench.run(.weigh([3: .zero]))
        #expect(moving.allSatisfy { bench.map[$0].move?.phase == .aborting })
    }

    @Test func nonsenseAboutWeightsIsRefused() throws {
        let bench = try bench()
        #expect(try bench.refusal(.weigh([:]))?.kind == .invalid)
        #expect(try bench.refusal(.weigh([1: .one, 9: .one]))?.kind == .notFound)
        #expect(
            try bench.refusal(.weigh([1: GroupWeight(rawValue: .max)]))?.description.contains("0 to 1000") == true)
        let none = try #require(try bench.refusal(.weigh([1: .zero, 2: .zero, 3: .zero])))
        #expect(none.kind == .precondition && none.description.contains("no group would take shards"))
        try bench.run(.weigh([1: .zero, 2: .zero]))
        let last = try #require(try bench.refusal(.leave([3])))
        #expect(last.description.contains("last one that takes shards") && last.description.contains("weight 1=1"))
        let before = bench.map
        #expect(try bench.run(.weigh([1: .zero])) == .map(before))
    }

    // MARK: - Fair, with as few moves as possible

    /// Against every placement that there is.
    @Test(arguments: 1...400 as ClosedRange<UInt64>) func noPlacementIsFairWithFewerMoves(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let groups = UInt64.random(in: 2...3, using: &random)
        let bench = try bench(shards: Int.random(in: 1...6, using: &random), groups: groups)
        let gids = (1...groups).map { GroupID($0) }
        for shard in bench.map.shardIDs {
            let gid = gids.randomElement(using: &random) ?? 1
            switch Int.random(in: 0..<4, using: &random) {
            case 0: try bench.run(.pin(shard, to: gid))
            case 1, 2: try bench.run(.move(shard: shard, to: gid))
            default: break
            }
        }
        try bench.finishMoves()
        let before = bench.map
        if Int.random(in: 0..<4, using: &random) == 0 {
            try bench.run(.leave([gids.randomElement(using: &random) ?? 1]))
        } else {
            try bench.run(
                .weigh(
                    Dictionary(
                        uniqueKeysWithValues: gids.map {
                            (
                                $0,
                                GroupWeight(rawValue: [0, 500, 1_000, 2_000, 3_000].randomElement(using: &random) ?? 0)
                            )
                        })))
        }
        // Refused, or as it was.
        guard bench.map.groups != before.groups else { return }
        let weights = bench.map.groups.filter { !$0.value.isLeaving }.mapValues { Int($0.weight.rawValue) }
        let started = bench.map.moves.count
        try bench.finishMoves()
        let moved = before.shardIDs.count { before[$0].gid != bench.map[$0].gid }
        #expect(moved == started, "one command begins all of it")
        let pins = before.pinned.map { ($0, before[$0].gid) }
        let best = Self.fewestMoves(before.shards.map(\.gid), pins, weights)
        #expect(Self.isFair(bench.map.shards.map(\.gid), pins.map(\.1), weights), "\(bench.load) of \(weights)")
        #expect(moved == best, "\(bench.load) of \(weights)")
    }

    /// Of all placements that leave what is pinned and are fair, the one that is nearest to `gids`.
    private static func fewestMoves(
        _ gids: [GroupID], _ pins: [(ShardID, GroupID)], _ weights: [GroupID: Int]
    ) -> Int? {
        let fixed = Dictionary(uniqueKeysWithValues: pins)
        let known = weights.keys.sorted()
        var best: Int?
        func place(_ placed: [GroupID], _ moved: Int) {
            guard placed.count < gids.count else {
                if isFair(placed, pins.map(\.1), weights) { best = min(best ?? moved, moved) }
                return
            }
            let shard = ShardID(clamping: placed.count)
            for gid in fixed[shard].map({ [$0] }) ?? known {
                place(placed + [gid], moved + (gid == gids[placed.count] ? 0 : 1))
            }
        }
        place([], 0)
        return best
    }

    /// Each group has its part, rounded down or up, of what groups share that aren't full of pins. Which these are is found by
    /// trying.
    private static func isFair(_ placed: [GroupID], _ pins: [GroupID], _ weights: [GroupID: Int]) -> Bool {
        func count(_ gids: [GroupID], _ gid: GroupID) -> Int { gids.count { $0 == gid } }
        let gids = weights.keys.sorted()
        for full in 0..<(1 << gids.count) {
            let isFull = { (place: Int) in full & (1 << place) != 0 }
            var (shards, total) = (placed.count, 0)
            for (place, gid) in gids.enumerated() {
                if isFull(place) { shards -= count(pins, gid) } else { total += weights[gid] ?? 0 }
            }
            guard total > 0 || shards == 0 else { continue }
            let isRight = gids.enumerated().allSatisfy { place, gid in
                let (pinned, part) = (count(pins, gid), shards * (weights[gid] ?? 0))
                return isFull(place) ? pinned * total > part : pinned * total <= part
            }
            guard isRight else { continue }
            return gids.enumerated().allSatisfy { place, gid in
                let part = shards * (weights[gid] ?? 0)
                let has = count(placed, gid)
                return isFull(place)
                    ? has == count(pins, gid) : has * total > part - total && has * total < part + total
            }
        }
        return false
    }
}
