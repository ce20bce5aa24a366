import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Rounds of copying, and what may come between them.
extension GroupDriverTests {
    /// With the first copy under way.
    func copying() throws -> Bench {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
        return bench
    }

    /// Nodes 3 and 2 have their copies, in this order, and the leader hasn't answered.
    func leaderIsLast() throws -> Bench {
        var bench = try copying()
        bench.pass(300)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 3) }
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 2) }
        return bench
    }

    func isPassOffice(_ question: DriverRequest) -> Bool { question == .transferLeadership(to: ReplicaID(3)) }

    /// Without its copy it couldn't apply the activation.
    @Test func theLeaderIsWaitedForLongerThanOthers() throws {
        var bench = try leaderIsLast()
        bench.pass(14_499)
        #expect(bench.count(where: isPrepare) == 0 && bench.count(where: isPassOffice) == 0)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        #expect(bench.count(where: isPrepare) == 1 && bench.count(where: isPassOffice) == 0)
    }

    @Test func aSlowLeaderPassesItsOfficeToWhoHadTheCopyFirst() throws {
        var bench = try leaderIsLast()
        bench.pass(14_499)
        #expect(bench.driver.wakeAt == bench.now + 1)
        bench.pass(1)
        try bench.answer(.done, where: isPassOffice)
        #expect(bench.count(where: isPrepare) == 0, "nothing is frozen while the office changes hands")
    }

    @Test func aLeaderThatWaitsBehindOtherCopiesIsNotTakenForSlow() throws {
        var bench = try leaderIsLast()
        try bench.answer(.failed(.init("being fetched", isBusy: true))) { isStage($0, of: 1) }
        bench.pass(604_499)
        #expect(bench.count(where: isPassOffice) == 0)
        bench.pass(1)
        #expect(bench.count(where: isPassOffice) == 1)
    }

    @Test func aLeaderThatCannotHaveACopyPassesItsOfficeAtOnce() throws {
        var bench = try leaderIsLast()
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 1) }
        #expect(bench.count(where: isPassOffice) == 1)
    }

    @Test func aLeaderWhoseOfficeNobodyTakesGoesOnWithoutACopy() throws {
        var bench = try leaderIsLast()
        bench.pass(14_500)
        try bench.answer(.done, where: isPassOffice)
        bench.pass(2_000)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 1 << 20), by: "a2"), where: isPrepare)
        for member: UInt64 in [3, 2] { try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) } }
        bench.pass(20)
        #expect(bench.count(where: isPrepare) == 1 && bench.count(where: isPassOffice) == 0)
    }

    @Test func aLeaderThatHasACopyKeepsItsOfficeThoughAPageHasFailed() throws {
        var bench = try copying()
        try stageAll(&bench)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 1 << 20), by: "a2"), where: isPrepare)
        try bench.answer(.failed(.init("broken"))) { isStage($0, of: 1) }
        for member: UInt64 in [3, 2] { try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) } }
        #expect(bench.count(where: isPrepare) == 1 && bench.count(where: isPassOffice) == 0)
    }

    @Test func noOfficeIsPassedWhileAnotherShardIsFrozen() throws {
        var bench = try staging()
        let frozen = bench.asks
        bench.asks.removeAll { isStage($0.request) }
        try bench.give(Self.map(8, moves: 2))
        let other = ShardEpoch(shard: 1, epoch: 2)
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(other) }
        try bench.answer(.done) { $0 == .command(.expect(other)) }
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 1) }
        for member: UInt64 in [3, 2] { try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) } }
        bench.asks += frozen.filter { isStage($0.request) }
        try stageAll(&bench)
        #expect(bench.count(where: isPassOffice) == 0)
        try bench.answer(.done, where: isActivate)
        #expect(bench.count(where: isPassOffice) == 1)
    }

    @Test func aMemberThatIsBackIsAskedAgainWhileASlowOneKeepsTheQuorumWaiting() throws {
        var bench = try copying()
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        try bench.answer(.failed(.init("refused"))) { isStage($0, of: 2) }
        #expect(bench.driver.wakeAt <= bench.now + 1_000)
        bench.pass(1_000)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 2) }
        bench.pass(2_000)
        #expect(bench.count(where: isPrepare) == 1)
    }

    /// Two that fail in turn must not keep a try from ending.
    @Test func aMemberThatKeepsFailingIsAskedOnlySoOften() throws {
        var bench = try copying()
        for _ in 0..<7 {
            try bench.answer(.failed(.init("refused"))) { isStage($0, of: 2) }
            bench.pass(32_000)
        }
        #expect(bench.count { isStage($0, of: 2) } == 0)
    }

    /// Its successor may lack another shard, and give it back.
    @Test func aMemberPassesItsOfficeOnceInAMove() throws {
        var bench = try leaderIsLast()
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 1) }
        bench.asks = []
        bench.driver.observe(Self.leader(term: 7))
        bench.pump()
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 1) }
        for member: UInt64 in [3, 2] { try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) } }
        #expect(bench.count(where: isPrepare) == 1 && bench.count(where: isPassOffice) == 0)
    }

    func pace(_ bench: Bench) -> CopyPace? {
        bench.asks.compactMap { if case .prepare(_, _, let pace) = $0.request { pace } else { nil } }.first
    }

    func stageAll(_ bench: inout Bench) throws {
        while bench.count(where: isStage) > 0 { try bench.answer(.staged(isActivated: false), where: isStage) }
    }

    @Test func writersWhoTakeAllTheyMayAreSlowedFromRoundToRoundUntilTheShardIsFrozen() throws {
        var bench = try copying()
        var (bytes, allowed): (UInt64, [UInt64?]) = (0, [])
        for round in 1...40 {
            try stageAll(&bench)
            let asked = pace(bench)
            let pace = try #require(asked)
            #expect(pace.needsHashes)
            allowed.append(pace.bytesAllowed)
            // As much as is allowed, and 64 MiB before anybody is slowed.
            bytes += pace.bytesAllowed ?? 64 << 20
            try bench.answer(
                .prepared(PreparedShard(through: 5 + LogIndex(round), bytes: bytes), by: "a2"), where: isPrepare)
            if bench.count(where: isFreeze) == 1 { break }
        }
        #expect(bench.count(where: isFreeze) == 1)
        let quarters: [UInt64?] = [nil] + [25, 23, 21, 19, 17].map { UInt64(1) << $0 }
        #expect(allowed == quarters)
    }

    @Test(arguments: [[2_000, 200, 20], [2_000, 200, 150], [2_000, 200, 60, 50]] as [[UInt64]])
    func roundsContinueWhileTheyHalve(kibibytes: [UInt64]) throws {
        var bench = try copying()
        var prepared = PreparedShard(through: 5, bytes: 0)
        for changed in kibibytes {
            #expect(bench.count(where: isFreeze) == 0)
            try stageAll(&bench)
            prepared.through += 1
            prepared.bytes += changed << 10
            try bench.answer(.prepared(prepared, by: "a2"), where: isPrepare)
        }
        #expect(bench.count(where: isFreeze) == 1)
    }

    /// Nobody is served: a leader that begins at the top doesn't wait for whole copies.
    @Test func whatAnEarlierTryHasFrozenIsNotCopiedInRounds() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0, isFrozen: true), by: "a2"), where: isPrepare)
        #expect(bench.count(where: isFreeze) == 1 && bench.count(where: isStage) == 0)
    }

    /// It can't be prepared for that before.
    @Test func whatIsFrozenForAMoveThatWasEndedByForceThawsThoughTheNextOneHasBegun() throws {
        var map = Self.map(8, moves: 0)
        map[0] = .init(
            gid: Self.own, epoch: 3, move: .init(from: Self.own, to: 1, epoch: 4, phase: .moving))
        var bench = Bench(Self.leader())
        try bench.give(map)
        try bench.answer(.records([0: ShardRecord(state: .frozen(to: 1, epoch: 2), epoch: 1)])) { $0 == .records }
        #expect(bench.count(where: isCommand(.thaw(ShardEpoch(shard: 0, epoch: 3)))) == 1)
    }

    @Test func aValueThatIsLargerThanWhatIsAllowedHoldsUpNoMove() throws {
        var bench = try copying()
        var bytes: UInt64 = 0
        for round in 1...40 {
            if bench.count(where: isFreeze) == 1 { break }
            try stageAll(&bench)
            bytes += 8 << 20
            try bench.answer(
                .prepared(PreparedShard(through: 5 + LogIndex(round), bytes: bytes), by: "a2"), where: isPrepare)
        }
        #expect(bench.count(where: isFreeze) == 1)
    }

    /// A member that hangs has an answer for the first round when the last one is being counted.
    @Test func whatWasEnoughForAnEarlierRoundIsNotForThisOne() throws {
        var bench = try copying()
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 2) }
        let late = try #require(bench.asks.first { isStage($0.request, of: 3) })
        bench.asks.removeAll { $0 == late }
        bench.pass(1_000)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a2"), where: isPrepare)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        bench.driver.handle(.staged(isActivated: false), to: late.id, now: bench.now)
        bench.pump()
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        #expect(bench.driver.wakeAt > bench.now + 20, "one member has it")
    }

    @Test func aNewTermBeginsAtTheTopAndFindsWhatIsDecided() throws {
        var bench = try staging()
        let late = bench.asks
        bench.driver.observe(Self.leader(term: 6))
        bench.pump()
        for ask in late where isStage(ask.request) {
            bench.driver.handle(.staged(isActivated: false), to: ask.id, now: bench.now)
        }
        bench.pump()
        #expect(bench.count(where: isActivate) == 0, "an answer to another term's question")
        bench.asks.removeAll { ask in late.contains(ask) }
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.decision(.activated(hashes))) { $0 == .decision(shard) }
        #expect(bench.count { $0 == .report(shard, .activated) } == 1 && bench.count(where: isFreeze) == 0)
    }

    @Test func aRejectedMoveIsGivenBack() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.decision(.rejected)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .report(shard, .rejected) }
        try bench.answer(.done) {
            if case .collect(shard, .rejected, _) = $0 { true } else { false }
        }
        try bench.answer(.done) { $0 == .report(shard, .collected) }
        #expect(bench.driver.running.isEmpty)
    }

    @Test(arguments: [false, true]) func statusReportsAMigrationBetweenAttempts(losesLeadership: Bool) throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.failed(.init("no"))) { $0 == .decision(shard) }
        #expect(bench.driver.running.isEmpty)
        #expect(bench.driver.arrivals(now: bench.now).map(\.step) == [.copying])
        if losesLeadership {
            bench.driver.observe(GroupDriver.Replica(id: ReplicaID(1)))
        } else {
            try bench.give(Self.map(8, moves: 0))
        }
        #expect(bench.driver.arrivals(now: bench.now).isEmpty)
    }

    @Test func onlySoManyShardsComeFromOneSourceAtOnceAndAFailureGivesItsPlaceAway() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(moves: 6))
        #expect(bench.driver.running.map(\.shard).sorted() == [0, 1, 2, 3])
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.failed(.init("no"))) { $0 == .decision(shard) }
        #expect(bench.driver.running.map(\.shard).sorted() == [1, 2, 3, 4])
    }

    /// Without the source's copy it would need a snapshot of the whole group.
    @Test func aMemberThatIsStillFetchingHasTheSourcesCopyForAsLongAgain() throws {
        var bench = try copying()
        bench.pass(60_000)
        try stageAll(&bench)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a2"), where: isPrepare)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 2) }
        bench.asks.removeAll { isStage($0.request) }
        try bench.answer(.done, where: isActivate)
        try bench.answer(.done) { $0 == .report(shard, .activated) }
        try bench.answer(.staged(isActivated: true)) { isStage($0, of: 1) }
        try bench.answer(.staged(isActivated: true)) { isStage($0, of: 2) }
        for _ in 0..<1_200 {
            #expect(bench.count(where: isCollect) == 0)
            try bench.answer(.failed(.init("being fetched", isBusy: true))) { isStage($0, of: 3) }
            bench.pass(500)
        }
        try bench.answer(.done, where: isKeep)
        #expect(bench.count(where: isCollect) == 1)
    }

    /// One of its members waits for something else, and has staged all that comes.
    @Test func whoIsServedTakesNoPlaceOfThoseThatWait() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(moves: 8))
        for _ in 0..<8 {
            try bring(&bench)
        }
        #expect(bench.driver.running.count == 8)
        for _ in 0..<21 {
            bench.pass(500)
            while bench.count(where: { isStage($0, of: 3) }) > 0 {
                try bench.answer(.staged(isActivated: false)) { isStage($0, of: 3) }
            }
        }
        for left in (1...8).reversed() {
            #expect(bench.count(where: isCollect) == min(left, 4), "each reads a whole shard")
            try bench.answer(.done, where: isCollect)
        }
    }

    /// The first move that has begun, until a quorum serves its shard.
    func bring(_ bench: inout Bench) throws {
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { if case .decision = $0 { true } else { false } }
        try bench.answer(.done) { if case .command(.expect) = $0 { true } else { false } }
        try copy(&bench)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        for member: UInt64 in [1, 2, 3] {
            try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) }
        }
        try bench.answer(.done, where: isActivate)
        try bench.answer(.done) { if case .report(_, .activated) = $0 { true } else { false } }
        for member: UInt64 in [1, 2] {
            try bench.answer(.staged(isActivated: true)) { isStage($0, of: member) }
        }
    }

    @Test func aSourceWithANewLeaderIsPreparedAgainBeforeItFreezes() throws {
        var bench = try copying()
        try stageAll(&bench)
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a2"), where: isPrepare)
        for _ in 0..<3 {
            try bench.answer(.failed(.init("not known here", isBusy: true)), where: isFreeze)
            try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a1"), where: isPrepare)
        }
        try bench.answer(.failed(.init("not known here", isBusy: true)), where: isFreeze)
        #expect(bench.driver.running.isEmpty && bench.count(where: isPrepare) == 0, "not without end")
    }

    @Test(arguments: [KvError.Code.copyDiffers, .unavailable])
    func copiesThatAreNotWhatWasSentAbortTheMoveAndOtherFailuresDoNot(code: KvError.Code) throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
        for code in [.unavailable, .copyDiffers, code] {
            try bench.answer(.failed(.init("no", code: code)), where: isStage)
        }
        #expect(bench.count { $0 == .command(.reject(shard)) } == (code == .copyDiffers ? 1 : 0))
        #expect(bench.notes.contains { $0.contains("the migration is aborted") } == (code == .copyDiffers))
    }

    @Test func aMemberThatComesWhileAnActivationIsAwaitedIsAsked() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.decision(.activated(hashes))) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .report(shard, .activated) }
        bench.driver.observe(Self.leader(4))
        bench.pass(50)
        #expect(bench.count { isStage($0, of: 4) } == 1)
    }

    @Test func aMemberThatGoesWhileAnActivationIsAwaitedIsNotWaitedFor() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bring(&bench)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 3) }
        #expect(bench.count(where: isCollect) == 0)
        var standing = Self.leader()
        standing.membership = Self.membership(2, index: 40)
        bench.driver.observe(standing)
        bench.pump()
        #expect(bench.count(where: isCollect) == 1)
    }

    @Test func anActivationThatNobodyElseAppliesIsGivenUpAndBegunAgain() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.decision(.activated(hashes))) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .report(shard, .activated) }
        try bench.answer(.staged(isActivated: true)) { isStage($0, of: 1) }
        var asked = 0
        for _ in 0..<1_000 where !bench.driver.running.isEmpty {
            while bench.count(where: isStage) > 0 {
                asked += 1
                try bench.answer(.failed(.init("down")), where: isStage)
            }
            bench.pass(bench.driver.wakeAt - bench.now)
        }
        #expect(
            bench.notes.last
                == "migration of shard 0 from group 1 is waiting: too few members have applied the activation of shard 0"
        )
        #expect(asked <= 2 * 21, "two members, every half second, for ten: \(asked)")
    }

    @Test func aLostAnswerEndsAMoveWithinItsPatience() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        for _ in 0..<100 where !bench.driver.running.isEmpty { bench.pass(bench.driver.wakeAt - bench.now) }
        #expect(bench.notes.last == "migration of shard 0 from group 1 is waiting: the request timed out")
        #expect(bench.now == 61_000)
    }
}
