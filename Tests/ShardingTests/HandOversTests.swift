import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What whoever asks for a frozen shard is told, and when.
@Suite struct HandOversTests {
    private let shard = ShardEpoch(shard: 3, epoch: 5)
    private let owner = ShardOwner(gid: 2, epoch: 5, leader: "b:1")

    /// Of group 1, whose shard 3 is served by another one.
    private func map(_ gid: GroupID, epoch: UInt64) -> ShardMap {
        var shards = [ShardMap.Row](repeating: .init(gid: 1, epoch: 1), count: 8)
        shards[3] = .init(gid: gid, epoch: epoch)
        return ShardMap(number: 9, clusterID: [1], groups: [:], shards: shards)
    }

    @Test func whoAsksForAFrozenShardHearsWhoHasItInTheMomentItIsKnown() {
        var handOvers = HandOvers<Int>()
        #expect(handOvers.asked(for: shard, 1, now: 10) == nil)
        #expect(handOvers.asked(for: shard, 2, now: 11) == nil)
        #expect(handOvers.heard(.moved(owner), of: shard) == [1, 2])
        #expect(handOvers.wakeAt == nil, "nobody waits any more")
        #expect(handOvers.owner(of: 3) == owner)
        #expect(handOvers.asked(for: shard, 3, now: 12) == .moved(owner), "who comes late need not wait")
    }

    @Test func nobodyWaitsLongerThanItIsWorth() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.asked(for: shard, 1, now: 10)
        _ = handOvers.asked(for: shard, 2, now: 20)
        let end = 10 + HandOvers<Int>.patience
        #expect(handOvers.wakeAt == end)
        #expect(handOvers.time(end - 1) == [])
        #expect(handOvers.time(end) == [1])
        #expect(handOvers.wakeAt == end + 10)
    }

    @Test func whoCantWaitIsAnsweredAtOnce() {
        var handOvers = HandOvers<Int>()
        for waiter in 0..<HandOvers<Int>.waitersMax { #expect(handOvers.asked(for: shard, waiter, now: 0) == nil) }
        #expect(handOvers.asked(for: shard, -1, now: 0) == .open)
    }

    @Test func aWordAboutAnEarlierMoveSaysNothingOfThisOne() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.heard(.moved(owner), of: shard)
        let later = ShardEpoch(shard: 3, epoch: 7)
        #expect(handOvers.asked(for: later, 1, now: 0) == nil, "it came back meanwhile, and is on its way again")
        #expect(handOvers.heard(.moved(owner), of: shard) == [])
        #expect(handOvers.heard(.stays, of: later) == [1])
        #expect(handOvers.owner(of: 3) == nil)
    }

    @Test func aMapTellsThoseWhomNobodyElseTold() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.asked(for: shard, 1, now: 0)
        let early = handOvers.heard(map(1, epoch: 1), in: 1)
        #expect(early.isEmpty, "it is here still")
        let told = handOvers.heard(map(2, epoch: 5), in: 1)
        #expect(told.map(\.waiters) == [[1]])
        #expect(handOvers.owner(of: 3) == ShardOwner(gid: 2, epoch: 5))
    }

    @Test func aMapTakesNothingFromWhatItsLeaderHasSaid() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.heard(.moved(owner), of: shard)
        _ = handOvers.heard(.moved(ShardOwner(gid: 2, epoch: 5)), of: shard)
        #expect(handOvers.owner(of: 3)?.leader == "b:1")
    }

    @Test func mapReceivedBeforeTheRequestRedirectsAtOnce() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.heard(map(2, epoch: 5), in: 1)
        #expect(handOvers.asked(for: shard, 1, now: 0) == .moved(ShardOwner(gid: 2, epoch: 5)))
        #expect(handOvers.asked(for: ShardEpoch(shard: 3, epoch: 7), 2, now: 0) == nil, "the map is older")
    }

    @Test func newerMapOverridesAnAbortedMigration() {
        var handOvers = HandOvers<Int>()
        _ = handOvers.heard(.stays, of: shard)
        _ = handOvers.heard(map(3, epoch: 6), in: 1)
        #expect(handOvers.asked(for: shard, 1, now: 0) == .moved(ShardOwner(gid: 3, epoch: 6)))
    }
}
