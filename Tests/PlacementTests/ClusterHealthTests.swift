import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

extension ModelCluster {
    mutating func observation() -> HealthObservation {
        var observation = HealthObservation(now: now)
        let overview = planner.overview(registry, map: map, activities: activities, now: now)
        observation.hosts = HostListing(registry: registry, overview: overview)
        for group in registry.groups {
            let statuses = survey(group)
            observation.members[group.gid] = members[group.gid]?.map { member in
                GroupHealth.Member(address: member.address, status: statuses.first { $0.id == member.id })
            }
        }
        return observation
    }

    mutating func health() -> ClusterHealth { ClusterHealth(observation(), earlier: ClusterHealth(observation())) }
    mutating func problems() -> Set<HealthProblem.Kind> { Set(health().problems.map(\.kind)) }
}

@Suite struct ClusterHealthTests {
    private var cluster = ModelCluster(hosts: 3)

    @Test mutating func eachFaultOfAReplicaIsOneProblem() {
        #expect(cluster.problems().isEmpty)
        let faults: [(HealthProblem.Kind, UInt64, (inout NodeStatus) -> Void)] = [
            (.replicaUnready, 2, { $0.lastApplied = 0 }), (.replicaUnready, 0, { $0.members[2].isInactive = true }),
            (.diskFull, 2, { $0.isShortOfSpace = true }), (.writesRefused, 0, { $0.refusesWrites = true }),
            (.replicasDisagree, 2, { $0.alarms = [.init(.damagedShard, "repair it")] }),
            (.alarm, 2, { $0.alarms = [.init(.unverifiedSnapshot, "wait")] }), (.noLeader, 0, { $0.role = .follower }),
            (.clockJump, 2, { $0.clockAhead = 5_000 }),
            (.controllerUnreachable, 2, { $0.isControllerUnreachable = true }),
            (.certificate, 2, { $0.certificateWarning = "it expires" }),
            (.diskFilling, 2, { $0.storageCapacity = 1_000 }),
        ]
        for (kind, id, change) in faults {
            cluster.adjust = { status, _ in if status.gid == 100, status.id == id { change(&status) } }
            let health = cluster.health()
            #expect(health.problems.map(\.kind) == [kind] && health.problems.first?.groupId == 100)
            #expect(health.isHealthy == [.certificate, .diskFilling].contains(kind))
        }
    }

    @Test(arguments: [ClusterVersion.v4, .newest])
    mutating func aRebuildIsNoUnfinishedUpgrade(active: ClusterVersion) {
        cluster.adjust = { status, _ in
            let own = status.id == 2 ? .v2 : active
            status.versions = .init(build: "", supported: .v2 ... .newest, active: own, prepared: own)
        }
        #expect(cluster.problems() == (active == .newest ? [] : [.upgradeUnfinished]))
    }

    @Test mutating func lagAndUnservedShardsNeedTwoSamples() {
        cluster.adjust = { status, _ in
            if status.id == 2 { status.lastApplied = 0 }
            status.shards = [ShardStatus(shard: 0, state: .serving), ShardStatus(shard: 1, state: .bePulling)]
        }
        var observation = cluster.observation()
        observation.map = ShardMap(
            number: 1, clusterID: [1], groups: cluster.map.groups,
            shards: Array(repeating: .init(gid: 100, epoch: 1), count: 2))
        let first = ClusterHealth(observation)
        #expect(first.problems.isEmpty && first.needsSecondSample)
        let second = ClusterHealth(observation, earlier: first).problems
        #expect(second.map(\.kind) == [.shardsUnserved, .replicaUnready, .replicaUnready])
        #expect(second.first?.problem == "no group serves shard 1")
    }

    @Test mutating func aWipedHostIsNotDown() {
        cluster.down = ["h2"]
        cluster.registry.isPaused = true
        cluster.run(10)
        #expect(cluster.problems() == [.hostDown, .replicaUnready, .placementWaiting])
        cluster.add(address: "h2:5000")
        cluster.run(1)
        #expect(cluster.problems() == [.replicaUnready, .placementWaiting])
    }

    @Test mutating func aHostThatIsDownCausesTheProblemsOfItsReplicas() {
        cluster.down = ["h2"]
        cluster.adjust = { status, _ in status.isShortOfSpace = status.gid == 100 && status.id == 0 }
        cluster.run(10)
        let causes = Dictionary(grouping: cluster.health().problems, by: \.causedBy).mapValues { Set($0.map(\.kind)) }
        #expect(causes["host h2:5000"] == [.replicaUnready, .placementWaiting])
        #expect(causes[nil]?.isSuperset(of: [.hostDown, .diskFull]) == true && causes.count == 2)
    }

    @Test mutating func anAdditionalLearnerIsNoProblem() throws {
        cluster.catchesUp = false
        cluster.adjust = { status, _ in if status.id == 3 { status.role = .learner } }
        cluster.add()
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.run(10)
        #expect(cluster.members[100]?.count == 4)
        #expect(cluster.problems().isEmpty)
    }

    @Test mutating func twoVotersOnOneHostAreOneCopy() throws {
        let assigned = cluster.registry.assign(100, to: "h0", as: .member)
        let twin = try #require(assigned)
        cluster.members[100]?[2] = .init(id: twin.id, address: twin.address, isVoter: true)
        #expect(cluster.problems() == [.underReplicated])
    }

    @Test func oneReplicaByChoiceIsAWarning() {
        var single = ModelCluster(hosts: 1, replicas: 1)
        let health = single.health()
        #expect(health.isHealthy && health.problems.map(\.kind) == [.singleVoter, .singleVoter])
    }

    @Test func twoReplicasByChoiceAreAWarning() {
        var pair = ModelCluster(hosts: 3, replicas: 2)
        let health = pair.health()
        #expect(health.isHealthy && Set(health.problems.map(\.kind.rawValue)) == ["twoVoters"])
        #expect(health.problems.first?.remedy == "run `flotilla host set --replicas 3`")
    }
}
