internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A host's disk in the scenario `growth`. Sizes are nominal, and a copy takes its whole size from its start.
struct SizedDisk {
    let capacityBytes: UInt64
    /// Its engine's files shrink only by a compaction.
    let keepsFreePages: Bool
    /// By node.
    var fileBytes: [Int: UInt64] = [:]

    var freeBytes: UInt64 { capacityBytes - min(capacityBytes, fileBytes.values.reduce(0, +)) }
}

extension World {
    private static let headroomBytes: UInt64 = 64 << 20
    /// Several cool-downs.
    private static let steadyTime: UInt64 = 8_000

    /// Even, skewed, or one database in one shard.
    mutating func drawShardSizes() {
        let choices: [UInt64] = chance(50) ? [0, 1, 1, 2, 4, 16] : [pick([0, 4])]
        for index in 0..<knobs.shardCount { managed.shardBytes[ShardID(clamping: index)] = pick(choices) << 30 }
        if managed.shardBytes.values.max() == 0 { managed.shardBytes[3] = 20 << 30 }
    }

    mutating func giveDisk(to machine: ManagedHosts.Machine, holdingAll: Bool) {
        let percent: UInt64 = pick(holdingAll ? [180, 250, 400] : [30, 80, 250, 800])
        let capacity = managed.shardBytes.values.reduce(0, +) / 100 * percent
        machine.sizedDisk = SizedDisk(capacityBytes: capacity, keepsFreePages: chance(50))
        note(at: machine.report.id, "has a disk of \(capacity >> 20) MiB")
    }

    private func dataBytes(of gid: GroupID) -> UInt64 {
        guard let map = maps.last, gid != .controller else { return 0 }
        return managed.shardBytes.reduce(0) { sum, shard in
            let row = map[shard.key]
            return row.gid == gid || row.move?.from == gid || row.move?.to == gid ? sum + shard.value : sum
        }
    }

    /// Returns the free bytes. Placement must never use the last of them.
    func measureSizedDisk(of machine: ManagedHosts.Machine) throws -> UInt64? {
        guard var disk = machine.sizedDisk else { return nil }
        let old = exchange(&disk.fileBytes, with: [:])
        for replica in managed.registry.replicas(on: machine.report.id) {
            let node = node(of: replica)
            guard !managed.deleted.contains(node), managed.directories[node] == nodes[node].incarnation else {
                continue
            }
            let size = nodes[node].isUp && nodes[node].directory.hasJoined ? dataBytes(of: replica.gid) : old[node] ?? 0
            disk.fileBytes[node] = max(size, disk.keepsFreePages ? old[node] ?? 0 : 0)
        }
        machine.sizedDisk = disk
        if disk.freeBytes < Self.headroomBytes {
            try violate("placement has filled the disk of host \(machine.report.id)")
        }
        return disk.freeBytes
    }

    func describeSizedDisk(of node: Int, in status: inout NodeStatus) {
        guard let disk = managed.machines.first(where: { $0.supervision[node] != nil })?.sizedDisk else { return }
        let data = nodes[node].directory.hasJoined ? dataBytes(of: status.gid) : 0
        (status.storageCapacity, status.storageFree) = (disk.capacityBytes, disk.freeBytes)
        (status.storageBytes, status.headroomBytes) = (max(data, disk.fileBytes[node] ?? 0), Self.headroomBytes)
        status.reusableBytes = disk.keepsFreePages ? status.storageBytes - data : 0
    }

    mutating func compact(at address: String) {
        guard let node = nodesByAddress[address], nodes[node].isUp else { return }
        for machine in managed.machines where machine.supervision[node] != nil {
            machine.sizedDisk?.fileBytes[node] = dataBytes(of: nodes[node].group)
            report.compactions += 1
        }
    }

    // MARK: - Invariants

    /// No migration of the planner leaves a shard with fewer voters or zones, or undoes an operator's move.
    mutating func checkMigrations(of plan: ReplicaPlan, in map: ShardMap) throws {
        func zones(_ gid: GroupID) -> Int {
            Set(plan.registry[group: gid]?.staying.map { plan.registry[host: $0.host]?.zone } ?? []).count
        }
        let (replicas, hosts) = (plan.registry.settings.replicas, managed.machines.count { !$0.isDestroyed })
        for move in plan.placement?.moves ?? [] {
            if try committedMembership(of: move.to).voters.count < replicas
                || (replicas == 3 && zones(move.to) < zones(move.from))
            {
                try violate("shard \(move.shard) moves to group \(move.to), which tolerates fewer faults")
            }
            let areAllUp = plan.registry.hosts.count == hosts && plan.registry.hosts.allSatisfy { $0.state == .active }
            if map.movedByOperator.contains(move.shard), areAllUp, isHealed, hosts > replicas, map.groups.count <= hosts
            {
                try violate("shard \(move.shard) leaves the group to which the operator has moved it")
            }
            if managed.shardBytes[move.shard] ?? 0 > 0 { report.movesBySize += 1 }
        }
        report.groupsDissolved += plan.leaving.count
    }

    func checkGrowthEnded() throws {
        if managed.hasStepsLeft || !managed.changes.isEmpty { try violate("the operator's commands are still refused") }
        if let activity = managed.activities.first(where: { !$0.waiting || !$0.text.contains("disk space") }) {
            try violate("placement has not finished: \(activity.subject): \(activity.text)")
        }
        if managed.busyAt + Self.steadyTime > options.faultyTime + options.healingTime {
            try violate("a steady cluster moved data at \(managed.busyAt) ms")
        }
        guard managed.activities.isEmpty else { return }
        try checkHealthRecovers()
        let (machines, replicas) = (managed.machines.filter { !$0.isDestroyed }, managed.registry.settings.replicas)
        let (automatic, minimum) = (
            machines.count > replicas ? machines.count : 1, managed.registry.settings.groups ?? 1
        )
        if minimum > automatic { try checkGroupsAreEven() }
        if expectedGroups.count - 1 != max(automatic, minimum) {
            try violate("\(machines.count) hosts end with \(expectedGroups.count - 1) groups")
        }
        for gid in expectedGroups {
            let addresses = try committedMembership(of: gid).members.map(\.address)
            if addresses.count != replicas || addresses != managed.registry[group: gid]?.addresses {
                try violate("group \(gid) ends on \(addresses)")
            }
        }
        for machine in machines { try checkShares(of: machine, among: machines) }
    }

    /// No shard could move to a much emptier group.
    private func checkGroupsAreEven() throws {
        guard let map = maps.last, let least = map.openGroups.map({ dataBytes(of: $0) }).min() else { return }
        for shard in map.shardIDs where !map.movedByOperator.contains(shard) {
            let (size, own) = (managed.shardBytes[shard] ?? 0, dataBytes(of: map[shard].gid))
            if size > own / 5, own - size > 2 * least + size {
                try violate("shard \(shard) stays in group \(map[shard].gid), although another group is much emptier")
            }
        }
    }

    /// No replica could move to a much emptier host, and the host's memory is with its data.
    private func checkShares(of machine: ManagedHosts.Machine, among machines: [ManagedHosts.Machine]) throws {
        func groups(on machine: ManagedHosts.Machine) -> [GroupID] {
            managed.registry.replicas(on: machine.report.id).map(\.gid)
        }
        func fullness(_ machine: ManagedHosts.Machine, adding bytes: Double) -> Double {
            groups(on: machine).reduce(bytes) { $0 + Double(dataBytes(of: $1)) }
                / Double(machine.sizedDisk?.capacityBytes ?? 1)
        }
        var cache = 0
        for gid in groups(on: machine) {
            let size = Double(dataBytes(of: gid))
            for other in machines
            where size > 0 && other.report.zone == machine.report.zone && !groups(on: other).contains(gid) {
                guard fullness(machine, adding: -size / 2) > 1.6 * fullness(other, adding: size / 2) else { continue }
                try violate(
                    "group \(gid) stays on host \(machine.report.id), although \(other.report.id) is much emptier")
            }
            let share = HostMemory(cache: 1_000, budget: 2_000).share(
                of: gid, on: machine.report.id, in: managed.registry)
            cache += share.cache
            if cache > 1_000 || (size == 0) != (share.cache == 32) {
                try violate(
                    "group \(gid) has \(size) bytes and a cache of \(share.cache) MiB on host \(machine.report.id)")
            }
        }
    }
}
