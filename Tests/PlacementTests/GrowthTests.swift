import FlotillaPlacement
import FlotillaSharding
import FoundationEssentials
import Keyspace
import Testing

@Suite struct GrowthTests {
    private var cluster = ModelCluster(hosts: 3)

    private mutating func store(_ mebibytes: [UInt64], onDisksOf disk: UInt64) {
        for (shard, size) in zip(cluster.map.shardIDs, mebibytes) { cluster.shardBytes[shard] = size << 20 }
        for host in cluster.registry.hosts { cluster.diskBytes[host.id] = disk << 20 }
    }

    private mutating func add(disks: [UInt64], zone: String = "") {
        for disk in disks {
            cluster.diskBytes["h\(cluster.registry.hosts.count)"] = disk << 20
            cluster.add(zone: zone)
        }
        cluster.run(200)
    }

    private mutating func setReplicas(_ count: Int, mayLower: Bool = true) throws {
        let change = HostChange.configure(replicas: count, replaceAfterSeconds: nil, mayLower: mayLower)
        try cluster.planner.check(change, of: cluster.registry, now: cluster.now)
        try cluster.registry.apply(change)
    }

    private func share(_ gid: GroupID, on host: HostID) -> HostMemory.Share {
        HostMemory(cache: 600, budget: 600).share(of: gid, on: host, in: cluster.registry)
    }

    @Test mutating func databaseMovesOneReplicaToALargerHost() {
        store([400], onDisksOf: 730)
        add(disks: [10_000])
        #expect(cluster.map[0].gid == 100 && cluster.storedBytes("h3") == 400 << 20)
        #expect(cluster.copiedBytes == 400 << 20 && cluster.waits.contains("more free disk space"))
    }

    @Test mutating func emptyGroupsDoNotBlockARemovalOnTightDisks() throws {
        store([400], onDisksOf: 800)
        add(disks: [10_000])
        for host in ["h0", "h1", "h2"] { cluster.diskBytes[host] = 700 << 20 }
        let old = try #require(cluster.registry[group: 100]?.replicas.first?.host)
        try cluster.registry.apply(.remove(host: old))
        cluster.run(100)
        #expect(cluster.replicas.count == 6 && cluster.activities.isEmpty)
    }

    @Test mutating func databaseStaysAmongEqualHostsAndKeepsTheirMemory() throws {
        store([400], onDisksOf: 10_000)
        let before = share(100, on: "h0")
        add(disks: [10_000])
        #expect(cluster.copiedBytes == 0 && cluster.activities.isEmpty)
        #expect(cluster.map.groups.keys.allSatisfy { gid in cluster.map.shards.count { $0.gid == gid } == 16 })
        let shares = cluster.registry.replicas(on: "h0").map { share($0.gid, on: "h0") }
        #expect(shares.map(\.cache) == [32, 504, 32, 32])
        #expect(shares.reduce(HostMemory(cache: 600, budget: 600).gatewayBudget) { $0 + $1.budget } == 600)
        try cluster.registry.apply(.remove(host: "h1"))
        cluster.run(100)
        #expect(Array(cluster.map.groups.keys) == [100] && share(100, on: "h0") == before)
    }

    @Test mutating func groupsBesideASmallDatabaseStartWithTheSmallestShare() {
        store([50], onDisksOf: 10_000)
        cluster.add()
        var caches: Set<Int> = []
        for _ in 0..<100 {
            cluster.run(1)
            for replica in cluster.replicas where replica.gid > 100 {
                caches.insert(share(replica.gid, on: replica.host ?? "").cache)
            }
        }
        #expect(caches == [32])
        #expect(cluster.registry[group: 100]?.replicas.map { share(100, on: $0.host ?? "").cache } == [504, 504, 504])
    }

    @Test mutating func fullDiskRefusesNoWritesOfAGroupWithoutShards() throws {
        add(disks: [10_000])
        try cluster.execute(.weigh([101: .zero]))
        cluster.run(10)
        cluster.adjust = { status, _ in status.refusesWrites = [100, 101].contains(status.gid) }
        var observation = cluster.observation()
        observation.map = cluster.map
        let problems = ClusterHealth(observation, earlier: nil).problems
        #expect(problems.filter { $0.kind == .writesRefused }.map(\.groupId) == [100])
    }

    @Test mutating func replacementIsPromisedOnlyWithASpareHost() {
        cluster.down = ["h2"]
        cluster.run(20)
        #expect(cluster.waits.contains(" s if you add a host"))
        cluster.add()
        cluster.run(5)
        #expect(cluster.waits.contains("replaced in") && !cluster.waits.contains("if you add a host"))
    }

    @Test(arguments: [[10_000], [10_000, 10_000, 10_000], [5_000, 12_000]] as [[UInt64]])
    mutating func disksEndEquallyFullAndStaySo(disks: [UInt64]) throws {
        store(Array(repeating: 120, count: 64), onDisksOf: 10_000)
        add(disks: disks)
        let fullness = cluster.diskBytes.map { Double(cluster.storedBytes($0)) / Double($1) }
        #expect(try #require(fullness.max()) < 1.25 * #require(fullness.min()) && cluster.activities.isEmpty)
        let copied = cluster.copiedBytes
        cluster.shardBytes[0] = 150 << 20
        cluster.run(700)
        #expect(cluster.copiedBytes == copied)
    }

    @Test mutating func shardsThatTheOperatorMovedStayUntilUnpinned() throws {
        add(disks: [100_000])
        let shards = Array(cluster.map.shardIDs.prefix(8))
        for shard in shards { try cluster.execute(.move(shard: shard, to: 101)) }
        store(Array(repeating: 500, count: 8), onDisksOf: 100_000)
        cluster.run(700)
        #expect(shards.allSatisfy { cluster.map[$0].gid == 101 })
        try cluster.execute(.unpin(shards))
        cluster.run(100)
        #expect(Set(shards.map { cluster.map[$0].gid }).count == 4)
    }

    @Test mutating func surplusGroupOutlastsARunningBackup() throws {
        add(disks: [10_000])
        try cluster.registry.apply(.remove(host: "h3"))
        for _ in 0..<100 where Set(cluster.map.shards.map(\.gid)).count == 4 { cluster.run(1) }
        let emptied = try #require(
            cluster.map.groups.keys.first { gid in !cluster.map.shards.contains { $0.gid == gid } })
        cluster.hold = MoveHold(id: [1], holder: "backup", until: .max, waiting: [:])
        cluster.run(30)
        // A removal that was planned before the hold began.
        let record = HostsRecord(revision: 1, document: [])
        try cluster.execute(.storeHosts(record, joining: [:], leaving: [emptied], placing: ShardPlacement()))
        #expect(cluster.map.groups.count == 4 && cluster.activities.contains { $0.text.contains("after the backup") })
        cluster.hold = nil
        cluster.run(100)
        #expect(cluster.map.groups.count == 1)
    }

    @Test mutating func controllerElectionMovesNoData() {
        add(disks: [100_000])
        cluster.diskBytes = ["h0": 100_000 << 20, "h1": 100_000 << 20, "h2": 100_000 << 20, "h3": 100_000 << 20]
        for shard in cluster.map.shardIDs where cluster.map[shard].gid == 100 { cluster.shardBytes[shard] = 2 << 20 }
        cluster.run(200)
        cluster.planner = ReplicaPlanner(now: cluster.now)
        cluster.run(200)
        #expect(cluster.copiedBytes == 0)
    }

    @Test mutating func pausedPlacementMeasuresOnceAMinute() {
        add(disks: [100_000])
        (cluster.registry.isPaused, cluster.measurements) = (true, 0)
        cluster.run(600)
        #expect(cluster.measurements == 10)
    }

    @Test mutating func weightsStillSetTheShares() throws {
        store(Array(repeating: 100, count: 64), onDisksOf: 100_000)
        add(disks: [100_000])
        try cluster.execute(.weigh([100: GroupWeight(rawValue: 3_000)]))
        #expect(cluster.map.moves.isEmpty)
        cluster.run(100)
        #expect((28...34).contains(cluster.map.shards.count { $0.gid == 100 }))
    }

    @Test mutating func fullHostsOfAZoneCostNoZoneTolerance() {
        cluster = ModelCluster(zones: ["a", "b", "c"])
        store(Array(repeating: 100, count: 64), onDisksOf: 6_500)
        add(disks: [50_000, 50_000, 50_000], zone: "a")
        #expect(cluster.storedBytes("h1") == 6_400 << 20 && cluster.storedBytes("h2") == 6_400 << 20)
    }

    @Test mutating func unfinalizedClusterMigratesNoData() {
        cluster = ModelCluster(zones: ["", "", ""], version: .v4)
        store([400], onDisksOf: 10_000)
        add(disks: [10_000])
        #expect(cluster.map.groups.count == 1 && !cluster.map.isPlacedBySize)
        #expect(cluster.registry.groups.allSatisfy { $0.dataShare == nil })
        cluster.version = .newest
        cluster.run(100)
        #expect(cluster.map.groups.count == 4 && cluster.map[0].gid == 100)
    }

    @Test mutating func migrationToAFullDiskIsAbortedAndNotRepeated() throws {
        store(Array(repeating: 100, count: 64), onDisksOf: 100_000)
        cluster.finishesMigrations = false
        add(disks: [100_000])
        let shards = cluster.map.moves.map(\.shard)
        try #require(!shards.isEmpty)
        cluster.adjust = { status, _ in status.isShortOfSpace = status.address.hasPrefix("h3") }
        cluster.run(1)
        #expect(cluster.waits.contains("does not fit on the disk of h3:5000"))
        (cluster.adjust, cluster.finishesMigrations) = ({ _, _ in }, true)
        cluster.run(100)
        #expect(shards.allSatisfy { cluster.map[$0].gid == 100 })
    }

    @Test mutating func replicaCountFollowsTheSetting() throws {
        cluster = ModelCluster(hosts: 3, replicas: 1)
        #expect(cluster.health().problems.first?.remedy == "run `flotilla host set --replicas 3`")
        #expect(throws: KvError.self) { try setReplicas(4) }
        store([400], onDisksOf: 10_000)
        cluster.diskBytes["h2"] = 500 << 20
        cluster.run(1)
        #expect(throws: KvError.self) { try setReplicas(3) }
        store([400], onDisksOf: 10_000)
        cluster.run(1)
        try setReplicas(3)
        cluster.run(100)
        #expect(cluster.replicas.count == 6 && cluster.problems().isEmpty)
        #expect(throws: KvError.self) { try setReplicas(1, mayLower: false) }
    }

    @Test mutating func shorterDelayAppliesToAHostThatIsAlreadyDown() throws {
        add(disks: [10_000])
        cluster.down = ["h0"]
        cluster.run(40)
        #expect(cluster.controllerHosts.contains("h0"))
        try cluster.registry.apply(.configure(replicas: nil, replaceAfterSeconds: 30, mayLower: false))
        cluster.run(10)
        #expect(cluster.controllerHosts == ["h1", "h2", "h3"])
    }

    @Test mutating func raisingDuringAMoveKeepsBothReplicas() throws {
        cluster = ModelCluster(hosts: 3, replicas: 1)
        (cluster.registry.hosts[0].state, cluster.catchesUp) = (.draining, false)
        cluster.run(10)
        (cluster.registry.hosts[0].state, cluster.catchesUp) = (.active, true)
        try setReplicas(3)
        cluster.run(100)
        #expect(cluster.registry.groups.map(\.staying.count) == [3, 3])
    }

    @Test mutating func loweringKeepsAVerifiedReplica() throws {
        cluster.disputing = ["group-100-1"]
        cluster.run(1)
        #expect(throws: KvError.self) { try setReplicas(1) }
        cluster.disputing = []
        cluster.adjust = { status, _ in if status.id > 0 { status.alarms = [.init(.unverifiedSnapshot, "")] } }
        cluster.run(1)
        #expect(throws: KvError.self) { try setReplicas(2) }
        cluster.adjust = { status, _ in if status.id == 2 { status.alarms = [.init(.unverifiedSnapshot, "")] } }
        cluster.run(1)
        try setReplicas(2)
        cluster.run(10)
        #expect(cluster.controllerHosts == ["h0", "h1"])
    }

    @Test(arguments: [
        ["a:1"], ["a:1000=b"], ["a:1000=b:1000", "b:1000=a:1000"], ["a:1000=a:1050"], ["a:1=c:1", "b:1=c:1"],
    ])
    func ambiguousAddressChangesAreRefused(pairs: [String]) {
        #expect(throws: KvError.self) { try AddressChanges(pairs) }
    }

    @Test(arguments: [("", nil), (#","dataShare":400"#, 400)] as [(String, Int?)])
    func storedGroupsOpenWithAndWithoutADataShare(field: String, share: Int?) throws {
        let json = #"{"gid":100,"replicas":[],"nextReplicaID":3,"isJoined":true,"adoptedAddresses":[]\#(field)}"#
        #expect(try JSONDecoder().decode(ManagedGroup.self, from: Data(json.utf8)).dataShare == share)
    }

    @Test mutating func addressChangeAppliesOnce() throws {
        let changes = try AddressChanges(["h0:5000=new:7000"])
        cluster.registry = changes.applied(to: cluster.registry)
        #expect(cluster.registry.replicas(on: "h0").map(\.address) == ["new:7004", "new:7006"])
        cluster.add(address: "h0:5000")
        #expect(changes.applied(to: cluster.registry) == cluster.registry)
    }
}
