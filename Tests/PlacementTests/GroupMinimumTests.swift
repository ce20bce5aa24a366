import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

@Suite struct GroupMinimumTests {
    private var cluster = ModelCluster(hosts: 3)

    private mutating func setGroups(_ count: Int?) throws {
        try cluster.planner.check(.setGroups(minimum: count), of: cluster.registry, now: cluster.now)
        try cluster.registry.apply(.setGroups(minimum: count))
        cluster.run(300)
    }

    private mutating func fill(mebibytes: UInt64) {
        for shard in cluster.map.shardIDs { cluster.shardBytes[shard] = mebibytes << 20 }
        for host in cluster.registry.hosts { cluster.diskBytes[host.id] = 100_000 << 20 }
    }

    private var shardCounts: [Int] {
        cluster.map.groups.keys.sorted().map { gid in cluster.map.shards.count { $0.gid == gid } }
    }

    @Test(arguments: [0, 100] as [UInt64]) mutating func threeHostsSpreadTheirShardsAndReturn(size: UInt64) throws {
        fill(mebibytes: size)
        try setGroups(4)
        #expect(shardCounts.count == 4 && shardCounts.allSatisfy { (14...18).contains($0) }, "\(shardCounts)")
        #expect(cluster.activities.isEmpty && cluster.migrations <= 48)
        try setGroups(nil)
        #expect(shardCounts == [64] && cluster.replicas.count == 6 && cluster.activities.isEmpty)
    }

    @Test mutating func aNewHostGetsItsShareOfEqualGroups() throws {
        fill(mebibytes: 100)
        try setGroups(8)
        let migrations = cluster.migrations
        cluster.diskBytes["h3"] = 100_000 << 20
        cluster.add()
        cluster.run(300)
        #expect(cluster.registry.hosts.map { cluster.load($0.id) } == [6, 6, 6, 6] && cluster.migrations == migrations)
    }

    @Test mutating func groupsOnDifferentHostsGetEqualShares() throws {
        cluster = ModelCluster(hosts: 6)
        fill(mebibytes: 100)
        try setGroups(8)
        #expect(shardCounts.count == 8 && shardCounts.allSatisfy { (7...9).contains($0) }, "\(shardCounts)")
    }

    @Test mutating func aMinimumBelowTheAutomaticCountChangesNothing() throws {
        cluster = ModelCluster(hosts: 5)
        let before = cluster.map.shards
        try setGroups(2)
        #expect(cluster.map.shards == before)
    }

    @Test mutating func newGroupsWaitForAHostThatIsDown() throws {
        cluster.down = ["h2"]
        cluster.run(20)
        try setGroups(2)
        #expect(cluster.registry.nextGroupID == 101 && cluster.waits.contains("more groups need 3 running hosts"))
        cluster.down = []
        cluster.run(100)
        #expect(shardCounts == [32, 32])
    }

    @Test mutating func aDrainedGroupKeepsItsPinnedShardAlone() throws {
        fill(mebibytes: 100)
        try setGroups(2)
        try cluster.execute(.pin(5, to: 101))
        try cluster.execute(.weigh([101: .zero]))
        cluster.run(300)
        #expect(shardCounts == [63, 1] && cluster.map[5].gid == 101 && cluster.activities.isEmpty)
    }

    @Test mutating func moreReplicasMustFitTheGroups() throws {
        cluster = ModelCluster(hosts: 4)
        try cluster.registry.apply(.setGroups(minimum: 61))
        let change = HostChange.configure(replicas: 4, replaceAfterSeconds: nil, mayLower: false)
        let error = #expect(throws: KvError.self) {
            try cluster.planner.check(change, of: cluster.registry, now: cluster.now)
        }
        #expect(error?.message.contains("at most 46 groups of 4") == true)
    }

    @Test(arguments: [(0, "1 to the number of shards"), (65, "at most 46"), (47, "at most 46")])
    mutating func impossibleCountsAreRefused(count: Int, cause: String) {
        let error = #expect(throws: KvError.self) { try setGroups(count) }
        #expect(error?.message.contains(cause) == true && cluster.registry.settings.groups == nil)
    }
}
