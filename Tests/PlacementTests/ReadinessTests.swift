import FlotillaPlacement
import Keyspace
import Testing

private func election(_ status: inout NodeStatus) { (status.role, status.leaderID) = (.candidate, nil) }

@Suite struct ReadinessTests {
    var cluster = ModelCluster(hosts: 3)

    mutating func problems(of host: HostID, changing change: (inout NodeStatus) -> Void = { _ in }) throws -> [String] {
        let readiness = try #require(HostReadiness(of: host, in: cluster.registry))
        return readiness.groups.flatMap { group in
            var statuses = cluster.survey(group)
            for index in statuses.indices { change(&statuses[index]) }
            return readiness.problems(of: group, statuses: statuses)
        }
    }

    @Test mutating func wipedHostIsUnreadyUntilItsLostVotersAreReplaced() throws {
        (cluster.down, cluster.catchesUp) = (["h2"], false)
        cluster.add(address: "h2:5000")
        #expect(try problems(of: "h3").count == 2)
        cluster.run(30)
        #expect(try problems(of: "h3").count { $0.contains("lost") } == 2)
        #expect(try problems(of: "h0") == [])
        cluster.catchesUp = true
        cluster.run(30)
        #expect(try problems(of: "h3") == [])
    }

    @Test mutating func additionalLearnersAndNewGroupsDoNotCount() throws {
        cluster.catchesUp = false
        cluster.add()
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.add()
        cluster.run(30)
        #expect(cluster.replicas.contains { $0.gid == 100 && $0.state == .joining })
        for host in cluster.registry.hosts {
            #expect(try problems(of: host.id) + problems(of: host.id, changing: election) == [])
        }
    }

    @Test mutating func replacementOfADeadVoterCounts() throws {
        (cluster.down, cluster.catchesUp) = (["h2"], false)
        cluster.add()
        cluster.run(120)
        #expect(try problems(of: "h3").count == 2)
        #expect(try problems(of: "h3", changing: election).count == 2)
    }

    @Test mutating func aReplicaThatReturnsBesideItsReplacementCounts() throws {
        (cluster.failed, cluster.catchesUp) = (Set(cluster.registry.replicas(on: "h2").map(\.name)), false)
        cluster.run(30)
        cluster.failed = []
        cluster.run(2)
        #expect(try problems(of: "h2").count { $0.contains("same host") } == 2)
        cluster.catchesUp = true
        cluster.run(30)
        #expect(try problems(of: "h2") == [])
    }

    @Test mutating func aLeavingVoterCountsDuringAnElection() throws {
        let old = try #require(cluster.registry.replicas(on: "h2").first { $0.gid == 100 })
        (cluster.failed, cluster.catchesUp) = ([old.name], false)
        cluster.run(30)
        (cluster.failed, cluster.catchesUp) = ([], true)
        for _ in 0..<30 where !cluster.replicas.contains(where: { $0.state == .leaving }) { cluster.run(1) }
        try #require(cluster.members[100]?.count(where: \.isVoter) == 4)
        #expect(try problems(of: "h2", changing: election).count { $0.contains("same host") } == 1)
        #expect(try problems(of: "h0", changing: election) == [])
        // The leaving replica has not applied its removal.
        let removed = try problems(of: "h2") { status in
            election(&status)
            guard status.gid == 100, status.id != old.id else { return }
            status.members.removeAll { $0.id == old.id }
            status.lastApplied += 1
        }
        #expect(removed == [])
        cluster.failed = Set(cluster.replicas.filter { $0.state == .leaving }.map(\.name))
        #expect(try problems(of: "h2", changing: election).contains { $0.contains("does not respond") })
    }

    @Test mutating func ownFaultsCount() throws {
        let faults: [(inout NodeStatus) -> Void] = [
            { $0.alarms = [.init(.damagedShard, "")] }, { $0.alarms = [.init(.unverifiedSnapshot, "")] },
            { $0.lastApplied = 0 }, { $0.leaderID = nil }, { $0.role = .learner },
            // An election does not excuse a replica that is behind.
            { ($0.role, $0.leaderID, $0.lastApplied) = (.candidate, nil, 0) },
        ]
        for fault in faults { #expect(try problems(of: "h2", changing: fault).count == 2) }
        #expect(try problems(of: "h0") { if $0.role == .leader { $0.commitIndex = 9 } }.count == 2)
        cluster.failed = Set(cluster.registry.replicas(on: "h2").map(\.name))
        #expect(try problems(of: "h2").count == 2)
    }

    @Test mutating func sharedFaultsDoNotCount() throws {
        #expect(try problems(of: "h2") { $0.alarms = [.init(.shardMismatch, "")] } == [])
        cluster.failed = Set(cluster.replicas.filter { $0.host != "h2" || $0.gid == .controller }.map(\.name))
        #expect(try problems(of: "h2") { ($0.role, $0.leaderID) = (.candidate, nil) } == [])
    }

    @Test func hostIsCutOffOnlyIfOthersMayReachMore() {
        let cases: [(reached: Set<GroupID>, peers: [Set<GroupID>?], isCutOff: Bool)] = [
            ([], [nil, nil], true), ([], [nil, nil, []], true), ([100], [[100, 101], nil], true),
            ([], [[], nil], false), ([100], [[101], []], false), ([100], [[100], nil, nil, nil], false),
        ]
        for (reached, peers, isCutOff) in cases {
            var isolation = HostIsolation()
            let steps = [0, 4_999, 5_000, 6_000].map { isolation.record(reached: reached, peers: peers, now: $0) }
            #expect(steps == (isCutOff ? [nil, nil, .all, .waiting] : [nil, nil, nil, nil]))
            #expect((isolation.problem != nil) == isCutOff)
        }
    }

    @Test(arguments: [100, 101] as [GroupID]) func evenSplitKeepsTheSideWithTheDatabaseReady(own: GroupID) {
        var isolation = HostIsolation()
        _ = isolation.record(reached: [own], main: 100, peers: [[own], nil, nil], now: 0)
        #expect((isolation.problem == nil) == (own == 100))
    }

    @Test func electionDoesNotLookLikeAPartition() {
        var isolation = HostIsolation()
        for second in UInt64(0)..<20 {
            let step = isolation.record(reached: second % 4 == 0 ? [100] : [], peers: [[100]], now: second * 1_000)
            #expect(step == nil && isolation.problem == nil)
        }
    }
}
