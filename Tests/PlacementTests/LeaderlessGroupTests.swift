import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

/// A group needs as much disk space during an election as before it.
@Suite struct LeaderlessGroupTests {
    private func depose(leaderOf gid: GroupID, in cluster: inout ModelCluster) {
        cluster.adjust = { status, _ in if status.gid == gid { status.role = .follower } }
    }

    @Test(arguments: [false, true]) func joiningReplicaKeepsItsSpace(controllerFailsOver: Bool) throws {
        var cluster = ModelCluster(hosts: 4)
        (cluster.groupBytes, cluster.catchesUp) = (20 << 30, false)
        cluster.freeBytes = ["h0": 1 << 30, "h1": 1 << 30, "h2": 1 << 30, "h3": 1 << 30, "h4": 36 << 30]
        cluster.add()
        try cluster.registry.apply(.drain(host: "h3"))
        cluster.run(30)
        try #require(cluster.load("h4") == 1)
        let joining = try #require(cluster.registry.replicas(on: "h4").first { $0.gid != .controller })
        depose(leaderOf: joining.gid, in: &cluster)
        if controllerFailsOver { cluster.planner = ReplicaPlanner(now: cluster.now) }
        cluster.run(30)
        #expect(cluster.load("h4") == 1)
    }

    @Test func replicaCountThatDoesNotFitIsRefused() {
        var cluster = ModelCluster(hosts: 3, replicas: 1)
        cluster.groupBytes = 20 << 30
        cluster.freeBytes = ["h0": 30 << 30, "h1": 30 << 30, "h2": 30 << 30]
        cluster.run(1)
        depose(leaderOf: 100, in: &cluster)
        cluster.run(1)
        let change = HostChange.configure(replicas: 3, replaceAfterSeconds: nil, mayLower: false)
        let error = #expect(throws: KvError.self) {
            try cluster.planner.check(change, of: cluster.registry, now: cluster.now)
        }
        #expect(error?.message.contains("the disks cannot hold 3 copies of 61440 MiB") == true)
    }
}
