import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What one try leaves to the next: places, frozen shards, and the time that was in vain.
extension GroupDriverTests {
    private func isDecision(_ question: DriverRequest) -> Bool { if case .decision = question { true } else { false } }

    private func isPrepare(_ question: DriverRequest, of shard: ShardEpoch) -> Bool {
        if case .prepare(shard, _, _) = question { true } else { false }
    }

    /// The newest try, until it has asked its source to prepare.
    private func lookUp(_ shard: ShardEpoch, _ bench: inout Bench) throws {
        bench.asks.reverse()
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
    }

    @Test func whatIsFrozenWaitsForNoOtherShardsCopyAfterAFailure() throws {
        var bench = try copying()
        try bench.give(Self.map(8, moves: 6))
        try stageAll(&bench)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a2"), where: isPrepare)
        try bench.answer(.failed(.init("its leader has gone")), where: isFreeze)
        #expect(bench.driver.running.map(\.shard).sorted() == [1, 2, 3, 4])
        bench.pass(500)
        try lookUp(shard, &bench)
        try bench.answer(.prepared(PreparedShard(through: 7, bytes: 0, isFrozen: true), by: "a1"), where: isPrepare)
        #expect(bench.count(where: isFreeze) == 1)
    }

    @Test(arguments: [true, false]) func aNewLeaderLooksAtWhatWasBegunAndCopiesOnlyInTurn(isFrozen: Bool) throws {
        var bench = Bench(Self.leader())
        let last = ShardEpoch(shard: 5, epoch: 2)
        try bench.give(Self.map(moves: 6))
        try bench.answer(.records([:], begun: [last])) { $0 == .records }
        try lookUp(last, &bench)
        try bench.answer(.prepared(PreparedShard(through: 7, bytes: 0, isFrozen: isFrozen), by: "a1")) {
            isPrepare($0, of: last)
        }
        #expect(bench.count(where: isFreeze) == (isFrozen ? 1 : 0) && bench.count(where: isStage) == 0)
        #expect(bench.driver.running.contains(last) == isFrozen)
        bench.pass(2_000)
        #expect(bench.driver.running.contains(last), "an order to freeze it may have come late")
    }

    @Test func aMoveIsEndedWithoutAPlace() throws {
        var bench = Bench(Self.leader())
        var map = Self.map(moves: 8)
        map[7].move?.phase = .aborting
        try bench.give(map)
        #expect(bench.driver.running.map(\.shard).sorted() == [0, 1, 2, 3, 7])
    }

    @Test func aSourceThatIsAwayIsNotAskedForAllShardsAtOnce() throws {
        var bench = Bench(Self.leader())
        bench.driver.limits.movesAtOnce = 2
        try bench.give(Self.map(moves: 8))
        try bench.answer(.records([:], begun: Set((0..<8).map { ShardEpoch(shard: ShardID($0), epoch: 2) }))) {
            $0 == .records
        }
        #expect(bench.driver.running.count == 4)
    }

    @Test func waitingForAPlaceEndsNoMove() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 2_000
        bench.driver.limits.movesAtOnce = 1
        try bench.give(Self.map(moves: 2))
        for _ in 0..<2 {
            try bench.answer(.leader("a2"), where: isLeader)
            try bench.answer(.failed(.init("for a moment")), where: isDecision)
            bench.pass(50_000)
        }
        #expect(bench.driver.running == [shard])
        try lookUp(shard, &bench)
    }

    @Test func aTargetThatKeepsElectingGivesUpToo() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 4_000
        try bench.give(Self.map())
        for term: Term in 6...10 {
            try lookUp(shard, &bench)
            bench.pass(30_000)
            bench.asks = []
            bench.driver.observe(Self.leader(term: term))
            bench.pump()
        }
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil), where: isDecision)
        #expect(bench.count(where: isCommand(.reject(shard))) == 1)
    }

    // MARK: - A copy that is all

    private func withAllHere(_ map: ShardMap, sourceLeader: String? = nil) throws -> Bench {
        var bench = Bench(Self.leader())
        try bench.give(map)
        try bench.answer(.leader(sourceLeader), where: isLeader)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9, version: 4), by: nil), where: isDecision)
        return bench
    }

    @Test(arguments: [map(), ending(.aborting, from: .none)])
    func whatAQuorumHasAllOfIsActivatedWithoutItsSource(map: ShardMap) throws {
        var bench = try withAllHere(map)
        try stageAll(&bench)
        let lives = Self.membership(3).members.prefix(2).map(\.incarnation)
        let activation = Activation(hashes: hashes, logTime: 9, shardCount: 8, stagedBy: lives, version: 4)
        #expect(bench.count(where: isCommand(.activate(shard, activation))) == 1)
    }

    @Test func aSourceThatIsThereIsAskedAllTheSame() throws {
        let bench = try withAllHere(Self.map(), sourceLeader: "a1")
        #expect(bench.count(where: isCommand(.expect(shard))) == 1)
    }

    @Test func anAbortHoldsThoughAllIsHere() throws {
        let bench = try withAllHere(Self.ending(.aborting))
        #expect(bench.count(where: isCommand(.reject(shard))) == 1)
    }

    @Test func whatMayBeAllThatIsLeftIsNotThrownAwayForWantOfPatience() throws {
        var bench = try withAllHere(Self.map())
        bench.driver.moveTimeout = 2_000
        for _ in 0..<10 {
            for member: UInt64 in [2, 3] { try bench.answer(.failed(.init("down"))) { isStage($0, of: member) } }
            bench.asks = []
            bench.pass(500)
            try bench.answer(.leader(nil), where: isLeader)
            try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: nil), where: isDecision)
        }
        try stageAll(&bench)
        #expect(bench.count(where: isActivate) == 1)
    }

    @Test(arguments: [true, false]) func whatTooFewHaveIsKeptUntilItsSourceIsGivenUp(isGivenUp: Bool) throws {
        var bench = try withAllHere(isGivenUp ? Self.ending(.aborting, from: .none) : Self.map())
        for member: UInt64 in [2, 3] { try bench.answer(.failed(.init("no source"))) { isStage($0, of: member) } }
        #expect(bench.count(where: isCommand(.reject(shard))) == (isGivenUp ? 1 : 0))
    }
}
