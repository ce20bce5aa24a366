import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

extension ModelCluster {
    /// Gives every shard 100 MiB, and waits until the hosts are balanced.
    fileprivate init(filling zones: [String]) {
        self.init(zones: zones)
        for shard in map.shardIDs { shardBytes[shard] = 100 << 20 }
        for host in registry.hosts { diskBytes[host.id] = 100_000 << 20 }
        run(70)
        (copiedBytes, migrations) = (0, 0)
    }

    fileprivate init(filling hosts: Int) { self.init(filling: Array(repeating: "", count: hosts)) }
}

/// One fault or command causes only the work that it needs, and stops nothing else.
@Suite struct ContainmentTests {
    // MARK: - Alarms

    @Test func alarmPausesOnlyItsGroup() throws {
        var cluster = ModelCluster(hosts: 5)
        let disputed = try #require(cluster.registry.replicas(on: "h1").last).gid
        let before = cluster.registry[group: disputed]
        cluster.disputing = [try #require(before?.replicas.first { $0.host != "h1" }).name]
        cluster.down = ["h1"]
        cluster.run(130)
        #expect(cluster.registry[group: disputed] == before)
        #expect(cluster.registry.replicas(on: "h1").filter(\.state.runs).map(\.gid) == [disputed])
        #expect(cluster.activities.map(\.subject) == ["group \(disputed)"] && cluster.waits.contains("paused"))
    }

    @Test func controllersAlarmPausesAllGroups() {
        var cluster = ModelCluster(hosts: 5)
        let before = cluster.registry
        cluster.adjust = { status, _ in
            if status.gid == .controller, status.role == .leader { status.alarms = [.init(.controllerMismatch, "")] }
        }
        cluster.down = ["h1"]
        cluster.run(130)
        #expect(cluster.registry == before && cluster.activities.map(\.subject) == ["cluster"])
    }

    @Test func disputedGroupsHoldNoPlaceInTheRebuildQueue() {
        var cluster = ModelCluster(hosts: 5)
        (cluster.down, cluster.catchesUp) = (["h4"], false)
        cluster.run(120)
        let rebuilding = cluster.replicas.filter { $0.state == .joining }.map(\.gid)
        cluster.disputing = Set(cluster.replicas.filter { rebuilding.contains($0.gid) }.map(\.name))
        cluster.run(10)
        #expect(rebuilding.count == 2 && cluster.replicas.count { $0.state == .joining } == 3)
    }

    @Test(arguments: [true, false]) func disputedGroupNeitherGivesNorTakesShards(grows: Bool) throws {
        var cluster = ModelCluster(filling: 5)
        cluster.disputing = Set(cluster.replicas.filter { $0.gid > 100 }.map(\.name))
        let before = cluster.map.shards
        if grows {
            cluster.diskBytes["h5"] = 100_000 << 20
            cluster.add()
        } else {
            for host in ["h3", "h4"] { try cluster.registry.apply(.drain(host: host)) }
        }
        cluster.run(60)
        #expect(zip(before, cluster.map.shards).allSatisfy { $0 == $1 || ($0.gid == 100 && $1.gid > 104) })
    }

    // MARK: - Growth from one replica

    @Test func soleVoterGetsTwoLearnersAtOnce() throws {
        var cluster = ModelCluster(zones: ["a"], replicas: 1)
        cluster.registry.isPaused = true
        for zone in ["b", "b", "c"] { cluster.add(zone: zone) }
        try cluster.registry.apply(.configure(replicas: 3, replaceAfterSeconds: nil, mayLower: false))
        cluster.registry.isPaused = false
        for _ in 0..<10 {
            cluster.run(1)
            try #require(cluster.members.values.allSatisfy { $0.count != 2 })
        }
        #expect(cluster.controllerHosts == ["h0", "h1", "h3"] && cluster.members[100]?.count == 3)
    }

    @Test func secondLearnerJoinsWhileTheFirstStillCopies() {
        var cluster = ModelCluster(hosts: 1, replicas: 1)
        (cluster.registry.settings.replicas, cluster.catchesUp) = (3, false)
        for count in 2...3 {
            cluster.add()
            cluster.run(5)
            #expect(cluster.members.values.map(\.count) == [count, count])
        }
    }

    @Test func learnerThatNeverStartsDelaysTheOtherOnlyUntilItIsAbandoned() {
        var cluster = ModelCluster(hosts: 1, replicas: 1)
        cluster.registry.settings.replicas = 3
        for _ in 0..<2 { cluster.add() }
        cluster.run(1)
        cluster.down = ["h1"]
        cluster.run(30)
        #expect(cluster.controllerHosts == ["h0"])
        cluster.run(60)
        #expect(cluster.controllerHosts == ["h0", "h2"])
    }

    // MARK: - A dead host

    @Test(arguments: [4, 5, 7]) func deadHostCausesOnlyRebuilds(hosts: Int) {
        let balanced = ModelCluster(filling: hosts)
        for dead in ["h0", "h3"] {
            var cluster = balanced
            let (groups, lost) = (Set(cluster.map.groups.keys), cluster.storedBytes(dead))
            cluster.down = [dead]
            cluster.run(140)
            #expect(cluster.load(dead) == 0 && cluster.copiedBytes == lost && cluster.activities.isEmpty)
            #expect(cluster.migrations == 0)
            cluster.down = []
            cluster.run(70)
            #expect(Set(cluster.map.groups.keys) == groups && cluster.load(dead) == 3 && cluster.activities.isEmpty)
            #expect(cluster.migrations == 0)
        }
    }

    @Test(arguments: [true, false]) func operatorEndsTheWaitForADeadHost(removes: Bool) throws {
        var cluster = ModelCluster(filling: 4)
        cluster.down = ["h1"]
        cluster.run(130)
        if removes {
            try cluster.registry.apply(.remove(host: "h1"))
        } else {
            cluster.diskBytes["h4"] = 100_000 << 20
            cluster.add()
        }
        cluster.run(60)
        #expect(cluster.map.groups.count == (removes ? 1 : 4) && cluster.load("h4") == (removes ? 0 : 3))
    }

    // MARK: - Draining

    @Test(arguments: [4, 6, 15], [1, 3]) func drainToThreeHostsMovesDataOnce(hosts: Int, zones: Int) throws {
        var cluster = ModelCluster(filling: (0..<hosts).map { "z\($0 % zones)" })
        // Each remaining host needs every byte, and the remaining group has some already.
        let present = cluster.map.groups.keys.map { gid in
            cluster.dataBytes(gid)
                * UInt64(cluster.replicas.count { $0.gid == gid && ["h0", "h1", "h2"].contains($0.host) })
        }
        for number in 3..<hosts { try cluster.registry.apply(.drain(host: "h\(number)")) }
        cluster.run(80)
        #expect(cluster.replicas.count == 6 && cluster.activities.isEmpty)
        #expect(cluster.copiedBytes == 3 * (6_400 << 20) - (present.max() ?? 0))
    }

    @Test func longPauseBeforeADrainCostsNoCopy() throws {
        var clusters = Array(repeating: ModelCluster(filling: 4), count: 2)
        for (index, pause) in [0, 100].enumerated() {
            try clusters[index].registry.apply(.drain(host: "h3"))
            clusters[index].registry.isPaused = true
            clusters[index].run(pause)
            clusters[index].registry.isPaused = false
            clusters[index].run(40)
        }
        #expect(clusters[1].load("h3") == 0 && clusters[0].copiedBytes == clusters[1].copiedBytes)
    }

    @Test func drainMovesReplicasIfShardsCannotMigrate() throws {
        var cluster = ModelCluster(filling: 4)
        let before = cluster.map.shards.map(\.gid)
        try cluster.registry.apply(.drain(host: "h3"))
        for _ in 0..<40 {
            cluster.finishesMigrations = !cluster.map.moves.isEmpty
            for (shard, _) in cluster.map.moves { try cluster.execute(.abort(shard: shard, isForced: false)) }
            cluster.run(1)
        }
        #expect(cluster.load("h3") == 0 && cluster.map.shards.map(\.gid) == before)
    }

    @Test func drainDoesNotWaitForeverForAnotherGroup() throws {
        var cluster = ModelCluster(filling: 6)
        let other = try #require(cluster.registry.groups.last { !$0.replicas.contains { $0.host == "h5" } }).gid
        cluster.adjust = { status, _ in if status.gid == other, status.role != .leader { status.role = .unknown } }
        try cluster.registry.apply(.drain(host: "h5"))
        cluster.run(100)
        #expect(cluster.load("h5") == 0)
    }
}
