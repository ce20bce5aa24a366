import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

/// No copy is deleted without evidence that an equally good one remains.
@Suite struct ShrinkTests {
    private var cluster = ModelCluster(hosts: 3)

    private mutating func lower(to count: Int) throws {
        try cluster.registry.apply(.configure(replicas: count, replaceAfterSeconds: nil, mayLower: true))
    }

    private func states(_ gid: GroupID) -> [ManagedReplica.State] {
        cluster.registry[group: gid]?.replicas.map(\.state) ?? []
    }

    @Test(arguments: [1, 2], ["group-100-0", "controller-0"])
    mutating func damagedCopyIsRepairedBeforeAnIntactOneLeaves(count: Int, name: String) throws {
        cluster.damaged = [name]
        for host in ["h1", "h2"].suffix(3 - count) { try cluster.registry.apply(.drain(host: host)) }
        try lower(to: count)
        for _ in 0..<60 {
            cluster.run(1)
            let group = try #require(cluster.registry.groups.first { $0.replicas.contains { $0.name == name } })
            try #require(cluster.damaged.isEmpty || group.replicas.map(\.state) == [.member, .member, .member])
        }
        #expect(cluster.replicas.count == 2 * count && cluster.damaged.isEmpty && cluster.activities.isEmpty)
    }

    @Test mutating func oneCheckOfEachGroupCoversAllItsRemovals() throws {
        cluster.finishesChecks = false
        for host in ["h1", "h2"] { try cluster.registry.apply(.drain(host: host)) }
        try lower(to: 1)
        cluster.run(100)
        #expect(cluster.replicas.count { $0.state == .member } == 6)
        cluster.finishesChecks = true
        cluster.run(30)
        #expect(cluster.replicas.count == 2 && cluster.checks == 2)
    }

    @Test mutating func eachLoweringHasItsOwnCheck() throws {
        try lower(to: 2)
        cluster.run(10)
        cluster.damaged = [try #require(cluster.registry[group: 100]?.replicas.first).name]
        try lower(to: 1)
        cluster.run(100)
        #expect(states(100) == [.member, .member] && cluster.waits.contains("differ") && cluster.checks < 20)
    }

    @Test mutating func replicaThatMissedTheCheckDoesNotRemainAlone() throws {
        (cluster.damaged, cluster.down) = (["group-100-0"], ["h0"])
        for host in ["h1", "h2"] { try cluster.registry.apply(.drain(host: host)) }
        try lower(to: 1)
        cluster.run(1)
        cluster.down = []
        cluster.run(60)
        #expect(cluster.damaged.isEmpty && states(100) == [.member])
    }

    @Test mutating func deadHostDoesNotPreventALowering() throws {
        cluster.down = ["h2"]
        try lower(to: 1)
        cluster.run(30)
        #expect(cluster.members.values.allSatisfy { $0.count == 1 })
    }

    @Test mutating func moveNeedsNoCheck() throws {
        cluster.add()
        try cluster.registry.apply(.drain(host: "h2"))
        cluster.run(30)
        #expect(cluster.registry.replicas(on: "h2").isEmpty && cluster.checks == 0)
    }

    @Test mutating func retiredDirectoryOutlastsTheCheck() throws {
        cluster.add()
        cluster.registry.hosts[3].state = .draining
        let assigned = cluster.registry.assign(100, to: "h3", as: .retired)
        cluster.finishesChecks = false
        try lower(to: 1)
        cluster.run(30)
        #expect(cluster.registry[group: 100]?[replica: assigned?.id]?.state == .retired)
    }

    /// The host keeps the directory of a replica that the registry does not list.
    @Test(arguments: [true, false]) mutating func lostCopyIsSetAsideIfTheOthersDescendFromOne(lowers: Bool) throws {
        cluster.adjust = { status, _ in
            if status.gid == 100, status.id > 0 { status.alarms = [.init(.unverifiedSnapshot, "")] }
        }
        cluster.down = ["h2"]
        if lowers { try lower(to: 1) } else { cluster.add() }
        cluster.run(130)
        #expect(cluster.members[100]?.contains { $0.id == 2 } == false)
        #expect(cluster.registry.replicas(on: "h2").map(\.name) == ["controller-2"])
    }

    /// A replica that does not respond keeps its old address in its group.
    @Test mutating func copyThatIsSetAsideLeavesItsGroupAfterItsHostHasMoved() {
        cluster.adjust = { status, _ in
            if status.gid == 100, status.id > 0 { status.alarms = [.init(.unverifiedSnapshot, "")] }
        }
        (cluster.failed, cluster.directories["h2"]) = (["group-100-2"], ["group-100-2"])
        cluster.members[100]?[2] = .init(id: 2, address: "old:5006", isVoter: true)
        cluster.run(130)
        #expect(cluster.registry[group: 100]?[replica: 2] == nil)
        #expect(cluster.members[100]?.map(\.id) == [0, 1, 3])
    }
}
