import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

/// A planner with groups that execute its requests at once. Each round takes a second.
struct ModelCluster {
    var registry = HostRegistry(id: "test", settings: .init())
    var map = ShardMap(
        number: 0, clusterID: [1], groups: [:], shards: Array(repeating: .init(gid: 0, epoch: 0), count: 64))
    var planner = ReplicaPlanner(now: 0)
    var now: UInt64 = 0
    var members: [GroupID: [NodeStatus.Member]] = [:]
    var down: Set<HostID> = []
    /// The controller cannot reach them, but the groups' leaders can.
    var hidden: Set<HostID> = []
    /// Their last reports stay in effect.
    var late: Set<HostID> = []
    var freeBytes: [HostID: UInt64] = [:]
    /// By replica name.
    var failed: Set<String> = []
    /// Directories that a host has, whatever the registry says.
    var directories: [HostID: [String]] = [:]
    var converting: Set<String> = []
    var alarms: [NodeStatus.Alarm] = []
    /// By replica name.
    var disputing: Set<String> = []
    /// By replica name. Only a consistency check finds the damage, and repairs it if a majority is intact.
    var damaged: Set<String> = []
    var finishesChecks = true
    var checks = 0
    var full: Set<HostID> = []
    /// Their snapshots stay unverified while a member of the group is on a full disk.
    var unverified: Set<HostID> = []
    var groupBytes: UInt64 = 0
    var shardBytes: [ShardID: UInt64] = [:]
    /// The free space of these hosts follows `shardBytes`.
    var diskBytes: [HostID: UInt64] = [:]
    var copiedBytes: UInt64 = 0
    var migrations = 0
    var version: ClusterVersion
    var finishesMigrations = true
    var hold: MoveHold?
    var measurements = 0
    var catchesUp = true
    /// Changes each status, given the time.
    var adjust: (inout NodeStatus, UInt64) -> Void = { _, _ in }
    var activities: [HostOverview.Activity] = []

    init(zones: [String], replicas: Int = 3, version: ClusterVersion = .newest) {
        self.version = version
        (registry.settings.replicas, registry.settings.replaceAfterSeconds) = (replicas, 100)
        for zone in zones { add(zone: zone) }
        registry.assign(.controller, to: "h0", as: .initial)
        run(60)
    }

    init(hosts: Int, replicas: Int = 3) { self.init(zones: Array(repeating: "", count: hosts), replicas: replicas) }

    var replicas: [ManagedReplica] { registry.groups.flatMap(\.replicas) }
    var waits: String { activities.filter(\.waiting).map(\.text).joined(separator: "\n") }

    func load(_ host: HostID) -> Int { registry.replicas(on: host).count { $0.gid != .controller && $0.state.runs } }

    func dataBytes(_ gid: GroupID) -> UInt64 { shardBytes.reduce(0) { $0 + (map[$1.key].gid == gid ? $1.value : 0) } }
    func storedBytes(_ host: HostID) -> UInt64 { registry.replicas(on: host).reduce(0) { $0 + dataBytes($1.gid) } }

    mutating func execute(_ command: ControllerCommand) throws {
        map = try #require(try ControllerMachine.execute(command, on: HeldMap(map: map, hold: hold), at: now)).map
        map.number += 1
    }

    private mutating func finishMigrations() throws {
        for (shard, move) in map.moves where finishesMigrations {
            migrations += 1
            copiedBytes += UInt64(registry.settings.replicas) * (shardBytes[shard] ?? 0)
            try execute(.report(shard: shard, epoch: move.epoch, event: move.phase == .moving ? .activated : .rejected))
            try execute(.report(shard: shard, epoch: move.epoch, event: .collected))
        }
    }

    /// The hosts of the controller's Raft members.
    var controllerHosts: [HostID] {
        (members[.controller] ?? []).compactMap { registry[group: .controller]?[replica: $0.id]?.host }.sorted()
    }

    mutating func add(zone: String = "", address: String? = nil) {
        let id = "h\(registry.hosts.count)"
        _ = registry.admit(HostReport(id: id, address: address ?? "\(id):5000", zone: zone))
    }

    mutating func run(_ rounds: Int) {
        for _ in 0..<rounds {
            now += 1_000
            for host in registry.hosts where !down.union(hidden).union(late).contains(host.id) {
                planner.record(report(host), now: now)
            }
            let statuses = registry.groups.flatMap { survey($0) }
            if planner.needsSizes(map, now: now) {
                let sizes = Dictionary(uniqueKeysWithValues: map.shardIDs.map { ($0, shardBytes[$0] ?? 0) })
                planner.record(sizes: sizes, in: map, now: now)
                measurements += 1
            }
            let held = HeldMap(map: map, hold: hold)
            let plan = planner.plan(registry, map: held, version: version, statuses: statuses, now: now)
            (registry, activities) = (plan.registry, plan.activities)
            for action in plan.actions { perform(action) }
            do {
                let record = HostsRecord(revision: 1, document: [])
                try execute(.storeHosts(record, joining: plan.joining, leaving: plan.leaving, placing: plan.placement))
                for gid in plan.joining.keys { map.groups[gid]?.hasReported = true }
                try finishMigrations()
            } catch { Issue.record(error) }
        }
    }

    private func report(_ host: ManagedHost) -> HostReport {
        var report = HostReport(id: host.id, address: host.address, zone: host.zone)
        report.freeBytes = diskBytes[host.id].map { $0 - storedBytes(host.id) } ?? freeBytes[host.id] ?? .max
        for name in directories[host.id] ?? [] { report.replicas[name] = .init(.stopped, engine: "") }
        for replica in registry.replicas(on: host.id) where replica.state != .deletable {
            report.replicas[replica.name] = .init(failed.contains(replica.name) ? .failed : .running, engine: "lmdb")
            report.replicas[replica.name]?.restart = converting.contains(replica.name) ? .convert : nil
        }
        return report
    }

    mutating func survey(_ group: ManagedGroup) -> [NodeStatus] {
        let running = group.replicas.filter {
            $0.state.runs && !down.contains($0.host ?? "") && !failed.contains($0.name)
        }
        var list = members[group.gid] ?? [.init(id: 0, address: group.replicas[0].address, isVoter: true)]
        for index in list.indices {
            list[index].isInactive = !running.contains { $0.id == list[index].id }
            list[index].matchIndex = 1
        }
        let awaitsLearner = list.count(where: \.isVoter) == 1 && list.contains { !$0.isVoter && $0.isInactive }
        for index in list.indices where catchesUp && !awaitsLearner && !list[index].isInactive {
            list[index].isVoter = true
        }
        members[group.gid] = list
        map.groups[group.gid]?.addresses = list.map(\.address)
        let visible = running.filter { !hidden.contains($0.host ?? "") }
        let leader = list.first { member in member.isVoter && visible.contains { $0.id == member.id } }?.id
        let hasStalledMember = list.contains { full.contains(group[replica: $0.id]?.host ?? "") }
        return visible.map {
            var status = NodeStatus(
                gid: group.gid, id: $0.id, address: $0.address, role: $0.id == leader ? .leader : .follower, term: 1,
                commitIndex: 1, lastApplied: 1, firstIndex: 1, lastIndex: 1, leaderID: leader, members: list)
            status.alarms = disputing.contains($0.name) ? [.init(.shardMismatch, "")] : alarms
            if hasStalledMember, unverified.contains($0.host ?? "") { status.alarms = [.init(.unverifiedSnapshot, "")] }
            status.isShortOfSpace = full.contains($0.host ?? "")
            if status.isShortOfSpace { status.lastApplied = 0 }
            status.storageBytes = group.gid == .controller ? 0 : groupBytes + dataBytes(group.gid)
            status.headroomBytes = diskBytes.isEmpty ? 0 : 84 << 20
            adjust(&status, now)
            return status
        }
    }

    private mutating func check(_ gid: GroupID) -> ReplicaPlan.CheckResult {
        checks += 1
        let all = members[gid] ?? []
        let names = all.filter { !$0.isInactive }.compactMap { registry[group: gid]?[replica: $0.id]?.name }
        let found = damaged.intersection(names)
        if found.isEmpty { return .agree(unchecked: all.filter(\.isInactive).map(\.id)) }
        if 2 * (names.count - found.count) > all.count { damaged.subtract(found) }
        return .differ
    }

    private mutating func perform(_ action: ReplicaPlan.Action) {
        switch action.kind {
        case .add(let id, let address):
            members[action.gid]?.append(.init(id: id, address: address, isVoter: false))
            copiedBytes += dataBytes(action.gid)
        case .check(let ids):
            guard finishesChecks else { return }
            let result = check(action.gid)
            planner.record(result, of: ids, in: action.gid, now: now)
        case .updateAddress, .compact: Issue.record("unexpected \(action)")
        case .remove(let id): members[action.gid]?.removeAll { $0.id == id }
        case .transferLeadership(let id): members[action.gid]?.sort { $0.id == id && $1.id != id }
        }
    }
}
