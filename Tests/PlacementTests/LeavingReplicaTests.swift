import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

/// A replica that is being removed keeps its disk space until its group has all its replicas.
@Suite struct LeavingReplicaTests {
    /// Moves a replica of group 100 off `h0`, up to the request that removes it.
    private func startMove(in cluster: inout ModelCluster) throws {
        try cluster.registry.apply(.drain(host: "h0"))
        for _ in 0..<30 where cluster.registry[group: 100]?[replica: 0]?.state != .leaving { cluster.run(1) }
        try #require(cluster.registry[group: 100]?[replica: 0]?.state == .leaving)
        try cluster.registry.apply(.undrain(host: "h0"))
    }

    @Test func replicaCountIsRefusedUntilItsSpaceIsFree() throws {
        var cluster = ModelCluster(hosts: 1, replicas: 1)
        cluster.shardBytes = [0: 20 << 30]
        cluster.diskBytes = ["h0": 36 << 30, "h1": 36 << 30, "h2": 36 << 30]
        for _ in 0..<2 { cluster.add() }
        try startMove(in: &cluster)
        let change = HostChange.configure(replicas: 3, replaceAfterSeconds: nil, mayLower: false)
        for _ in 0..<10 where cluster.registry[group: 100]?[replica: 0] != nil {
            let error = #expect(throws: KvError.self) {
                try cluster.planner.check(change, of: cluster.registry, now: cluster.now)
            }
            #expect(error?.message.contains("a replica on h0:5000 is being removed") == true)
            cluster.run(1)
        }
        cluster.run(1)
        try cluster.planner.check(change, of: cluster.registry, now: cluster.now)
    }

    @Test func removalThatNeedsAnOperatorIsNotReportedAsProgress() throws {
        var cluster = ModelCluster(hosts: 3)
        cluster.add()
        try startMove(in: &cluster)
        let other = try #require(cluster.registry[group: 100]?.replicas.first { $0.state == .member })
        cluster.failed = [other.name]
        for host in cluster.registry.hosts { cluster.freeBytes[host.id] = 1 << 20 }
        cluster.run(150)
        try #require(cluster.registry[group: 100]?[replica: 0]?.state == .leaving)
        let activities = cluster.activities.filter { $0.subject == "group 100" }
        #expect(activities.map(\.waiting) == [true] && cluster.waits.contains("free disk space"), "\(activities)")
    }
}
