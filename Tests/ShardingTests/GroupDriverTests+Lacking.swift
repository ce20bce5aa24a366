import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What a replica lacks.
extension GroupDriverTests {
    func lacking() -> GroupDriver.Replica {
        var standing = Self.leader()
        standing.leads = false
        standing.leader = ReplicaID(3)
        standing.waitsFor = StagedShard.name(shard)
        return standing
    }

    @Test func whatAReplicaLacksComesFromTheSourceAsLongAsTheMapNamesIt() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        bench.driver.observe(lacking())
        bench.asks = []
        bench.pump()
        try bench.answer(.leader("a1"), where: isLeader)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        try bench.answer(.staged(isActivated: false)) {
            if case .fetch(let order) = $0 { order.addresses == ["a2", "a1"] } else { false }
        }
        bench.driver.observe(Self.leader(term: 6))
        bench.pass(10_000)
        #expect(!bench.asks.contains { if case .snapshot = $0.request { true } else { false } })
    }

    @Test(arguments: [false, true]) func aSourceThatFailsForAMomentCostsNoSnapshot(isForGood: Bool) throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        bench.driver.observe(lacking())
        bench.asks = []
        bench.pump()
        let began = bench.now
        while bench.count(where: { $0 == snapshot(3) }) == 0, bench.now < began + 60_000 {
            try bench.answer(.leader(nil), where: isLeader)
            try bench.answer(.failed(.init("no", isForGood: isForGood)), where: isFreeze)
            try bench.answer(.failed(.init("none")), where: isKept)
            bench.pass(500)
        }
        #expect(bench.now - began == (isForGood ? 1_000 : 11_000))
    }

    @Test func aSourceHasItsTimeHoweverLongItHasBeenGivingTheShard() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        bench.driver.observe(lacking())
        bench.asks = []
        bench.pump()
        try bench.answer(.leader("a1"), where: isLeader)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        bench.pass(50_000)
        try bench.answer(.failed(.init("it has gone"))) { if case .fetch = $0 { true } else { false } }
        for _ in 0..<10 {
            try bench.answer(.failed(.init("none")), where: isKept)
            bench.pass(500)
            try bench.answer(.leader(nil), where: isLeader)
            try bench.answer(.failed(.init("no")), where: isFreeze)
        }
        #expect(bench.count { $0 == snapshot(3) } == 0)
    }

    func isKept(_ question: DriverRequest) -> Bool {
        if case .fetch(let order) = question { order.goal == .kept && order.source.gid == Self.own } else { false }
    }

    func withoutKeptFiles(_ standing: GroupDriver.Replica) throws -> Bench {
        var bench = Bench(standing)
        try bench.answer(.failed(.init("none")), where: isKept)
        bench.pass(500)
        try bench.answer(.failed(.init("none")), where: isKept)
        return bench
    }

    @Test func keptFilesThatAreOfNoUseAreNotFetchedForEver() throws {
        var bench = Bench(lacking())
        for _ in 0..<2 {
            #expect(bench.count { $0 == snapshot(3) } == 0)
            try bench.answer(.staged(isActivated: false), where: isKept)
            bench.pass(500)
        }
        #expect(bench.count(where: isKept) == 0 && bench.count { $0 == snapshot(3) } == 1)
    }

    func snapshot(_ id: UInt64, at address: String? = nil) -> DriverRequest {
        .snapshot(from: ReplicaID(id), at: address ?? "b\(id)", term: 5)
    }

    /// All that it knows as members may have been replaced by changes that it can't apply.
    @Test func aSnapshotIsSoughtFromALeaderThatIsNoMemberYet() throws {
        var standing = lacking()
        standing.leader = ReplicaID(7)
        standing.leaderAddress = "b7"
        var bench = try withoutKeptFiles(standing)
        for place in [snapshot(7), snapshot(2), snapshot(3)] {
            #expect(bench.asks.last?.request == place)
            try bench.answer(.failed(.init("down"))) { $0 == place }
        }
        bench.pass(500)
        #expect(bench.count { $0 == snapshot(7) } == 1, "again, after a rest")
    }

    @Test func aLeaderThatHasMovedIsSoughtWhereItWasHeardAndThenWhereItWas() throws {
        var standing = lacking()
        standing.leaderAddress = "c3"
        var bench = try withoutKeptFiles(standing)
        for place in [snapshot(3, at: "c3"), snapshot(3), snapshot(2)] {
            #expect(bench.asks.last?.request == place)
            try bench.answer(.failed(.init("down"))) { $0 == place }
        }
    }

    @Test func afterTheSourceASnapshotIsSoughtFromTheLeaderFirst() throws {
        var bench = try withoutKeptFiles(lacking())
        try bench.answer(.failed(.init("busy"))) { $0 == snapshot(3) }
        try bench.answer(.failed(.init("busy"))) { $0 == snapshot(2) }
        #expect(bench.notes.suffix(2) == ["no snapshot from node 3: busy", "no snapshot from node 2: busy"])
        bench.pass(500)
        #expect(bench.count { $0 == snapshot(3) } == 1, "again, after a rest")
    }

    @Test func whatIsBeingFetchedForTheLeaderNeedsNoSnapshot() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        bench.driver.observe(lacking())
        bench.asks = []
        bench.pump()
        try bench.answer(.leader("a1"), where: isLeader)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        try bench.answer(.failed(.init("being fetched", isBusy: true))) {
            if case .fetch = $0 { true } else { false }
        }
        #expect(!bench.asks.contains { if case .snapshot = $0.request { true } else { false } })
        bench.pass(500)
        #expect(bench.count(where: isLeader) == 1)
    }

    @Test func logTimePassesWhileASessionIsDueAndOnlyInALeader() throws {
        var bench = Bench(Self.leader())
        bench.pass(10_000)
        try bench.answer(.sessionIsDue(true)) { $0 == .sessions(isBehind: false) }
        #expect(bench.count { $0 == .command(.passTime) } == 1)
        // This node's clock may be ahead of the log's time for good: it isn't asked again at once.
        try bench.answer(.done) { $0 == .command(.passTime) }
        bench.pass(200)
        try bench.answer(.sessionIsDue(false)) { $0 == .sessions(isBehind: true) }
        bench.pass(5_000)
        #expect(bench.count { if case .sessions = $0 { true } else { false } } == 0)
        var follower = Bench(lacking())
        follower.pass(10_000)
        #expect(follower.count { if case .sessions = $0 { true } else { false } } == 0)
    }
}
