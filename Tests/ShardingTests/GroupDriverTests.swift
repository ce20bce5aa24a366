import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What a replica does about the shard map, question by question.
@Suite struct GroupDriverTests {
    static let cluster: [UInt8] = [1, 2]
    static let own: GroupID = 2
    let shard = ShardEpoch(shard: 0, epoch: 2)
    let hashes = ShardHashes(user: ContentHash(count: 1, high: 2, low: 3))

    static func membership(_ count: UInt64, index: LogIndex = 0) -> Membership {
        Membership(
            members: (1...count).map {
                Member(
                    id: ReplicaID($0), address: "b\($0)", incarnation: Incarnation(high: 2, low: $0), standing: .voter)
            }, index: index)
    }

    static func leader(_ members: UInt64 = 3, term: Term = 5) -> GroupDriver.Replica {
        GroupDriver.Replica(
            id: ReplicaID(1), leads: true, term: term, leader: ReplicaID(1), membership: membership(members),
            identity: [2])
    }

    static func map(_ number: UInt64 = 7, moves: Int = 1, cluster: [UInt8] = cluster) -> ShardMap {
        let shards = (0..<8).map { shard in
            let move = shard < moves ? ShardMap.Move(from: 1, to: own, epoch: 2, phase: .moving) : nil
            return ShardMap.Row(gid: 1, epoch: 1, move: move)
        }
        return ShardMap(
            number: number, clusterID: cluster,
            groups: [
                1: .init(addresses: ["a1", "a2"], identity: [1]),
                own: .init(addresses: ["b1", "b2", "b3"], identity: [2]),
            ], shards: shards)
    }

    /// A driver and what it has asked for.
    struct Bench {
        var driver: GroupDriver
        var now: Milliseconds = 1_000
        var asks: [GroupDriver.Call] = []
        var notes: [String] = []
        var last: GroupDriver.Effects?

        init(_ standing: GroupDriver.Replica) {
            driver = GroupDriver(group: own, clusterID: cluster, standing, now: 1_000)
            pump()
        }

        mutating func pump() {
            let last = driver.effects(now: now)
            self.last = last
            asks += last.calls
            notes += last.notes.map(\.description)
        }

        mutating func pass(_ time: Milliseconds) {
            now += time
            pump()
        }

        /// Answers the first open question that fits.
        mutating func answer(_ answer: DriverResponse, where fits: (DriverRequest) -> Bool) throws {
            let at = try #require(asks.firstIndex { fits($0.request) }, "nothing like it is asked: \(asks)")
            driver.handle(answer, to: asks.remove(at: at).id, now: now)
            pump()
        }

        mutating func give(_ map: ShardMap) throws {
            try answer(.map(map)) { if case .map = $0 { true } else { false } }
        }

        func count(where fits: (DriverRequest) -> Bool) -> Int { asks.count { fits($0.request) } }
    }

    func isStage(_ question: DriverRequest) -> Bool { if case .stage = question { true } else { false } }
    func isStage(_ question: DriverRequest, of member: UInt64) -> Bool {
        if case .stage(_, let other) = question { other.id.rawValue == member } else { false }
    }
    func isActivate(_ question: DriverRequest) -> Bool {
        if case .command(.activate) = question { true } else { false }
    }
    func isLeader(_ question: DriverRequest) -> Bool { if case .leader = question { true } else { false } }
    func isFreeze(_ question: DriverRequest) -> Bool { if case .freeze = question { true } else { false } }
    func isKeep(_ question: DriverRequest) -> Bool {
        if case .keep(_, for: 1) = question { true } else { false }
    }
    func isCollect(_ question: DriverRequest) -> Bool { if case .collect = question { true } else { false } }

    /// With its members asked to stage the shard.
    func staging() throws -> Bench {
        var bench = Bench(Self.leader())
        try bench.give(Self.map())
        try bench.answer(.leader("a2"), where: isLeader)
        try bench.answer(.decision(nil)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .command(.expect(shard)) }
        try copy(&bench)
        try bench.answer(.frozen(FrozenShard(hashes: hashes, logTime: 9), by: "a2"), where: isFreeze)
        return bench
    }

    func isPrepare(_ question: DriverRequest) -> Bool { if case .prepare = question { true } else { false } }

    /// One round of copying, after which nothing is left.
    func copy(_ bench: inout Bench) throws {
        try bench.answer(.prepared(PreparedShard(through: 5, bytes: 0), by: "a2"), where: isPrepare)
        while bench.count(where: isStage) > 0 { try bench.answer(.staged(isActivated: false), where: isStage) }
        try bench.answer(.prepared(PreparedShard(through: 6, bytes: 0), by: "a2"), where: isPrepare)
    }

    // MARK: - The map

    @Test func aMapOfAnotherClusterIsNotFollowed() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(cluster: [9]))
        #expect(bench.driver.map == nil && bench.last?.map == nil)
        #expect(bench.notes.contains { $0.contains("the controllers belong to cluster 09") })
        bench.pass(9_999)
        #expect(bench.count { $0 == .map(newerThan: nil) } == 0, "not again at once")
        bench.pass(1)
        #expect(bench.count { $0 == .map(newerThan: nil) } == 1)
    }

    /// Controllers that were recovered by force count on from an older number.
    @Test func aMapOfAnyOtherNumberIsTakenOver() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(7, moves: 0))
        try bench.give(Self.map(6, moves: 1))
        #expect(bench.driver.map?.number == 6 && bench.driver.map?.moves.count == 1)
    }

    @Test func whoDoesNotLeadOnlyFollowsTheMap() throws {
        var standing = Self.leader()
        standing.leads = false
        var bench = Bench(standing)
        try bench.give(Self.map())
        #expect(bench.asks.map(\.request) == [.map(newerThan: 7)])
    }

    @Test func aGroupThatWasFoundedAnewBringsNothing() throws {
        var standing = Self.leader()
        standing.identity = [3]
        var bench = Bench(standing)
        try bench.give(Self.map())
        #expect(bench.last?.isKnown == false)
        #expect(bench.driver.running.isEmpty && bench.asks.map(\.request) == [.map(newerThan: 7)])
    }

    @Test func followerOfARebootstrappedGroupIsNotReady() throws {
        var standing = Self.leader()
        (standing.identity, standing.leads) = ([3], false)
        var bench = Bench(standing)
        try bench.give(Self.map())
        #expect(bench.last?.isKnown == false)
    }

    @Test(arguments: [0, 40] as [LogIndex]) func restoredMapWithoutIdentitiesRefusesAnEmptyGroup(index: LogIndex) throws
    {
        var (standing, map) = (Self.leader(), Self.map(moves: 0))
        standing.membership = Membership(members: standing.membership.members, index: index)
        map.groups[Self.own]?.identity = []
        map.groups[Self.own]?.membershipIndex = 40
        var bench = Bench(standing)
        try bench.give(map)
        #expect(bench.last?.isKnown == (index == 40))
    }

    @Test func aBlankShardIsAdoptedOnceItIsKnownToBeAbsent() throws {
        var bench = Bench(Self.leader())
        var map = Self.map(moves: 0)
        map[3] = ShardMap.Row(gid: Self.own, epoch: 1)
        map[4] = ShardMap.Row(gid: Self.own, epoch: 5, isBlank: false)
        try bench.give(map)
        try bench.answer(.records([:])) { $0 == .records }
        let adopt = DriverRequest.command(.adopt(ShardEpoch(shard: 3, epoch: 1), shardCount: 8))
        #expect(bench.asks.map(\.request) == [.map(newerThan: 7), adopt])
        try bench.answer(.done) { $0 == adopt }
        try bench.answer(.records([3: ShardRecord(state: .serving, epoch: 1)])) { $0 == .records }
        #expect(bench.asks.map(\.request) == [.map(newerThan: 7)])
    }

    @Test func anAdoptionThatIsRefusedIsNotTriedAgainAtOnce() throws {
        var bench = Bench(Self.leader())
        var map = Self.map(moves: 0)
        map[3] = ShardMap.Row(gid: Self.own, epoch: 1)
        try bench.give(map)
        try bench.answer(.records([:])) { $0 == .records }
        try bench.answer(.failed(.init("no"))) { if case .command = $0 { true } else { false } }
        #expect(bench.count { $0 == .records } == 0)
        bench.pass(500)
        #expect(bench.count { $0 == .records } == 1)
    }

    @Test func anOverruledShardIsFrozen() throws {
        var bench = Bench(Self.leader())
        var map = Self.map(moves: 0)
        map[3] = ShardMap.Row(gid: 1, epoch: 4)
        try bench.give(map)
        try bench.answer(.records([3: ShardRecord(state: .serving, epoch: 2)])) { $0 == .records }
        #expect(bench.count { $0 == .command(.freeze(ShardEpoch(shard: 3, epoch: 4), to: 1)) } == 1)
        #expect(bench.notes.contains { $0.contains("recovered by force; the shard is frozen here") })
    }

    @Test func aChangeOfMembersIsReportedOnce() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(moves: 0))
        var standing = Self.leader()
        standing.membership = Self.membership(2, index: 40)
        bench.driver.observe(standing)
        bench.pump()
        let report = DriverRequest.reportGroup(addresses: ["b1", "b2"], membershipIndex: 40, identity: [2])
        try bench.answer(.failed(.init("no leader"))) { $0 == report }
        bench.pass(999)
        #expect(bench.count { $0 == report } == 0)
        bench.pass(1)
        try bench.answer(.done) { $0 == report }
        bench.pass(10_000)
        #expect(bench.count { $0 == report } == 0)
    }

    @Test func lateReportOfAnEarlierLeaderIsCorrected() throws {
        var leader = Self.leader()
        leader.membership.index = 40
        var (bench, map) = (Bench(leader), Self.map(moves: 0))
        try bench.give(map)
        bench.pass(1_000)
        let report = DriverRequest.reportGroup(
            addresses: leader.membership.members.map(\.address), membershipIndex: 40, identity: [2])
        #expect(bench.count { $0 == report } == 0)
        map.number += 1
        map.groups[2]?.addresses.append("removed")
        try bench.give(map)
        #expect(bench.count { $0 == report } == 1)
    }

    /// The map may not know yet that another group has an address no more.
    @Test func addressesThatAreRefusedAreReportedAgain() throws {
        var bench = Bench(Self.leader())
        try bench.give(Self.map(moves: 0))
        var standing = Self.leader()
        standing.membership = Self.membership(2, index: 40)
        bench.driver.observe(standing)
        bench.pump()
        let report = DriverRequest.reportGroup(addresses: ["b1", "b2"], membershipIndex: 40, identity: [2])
        try bench.answer(.failed(.init("it shares an address", isForGood: true))) { $0 == report }
        bench.pass(9_999)
        #expect(bench.count { $0 == report } == 0)
        bench.pass(1)
        #expect(bench.count { $0 == report } == 1)
    }

    // MARK: - A move

    @Test func aMoveGoesThroughItsSteps() throws {
        var bench = try staging()
        #expect(bench.count(where: isStage) == 3)
        for member: UInt64 in [1, 2] {
            #expect(bench.count(where: isActivate) == 0)
            try bench.answer(.staged(isActivated: false)) { isStage($0, of: member) }
        }
        let lives = Self.membership(3).members.prefix(2).map(\.incarnation)
        let activation = Activation(hashes: hashes, logTime: 9, shardCount: 8, stagedBy: lives)
        try bench.answer(.done) { $0 == .command(.activate(shard, activation)) }
        #expect(bench.count { if case .handOver(shard, _) = $0 { true } else { false } } == 1, "clients wait there")
        try bench.answer(.done) { $0 == .report(shard, .activated) }
        try bench.answer(.staged(isActivated: true)) { isStage($0, of: 1) }
        #expect(bench.count(where: isCollect) == 0, "the source's copy is what a member falls back on")
        try bench.answer(.staged(isActivated: true)) { isStage($0, of: 2) }
        #expect(bench.count(where: isCollect) == 0, "the last one may come along")
        // Those that were asked before the activation don't count.
        while bench.count(where: { isStage($0, of: 3) }) > 0 {
            try bench.answer(.failed(.init("it is down"))) { isStage($0, of: 3) }
        }
        #expect(bench.count(where: isCollect) == 0, "its files are to be kept for who is away")
        try bench.answer(.failed(.init("no room")), where: isKeep)
        try bench.answer(.done, where: isCollect)
        try bench.answer(.done) { $0 == .report(shard, .collected) }
        #expect(bench.driver.running.isEmpty)
        #expect(
            bench.notes == [
                "migrating shard 0 from group 1",
                "shard 0 is copied; freezing it in group 1 with 0 bytes to follow",
                "shard 0 is activated: \(hashes.user); ms: copied 0, freezing 0, frozen 0, staged 0, activated 0, told 0, "
                    + "applied 0, collected 0",
            ])
    }

    @Test func whileNobodyServesTheShardAQuorumWithItsLeaderIsEnough() throws {
        var bench = try staging()
        bench.pass(300)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 3) }
        #expect(bench.count(where: isActivate) == 0)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 1) }
        #expect(bench.count(where: isActivate) == 1)
    }

    /// Less than an election takes, which it would cost if the leader couldn't apply the activation.
    @Test func aLeaderThatIsLastIsWaitedForAMoment() throws {
        var bench = try staging()
        bench.pass(300)
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 2) }
        try bench.answer(.staged(isActivated: false)) { isStage($0, of: 3) }
        #expect(bench.driver.wakeAt == bench.now + 500)
        bench.pass(499)
        #expect(bench.count(where: isActivate) == 0)
        bench.pass(1)
        #expect(bench.count(where: isActivate) == 1)
    }

    /// Who is fetching a whole copy can't have it in time for a shard that nobody serves.
    @Test func whatIsFrozenWaitsForNoEarlierOrder() throws {
        var bench = try staging()
        let busy = DriverResponse.failed(.init("being fetched", isBusy: true))
        try bench.answer(busy) { isStage($0, of: 1) }
        try bench.answer(busy) { isStage($0, of: 2) }
        #expect(bench.count(where: isStage) == 1)
        bench.pass(200)
        #expect(bench.count(where: isStage) == 3, "they are asked again")
        bench.pass(9_800)
        try bench.answer(busy) { isStage($0, of: 1) }
        try bench.answer(busy) { isStage($0, of: 2) }
        #expect(bench.count { $0 == .command(.reject(shard)) } == 1)
    }

    @Test func withoutAQuorumNothingIsActivatedAndTheSourceServesOn() throws {
        var bench = try staging()
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 1) }
        #expect(bench.driver.running == [shard])
        try bench.answer(.failed(.init("full"))) { isStage($0, of: 2) }
        #expect(bench.count(where: isActivate) == 0)
        try bench.answer(.done) { $0 == .command(.reject(shard)) }
        try bench.answer(.decision(.rejected)) { $0 == .decision(shard) }
        try bench.answer(.done) { $0 == .report(shard, .rejected) }
        #expect(bench.count(where: isCollect) == 1)
    }
}
