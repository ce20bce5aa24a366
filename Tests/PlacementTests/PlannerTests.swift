import FlotillaPlacement
import Keyspace
import Testing

@Suite struct PlannerTests {
    @Test func newHostsGetTheirShare() {
        var cluster = ModelCluster(hosts: 3)
        #expect(cluster.map.groups.count == 1)
        for count in 4...7 {
            cluster.add()
            cluster.run(60)
            #expect(cluster.map.groups.count == count && cluster.activities.isEmpty)
            #expect(cluster.registry.hosts.allSatisfy { cluster.load($0.id) == 3 })
        }
    }

    @Test func newLeaderReportsNoCompletionBeforeAllHostsHaveReported() {
        var cluster = ModelCluster(hosts: 3)
        cluster.add()
        cluster.planner = ReplicaPlanner(now: cluster.now)
        cluster.hidden = ["h3"]
        cluster.run(4)
        #expect(!cluster.activities.isEmpty && cluster.waits.isEmpty)
        // A host that is down does not delay the completion.
        cluster.run(1)
        #expect(cluster.activities.isEmpty)
    }

    @Test func deadHostIsReplacedOnlyAfterTheWholeDelay() {
        var cluster = ModelCluster(hosts: 4)
        let before = cluster.registry
        for _ in 0..<2 {
            cluster.down = []
            cluster.run(1)
            cluster.down = ["h1"]
            cluster.run(99)
        }
        cluster.planner = ReplicaPlanner(now: cluster.now)
        cluster.run(99)
        #expect(cluster.registry == before && cluster.waits.contains("replaced in 2 s"))
        cluster.run(40)
        #expect(cluster.registry.replicas(on: "h1").allSatisfy { $0.state == .retired })
        #expect(cluster.members.values.allSatisfy { $0.count == 3 })
    }

    @Test func hostThatItsLeadersReachIsNotDead() {
        var cluster = ModelCluster(hosts: 4)
        let before = cluster.registry
        cluster.hidden = ["h1"]
        cluster.run(300)
        #expect(cluster.registry == before)
    }

    @Test func groupDoesNotShrinkWithoutASpareHost() throws {
        var cluster = ModelCluster(hosts: 3)
        cluster.down = ["h2"]
        try cluster.registry.apply(.remove(host: "h2"))
        cluster.run(300)
        #expect(cluster.members.values.allSatisfy { $0.count == 3 } && cluster.waits.contains("add a host"))
        cluster.add()
        cluster.freeBytes = ["h3": 0]
        cluster.run(20)
        #expect(cluster.load("h3") == 0 && cluster.waits.contains("free disk space"))
        cluster.freeBytes = ["h3": 200 << 20]
        cluster.run(20)
        #expect(cluster.load("h3") == 1 && cluster.registry.replicas(on: "h2").isEmpty)
    }

    @Test func lostZonePausesHealingUntilItsHostsAreRemoved() throws {
        var cluster = ModelCluster(zones: ["a", "b", "c", "a", "b", "c"])
        let before = cluster.registry
        cluster.down = ["h0", "h3"]
        cluster.run(300)
        #expect(cluster.registry == before && cluster.waits.contains("2 of 6 hosts are down"))
        for host in cluster.down { try cluster.registry.apply(.remove(host: host)) }
        cluster.run(90)
        #expect(cluster.load("h0") + cluster.load("h3") == 0 && cluster.activities.isEmpty)
    }

    @Test func drainKeepsZoneTolerance() throws {
        var cluster = ModelCluster(zones: ["a", "b", "c", "a"])
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.run(60)
        #expect(cluster.load("h2") == cluster.map.groups.count && cluster.waits.contains("zone"))
        cluster.add(zone: "c")
        cluster.run(60)
        #expect(cluster.registry.replicas(on: "h2").isEmpty)
    }

    @Test func healthyGroupDoesNotMoveToANearlyFullDisk() throws {
        var cluster = ModelCluster(hosts: 3)
        cluster.add()
        cluster.freeBytes = ["h3": 200 << 20]
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.run(30)
        #expect(cluster.load("h3") == 0 && cluster.waits.contains("free disk space"))
    }

    @Test func newReplicaCountsUntilItsHostReportsAgain() throws {
        var cluster = ModelCluster(zones: ["a", "b", "c", "a"])
        cluster.add(zone: "c")
        (cluster.groupBytes, cluster.freeBytes, cluster.catchesUp) = (4 << 30, ["h4": 6 << 30], false)
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.run(20)
        #expect(cluster.load("h4") == 1)
        (cluster.catchesUp, cluster.late) = (true, ["h4"])
        cluster.run(4)
        #expect(cluster.registry.replicas(on: "h4").filter { $0.gid != .controller }.map(\.state) == [.member])
    }

    @Test func rebuildsAreLimitedAndRemoveNothingEarly() throws {
        var cluster = ModelCluster(hosts: 6)
        cluster.catchesUp = false
        for host in ["h3", "h4"] { try cluster.registry.apply(.drain(host: host)) }
        cluster.run(200)
        #expect(cluster.replicas.filter { $0.state != .member }.map(\.state) == [.joining, .joining])
    }

    @Test(arguments: [true, false]) func pauseAndAlarmStopHealing(byOperator: Bool) {
        var cluster = ModelCluster(hosts: 4)
        (cluster.registry.isPaused, cluster.alarms) = (byOperator, byOperator ? [] : [.init(.shardMismatch, "")])
        let before = cluster.registry
        cluster.down = ["h1"]
        cluster.run(200)
        #expect(cluster.registry == before && cluster.waits.contains("paused"))
    }

    @Test func alarmOfARemovedReplicaDoesNotPauseHealing() {
        var cluster = ModelCluster(hosts: 3)
        cluster.members[100]?.removeAll { $0.id == 2 }
        cluster.disputing = ["group-100-2"]
        cluster.run(30)
        #expect(cluster.registry[group: 100]?.replicas.map(\.id) == [0, 1, 3])
    }

    @Test(arguments: [true, false]) func alarmOfAStalledMemberPausesOnlyWithoutAHealthyMajority(hasMajority: Bool) {
        var cluster = ModelCluster(hosts: 4)
        (cluster.full, cluster.disputing, cluster.unverified) = (["h2"], ["controller-2"], hasMajority ? [] : ["h1"])
        cluster.run(30)
        #expect(cluster.controllerHosts == ["h0", "h1", hasMajority ? "h3" : "h2"])
        #expect(cluster.waits.contains("paused") == !hasMajority)
    }

    @Test func rebuildThatDoesNotFitMovesToAnotherHost() throws {
        var cluster = ModelCluster(hosts: 5)
        (cluster.failed, cluster.catchesUp) = (["controller-1"], false)
        cluster.run(20)
        let small = try #require(cluster.replicas.first { $0.state == .joining }?.host)
        cluster.full = [small]
        cluster.run(20)
        #expect(try #require(cluster.replicas.first { $0.state == .joining }).host != small)
    }

    @Test func memberWithoutSpaceToCatchUpMovesOnceAHostIsFree() {
        var cluster = ModelCluster(hosts: 3)
        cluster.full = ["h2"]
        cluster.run(10)
        #expect(cluster.waits.contains("too little disk space"))
        cluster.add()
        cluster.run(30)
        #expect(cluster.registry[group: .controller]?.staying.map(\.host) == ["h0", "h1", "h3"])
    }

    @Test func drainFinishesAlthoughAnotherMembersDiskFills() {
        var cluster = ModelCluster(hosts: 3)
        (cluster.registry.hosts[1].state, cluster.catchesUp) = (.draining, false)
        cluster.add()
        cluster.run(20)
        (cluster.full, cluster.catchesUp) = (["h2"], true)
        cluster.add()
        cluster.run(60)
        #expect(cluster.registry[group: .controller]?.staying.map(\.host) == ["h0", "h3", "h4"])
    }

    @Test func stalledMemberLeavesAtOnceIfAHealthyMajorityRemains() {
        var cluster = ModelCluster(hosts: 4)
        (cluster.full, cluster.unverified) = (["h2"], ["h1"])
        cluster.run(30)
        #expect(cluster.controllerHosts == ["h0", "h1", "h3"])
    }

    @Test(arguments: [true, false]) func stalledMemberWithTheSecondVerifiedCopyWaitsForTheOperator(freesSpace: Bool) {
        var cluster = ModelCluster(hosts: 4)
        (cluster.full, cluster.unverified) = (["h2"], ["h1", "h3"])
        cluster.run(300)
        #expect(cluster.controllerHosts == ["h0", "h1", "h2", "h3"])
        #expect(cluster.waits.contains("free disk space on h2:5000"))
        if freesSpace { cluster.full = [] } else { cluster.down = ["h2"] }
        cluster.run(120)
        #expect(cluster.controllerHosts == ["h0", "h1", "h3"])
    }

    @Test func twoStalledMembersOfFiveAreReplacedBeforeADirectoryIsDeleted() {
        var cluster = ModelCluster(hosts: 6, replicas: 5)
        cluster.full = ["h1", "h2"]
        cluster.run(100)
        #expect(cluster.controllerHosts.count == 5)
        #expect(cluster.registry[group: .controller]?.replicas.count { $0.state == .retired } == 1)
        cluster.add()
        cluster.run(60)
        #expect(cluster.registry[group: .controller]?.replicas.map(\.host) == ["h0", "h3", "h4", "h5", "h6"])
    }

    @Test func hostWhoseNewVoterStalledIsRetriedAfterAPause() {
        var cluster = ModelCluster(hosts: 3)
        (cluster.registry.hosts[1].state, cluster.catchesUp) = (.draining, false)
        cluster.add()
        cluster.run(20)
        (cluster.full, cluster.catchesUp) = (["h3"], true)
        cluster.run(6)
        #expect(cluster.waits.contains("a new replica failed on h3:5000, and is retried in"))
    }

    @Test func concurrentRebuildsDoNotCountTheSameFreeSpace() throws {
        var cluster = ModelCluster(hosts: 4)
        (cluster.groupBytes, cluster.catchesUp, cluster.down) = (10 << 30, false, ["h3"])
        cluster.freeBytes = ["h0": 0, "h1": 0, "h2": 0, "h4": 15 << 30]
        cluster.add()
        cluster.run(120)
        #expect(cluster.replicas.count { $0.state == .joining && $0.gid != .controller } == 1)
    }

    @Test func damagedDirectoryIsKeptUntilItsReplacementHasCaughtUp() {
        var cluster = ModelCluster(hosts: 3)
        (cluster.failed, cluster.catchesUp) = (["controller-1"], false)
        cluster.run(20)
        #expect(cluster.registry[group: .controller]?.replicas.map(\.state) == [.member, .member, .member, .joining])
        cluster.catchesUp = true
        cluster.run(20)
        #expect(cluster.registry[group: .controller]?.replicas.map(\.id) == [0, 2, 3])
    }

    @Test func groupWithoutAQuorumIsLeftAlone() {
        var cluster = ModelCluster(hosts: 5)
        let before = cluster.registry
        cluster.failed = Set(cluster.replicas.filter { $0.gid == 100 }.prefix(2).map(\.name))
        cluster.run(300)
        #expect(cluster.registry == before && cluster.waits.contains("no leader"))
    }

    @Test func electionOnRunningHostsIsReportedAsProgressAtFirst() {
        var cluster = ModelCluster(hosts: 1, replicas: 1)
        cluster.adjust = { status, _ in if status.gid == 100 { status.role = .candidate } }
        cluster.run(1)
        #expect(cluster.waits.isEmpty && cluster.activities.contains { $0.text == "electing a leader" })
        cluster.run(60)
        #expect(cluster.waits.contains("no leader"))
    }

    @Test func groupWithAShardSurvivesADamagedMap() {
        var cluster = ModelCluster(hosts: 3)
        let before = cluster.registry[group: 100]
        cluster.map.groups[100] = nil
        cluster.adjust = { status, _ in
            if status.gid == 100 { status.shards = [.init(shard: 7, state: .serving, epoch: 1, reads: 0, writes: 0)] }
        }
        cluster.run(30)
        #expect(before != nil && cluster.registry[group: 100] == before && cluster.waits.contains("shard 7"))
        #expect(ReplicaPlanner.addressesNeedingShards(in: cluster.registry, map: cluster.map) == before?.addresses)
    }

    @Test func groupThatWasGivenUpIsReplaced() {
        var cluster = ModelCluster(hosts: 3)
        cluster.failed = Set(cluster.replicas.filter { $0.gid == 100 }.map(\.name))
        cluster.map.groups[100]?.hasReported = false
        cluster.run(120)
        #expect(Array(cluster.map.groups.keys) == [101] && cluster.activities.isEmpty)
    }

    @Test func wipedHostIsRebuiltWithoutDelay() {
        var cluster = ModelCluster(hosts: 3)
        cluster.down = ["h0"]
        cluster.add(address: "h0:5000")
        cluster.run(20)
        #expect(cluster.registry.hosts.map(\.id) == ["h1", "h2", "h3"] && cluster.replicas.count == 6)
    }

    @Test func oneReplicaOfAGroupAndOfAHostConvertsAtATime() {
        var cluster = ModelCluster(hosts: 3)
        cluster.converting = Set(cluster.replicas.map(\.name))
        cluster.freeBytes = ["h0": 0, "h1": 0, "h2": 0]
        cluster.run(3)
        #expect(cluster.registry.groups.allSatisfy { $0.restarting == nil } && cluster.waits.contains("disk space"))
        cluster.freeBytes = [:]
        for _ in 0..<6 {
            cluster.run(3)
            let stopped = cluster.registry.groups.compactMap { $0[replica: $0.restarting] }
            #expect(Set(stopped.map(\.host)).count == stopped.count)
            cluster.converting.subtract(stopped.map(\.name))
        }
        #expect(cluster.converting.isEmpty)
    }

    @Test func handRunGroupsAndMembersAreLeftAlone() {
        var cluster = ModelCluster(hosts: 3)
        cluster.map.groups[101] = .init(addresses: ["old:1"])
        cluster.members[100]?.append(.init(id: 3, address: "old:2", isVoter: true))
        cluster.add()
        cluster.run(200)
        #expect(cluster.map.groups.count == 5 && cluster.registry[group: 101] == nil)
        #expect(cluster.members[100]?.contains { $0.address == "old:2" } == true)
    }

    @Test func shrinkingClusterDropsGroups() throws {
        var cluster = ModelCluster(hosts: 9)
        for number in 3..<9 { try cluster.registry.apply(.drain(host: "h\(number)")) }
        cluster.run(150)
        #expect(cluster.map.groups.count == 1 && cluster.replicas.count == 6 && cluster.activities.isEmpty)
    }
}
