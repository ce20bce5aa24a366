import FlotillaPlacement
import Keyspace
import Testing

@Suite struct HostRecoveryTests {
    @Test func excludedReplicasAreSetAsideAndNeverReused() {
        var cluster = ModelCluster(hosts: 3)
        for host in ["h1", "h2"] {
            // The recovered controller does not know the last one.
            cluster.directories[host] = cluster.registry.replicas(on: host).map(\.name) + ["group-100-3"]
        }
        let old = Set(cluster.directories.values.joined())
        var before = cluster.registry
        before.revision += 100
        cluster.down = ["h1", "h2"]
        cluster.planner = ReplicaPlanner(now: cluster.now)
        cluster.members = cluster.members.mapValues { [$0[0]] }
        cluster.run(20)
        #expect(cluster.problems() == [.underReplicated, .emptyHostDown, .placementWaiting])
        #expect(cluster.registry.supersedes(before) && !before.supersedes(cluster.registry))
        cluster.down = []
        for _ in 0..<60 {
            cluster.run(1)
            #expect(old.isDisjoint(with: cluster.replicas.map(\.name)))
        }
        let health = cluster.health()
        #expect(health.problems.map(\.kind) == Array(repeating: .directorySetAside, count: 6))
        cluster.directories = [:]
        cluster.run(1)
        #expect(cluster.problems().isEmpty)
    }

    @Test func aNewReplicaDoesNotTakeTheNameOfADivergedDirectory() {
        var cluster = ModelCluster(hosts: 3)
        cluster.directories["h2"] = ["group-100-3.diverged"]
        cluster.failed = Set(cluster.registry.replicas(on: "h2").map(\.name))
        cluster.run(40)
        #expect(cluster.registry.replicas(on: "h2").filter { $0.gid == 100 }.map(\.id) == [4])
    }

    @Test(arguments: [0, 1] as [UInt64]) func aDisputedSoleVoterKeepsOnlyLearnersWithData(applied: UInt64) {
        var cluster = ModelCluster(hosts: 3, replicas: 1)
        (cluster.catchesUp, cluster.registry.settings.replicas) = (false, 3)
        cluster.adjust = { status, _ in if status.role != .leader { status.lastApplied = applied } }
        cluster.run(10)
        #expect(cluster.members[100]?.count == 3)
        cluster.disputing = ["group-100-0"]
        cluster.run(10)
        #expect(cluster.members[100]?.count == (applied == 0 ? 1 : 3))
    }

    @Test func aGroupWhoseJoinMayBeForgottenIsNotDeleted() {
        var cluster = ModelCluster(hosts: 3)
        cluster.registry.assign(101, to: "h1", as: .member)
        cluster.down = ["h1"]
        for _ in 0..<70 {
            cluster.run(1)
            #expect(!cluster.replicas.contains { $0.state == .deletable })
        }
        #expect(cluster.registry[group: 101] == nil)
    }

    @Test(arguments: [("h2:5090", true), ("other:5004", false)])
    func unlistedVoterIsLostOnlyWithItsHost(address: String, isLost: Bool) throws {
        let recovery = try HostRecovery(on: "h0", lost: ["h1", "h2"], in: ModelCluster(hosts: 3).registry)
        let own = try #require(recovery.replicas.last)
        let verdict = recovery.verdict(
            on: own, memberships: [[0: own.address, 1: "h1:5006", 2: "h2:5006", 9: address]])
        #expect(verdict == (isLost ? .soleSurvivor : .otherSurvivors([address])))
    }

    /// For every set of lost hosts, a group is recovered only where one voter survives.
    @Test(arguments: [3, 5]) func noGroupIsSplit(replicas: Int) throws {
        let registry = ModelCluster(hosts: 6, replicas: replicas).registry
        for mask in 1..<63 {
            let lost = (0..<6).filter { mask >> $0 & 1 == 1 }.map { "h\($0)" }
            for group in registry.groups {
                let voters = Dictionary(uniqueKeysWithValues: group.replicas.map { ($0.id, $0.address) })
                let survivors = group.replicas.filter { !lost.contains($0.host ?? "") }
                for replica in survivors {
                    let recovery = try HostRecovery(on: replica.host ?? "", lost: lost, in: registry)
                    let verdict = recovery.verdict(on: replica, memberships: [voters])
                    #expect((verdict == .soleSurvivor) == (survivors.count == 1))
                    #expect((verdict == .keepsQuorum) == (survivors.count > replicas / 2))
                    #expect(!recovery.lostGroups.contains(group))
                }
            }
        }
    }

    @Test func onlyAHostWithDataOfThisClusterIsServing() throws {
        let registry = ModelCluster(hosts: 3).registry
        let recovery = try HostRecovery(on: "h0", lost: ["h1", "h2"], in: registry)
        #expect(recovery.lostAddresses == registry.hosts.dropFirst().map(\.address))
        #expect(recovery.isServing(identity("h1", registry)))
        #expect(!recovery.isServing(identity("h1", HostRegistry(id: "other", settings: .init()))))
        #expect(!recovery.isServing(identity("wiped", nil)) && !recovery.isServing(identity("wiped", registry)))
        // The survivor has missed the rebuild.
        var later = registry
        later.hosts.append(ManagedHost(id: "wiped", address: recovery.lostAddresses[0], zone: ""))
        later.assign(100, to: "wiped", as: .member)
        #expect(recovery.isServing(identity("wiped", later)))
    }

    @Test func censusWaitsOnlyForAPossibleQuorum() {
        let registry = ModelCluster(hosts: 3).registry
        var census = HostCensus(registry)
        census.record(identity("h0", registry))
        census.record(identity("h1", HostRegistry(id: "other", settings: .init())))
        #expect(census.hosts.map(\.status) == [.up, .down, .down] && !census.mayElectController)
        var old = identity("h1", registry)
        old.uptimeMilliseconds = 60_000
        census.record(old)
        #expect(!census.mayElectController, "a host without a running replica has counted")
        census.record(identity("h1", registry))
        #expect(census.mayElectController, "the replicas of hosts that have just started have not counted")
    }

    private func identity(_ id: HostID, _ registry: HostRegistry?) -> HostIdentity {
        var identity = HostIdentity(id: id, address: "", zone: "", processID: "", join: [])
        identity.registry = registry
        return identity
    }

    @Test(arguments: ["h0", "h9", ""]) func lostNamesAnotherHost(name: String) {
        #expect(throws: KvError.self) { try HostRecovery(on: "h0", lost: [name], in: ModelCluster(hosts: 3).registry) }
    }
}
