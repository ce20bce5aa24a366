import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Moves that are to end.
extension GroupDriverTests {
    static func ending(
        _ phase: ShardMap.Move.Phase, number: UInt64 = 8, from: GroupID = 1, to: GroupID = own
    ) -> ShardMap {
        var map = map(number, moves: 0)
        map[0].gid = from == .none ? 1 : from
        map[0].move = .init(from: from, to: to, epoch: 2, phase: phase)
        return map
    }

    func isCommand(_ command: GroupCommand) -> (DriverRequest) -> Bool { { $0 == .command(command) } }

    @Test func aTargetRejectsAMoveThatIsToEndWhateverItWasAbout() throws {
        var bench = try staging()
        try bench.give(Self.ending(.aborting))
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done, where: isCommand(.reject(shard)))
        try bench.answer(.decision(.rejected)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .report(shard, .rejected) }
        try bench.answer(.done, where: isCollect)
        try bench.answer(.done) { $0 == .report(shard, .collected) }
        #expect(bench.driver.running.isEmpty)
    }

    @Test func aTargetThatHasActivatedByThenSaysSo() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.ending(.aborting))
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(.activated(hashes))) { $0 == .decision(shard) }
        #expect(bench.count { $0 == .report(shard, .activated) } == 1)
    }

    @Test func aTargetNeedsNothingOfASourceThatWasGivenUp() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.ending(.aborting, from: .none))
        try bench.answer(.leader(nil)) { $0 == .leader(of: .none, at: []) }
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done, where: isCommand(.reject(shard)))
        try bench.answer(.decision(.rejected)) { $0 == .decision(shard) }
        #expect(bench.count { $0 == .report(shard, .rejected) } == 1)
    }

    /// A copy that is here already is the newest one.
    @Test func aTargetThatKnowsWhatALostSourceHadFrozenGoesOn() throws {
        var bench = try staging()
        try bench.give(Self.ending(.aborting, from: .none))
        for member in 1...3 as ClosedRange<UInt64> {
            try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) }
        }
        #expect(bench.count(where: isActivate) == 1)
    }

    @Test func aSourceEndsAloneWhatItHasNotFrozen() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.ending(.aborting, from: Self.own, to: 1))
        var record = ShardRecord(state: .serving, epoch: 1)
        try bench.answer(.records([0: record])) { $0 == .records }
        #expect(bench.count { if case .report = $0 { true } else { false } } == 0, "the log has not said so yet")
        try bench.answer(.done, where: isCommand(.abandon(shard)))
        record.rejectedEpoch = 2
        try bench.answer(.records([0: record])) { $0 == .records }
        try bench.answer(.done) { $0 == .report(shard, .rejected) }
        try bench.give(Self.ending(.rejected, number: 9, from: Self.own, to: 1))
        try bench.answer(.records([0: record])) { $0 == .records }
        try bench.answer(.done) { $0 == .report(shard, .collected) }
    }

    @Test func whatNobodyTakesStaysWithItsSource() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 20_000
        try bench.give(Self.ending(.moving, from: Self.own, to: 1))
        var record = ShardRecord(state: .serving, epoch: 1)
        try bench.answer(.records([0: record])) { $0 == .records }
        try bench.answer(.leader("a1"), where: isLeader)
        bench.pass(5_000)
        for _ in 0..<4 {
            try bench.answer(.leader(nil), where: isLeader)
            #expect(bench.count(where: isCommand(.abandon(shard))) == 0, "its leader may be elected yet")
            bench.pass(5_000)
        }
        try bench.answer(.done, where: isCommand(.abandon(shard)))
        record.rejectedEpoch = 2
        try bench.answer(.records([0: record])) { $0 == .records }
        #expect(bench.count { $0 == .report(shard, .rejected) } == 1)
        #expect(bench.notes.contains { $0.contains("shard 0 stays here") })
    }

    /// One move would follow the other at once otherwise, as long as the group is silent.
    @Test func aGroupThatWasSilentBeforeGetsItsTimeForEachMove() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 20_000
        try bench.give(Self.ending(.moving, from: Self.own, to: 1))
        var record = ShardRecord(state: .serving, epoch: 1)
        try bench.answer(.records([0: record])) { $0 == .records }
        for _ in 0..<4 {
            #expect(bench.count(where: isCommand(.abandon(shard))) == 0)
            try bench.answer(.leader(nil), where: isLeader)
            bench.pass(5_000)
        }
        try bench.answer(.done, where: isCommand(.abandon(shard)))
        var next = Self.ending(.moving, number: 9, from: Self.own, to: 1)
        next[0].move?.epoch = 3
        record.rejectedEpoch = 2
        // What was asked before the map came isn't judged by it.
        bench.asks.removeAll { $0.request == .records }
        try bench.give(next)
        try bench.answer(.records([0: record])) { $0 == .records }
        let again = isCommand(.abandon(ShardEpoch(shard: 0, epoch: 3)))
        #expect(bench.count(where: again) == 0)
        bench.pass(15_000)
        #expect(bench.count(where: again) == 0)
        bench.pass(5_000)
        #expect(bench.count(where: again) == 1)
    }

    @Test func whatIsFrozenIsNotTakenFromATargetThatIsSilent() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 4_000
        try bench.give(Self.ending(.moving, from: Self.own, to: 1))
        try bench.answer(.records([0: ShardRecord(state: .frozen(to: 1, epoch: 2), epoch: 1)])) { $0 == .records }
        for _ in 0..<10 {
            try bench.answer(.leader(nil), where: isLeader)
            bench.pass(1_000)
        }
        #expect(bench.count { if case .command = $0 { true } else { false } } == 0)
    }

    @Test(arguments: [nil, 2_000] as [Milliseconds?])
    func aMoveThatComesNoFurtherIsRejectedByItsTarget(_ patience: Milliseconds?) throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = patience
        try bench.give(Self.map())
        for _ in 0..<4 {
            try bench.answer(.leader(nil), where: isLeader)
            try bench.answer(.decision(nil)) { $0 == .decision(shard) }
            try bench.answer(.done) { $0 == .command(.expect(shard)) }
            try bench.answer(.failed(.init("nobody answers")), where: isPrepare)
            bench.pass(500)
        }
        try bench.answer(.leader(nil), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        #expect(bench.count(where: isCommand(.reject(shard))) == (patience == nil ? 0 : 1))
    }

    /// The target may have lost the activation with its disks: then the frozen copy at the source is all there is.
    @Test func whatHasArrivedByTheMapIsNotGivenBackForWantOfPatience() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 2_000
        var map = Self.map()
        map[0] = .init(
            gid: Self.own, epoch: 2, move: .init(from: 1, to: Self.own, epoch: 2, phase: .collecting))
        try bench.give(map)
        for _ in 0..<8 {
            try bench.answer(.leader(nil), where: isLeader)
            try bench.answer(.decision(nil)) { $0 == .decision(shard) }
            try bench.answer(.done) { $0 == .command(.expect(shard)) }
            try bench.answer(.failed(.init("nobody answers")), where: isPrepare)
            bench.pass(500)
        }
        #expect(bench.count(where: isCommand(.reject(shard))) == 0)
    }

    @Test(arguments: [true, false]) func onlyWhatNobodyWaitsForIsTriedEverMoreRarely(isServed: Bool) throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        let refusal = DriverResponse.failed(.init("no", isForGood: true))
        var tries = 0
        for _ in 0..<240 {
            if bench.count(where: isLeader) > 0 {
                try bench.answer(.leader("a2"), where: isLeader)
                try bench.answer(isServed ? .decision(.activated(hashes)) : refusal) { $0 == .decision(shard) }
                if isServed { try bench.answer(refusal) { $0 == .report(shard, .activated) } }
                tries += 1
            }
            bench.pass(500)
        }
        #expect(isServed ? (20...30).contains(tries) : tries == 240)
    }

    @Test func aMoveThatFailsBehindItsCopyEachTimeEndsToo() throws {
        var bench = Bench(Self.leader())
        bench.driver.moveTimeout = 2_000
        try bench.give(Self.map())
        for _ in 0..<8 {
            try bench.answer(.leader("a2"), where: isLeader)
            try bench.answer(.decision(nil)) { $0 == .decision(shard) }
            guard bench.count(where: isCommand(.reject(shard))) == 0 else { return }
            try bench.answer(.done) { $0 == .command(.expect(shard)) }
            try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
            while bench.count(where: isStage) > 0 { try bench.answer(.staged(isActivated: false), where: isStage) }
            try bench.answer(.failed(.init("it takes too long")), where: isPrepare)
            bench.pass(500)
        }
        Issue.record("it would go on for ever")
    }

    @Test func aSourceThatHasFrozenTheShardWaitsForItsTarget() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.ending(.aborting, from: Self.own, to: 1))
        let frozen = ShardRecord(state: .frozen(to: 1, epoch: 2), epoch: 1)
        for _ in 0..<3 {
            try bench.answer(.records([0: frozen])) { $0 == .records }
            #expect(bench.asks.allSatisfy { if case .map = $0.request { true } else { false } })
            bench.pass(1_000)
        }
        // The target's word has reached the controller, and not this group. (What is asked for is asked anew.)
        bench.asks.removeAll { $0.request == .records }
        try bench.give(Self.ending(.rejected, number: 9, from: Self.own, to: 1))
        try bench.answer(.records([0: frozen])) { $0 == .records }
        #expect(bench.count(where: isCommand(.unfreeze(shard))) == 1)
    }

    @Test func whatTheMapGivesBackUnderALaterEpochThaws() throws {
        var map = Self.map(8, moves: 0)
        map[0] = .init(gid: Self.own, epoch: 3)
        var bench = Bench(Self.leader())
        try bench.give(map)
        try bench.answer(.records([0: ShardRecord(state: .frozen(to: 1, epoch: 2), epoch: 1)])) { $0 == .records }
        #expect(bench.count(where: isCommand(.thaw(ShardEpoch(shard: 0, epoch: 3)))) == 1)
    }

    @Test func aShardThatHasGoneAndIsGivenBackIsToldAndNotServed() throws {
        var map = Self.map(8, moves: 0)
        map[0] = .init(gid: Self.own, epoch: 3)
        var bench = Bench(Self.leader())
        try bench.give(map)
        try bench.answer(.records([0: ShardRecord(state: .gone, epoch: 2)])) { $0 == .records }
        bench.pass(100)
        #expect(bench.notes.count { $0.contains("the shard is unavailable") } == 1)
        #expect(bench.count { if case .command = $0 { true } else { false } } == 0)
    }

    @Test func aShardThatHasGoneBeginsEmptyOnceItsLossIsAccepted() throws {
        var map = Self.map(8, moves: 0)
        map[0] = .init(gid: Self.own, epoch: 3, isBlank: true)
        var bench = Bench(Self.leader())
        try bench.give(map)
        try bench.answer(.records([0: ShardRecord(state: .gone, epoch: 2)])) { $0 == .records }
        #expect(bench.notes.count { $0.contains("starts empty") } == 1)
        #expect(bench.count(where: isCommand(.adopt(ShardEpoch(shard: 0, epoch: 3), shardCount: 8))) == 1)
    }

    /// What is staged goes once the log has decided: an entry that maps it may be there by then.
    @Test(arguments: [true, false]) func aShardThatWasLostIsNotMadeOfAnOverruledCopy(isOverruled: Bool) throws {
        var bench = Bench(Self.leader())
        var map = Self.map(moves: 0)
        map[0] = .init(gid: Self.own, epoch: 6, isBlank: true)
        try bench.give(map)
        var record = ShardRecord(state: .frozen(to: 1, epoch: 3), epoch: 2)
        if !isOverruled { record.tracking = ShardTracking(epoch: 3, target: 1) }
        try bench.answer(.records([0: record])) { $0 == .records }
        let anew = ShardEpoch(shard: 0, epoch: 6)
        let commands = bench.asks.compactMap { if case .command(let command) = $0.request { command } else { nil } }
        #expect(commands == [isOverruled ? .adopt(anew, shardCount: 8) : .thaw(anew)])
    }

    @Test func whatIsStagedForAMoveThatTheMapHasNoMoreIsRejectedByTheLog() throws {
        var bench = Bench(Self.leader())
        var map = Self.map(8, moves: 0)
        map[0].epoch = 3
        try bench.give(map)
        try bench.answer(.records([:])) { $0 == .records }
        bench.pass(5_000)
        try bench.answer(.undecided([shard, ShardEpoch(shard: 1, epoch: 2)])) { $0 == .sweep }
        #expect(bench.count(where: isCommand(.reject(shard))) == 1)
        // Of the other one the map may not have heard yet.
        #expect(bench.count { if case .command = $0 { true } else { false } } == 1)
    }
}
