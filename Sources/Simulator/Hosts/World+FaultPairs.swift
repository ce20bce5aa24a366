internal import FlotillaPlacement
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Listed in the order in which two of them happen. In the other order, some pairs would destroy every intact copy.
enum PairedFault: Int, CaseIterable, Sendable, Codable {
    case silentDamage, oldDiskCopy, lostHost, restartDuringDispute, replicaCount, damagedMap

    /// Consecutive seeds cover all pairs.
    static func pair(for seed: UInt64) -> [PairedFault] {
        let pairs = allCases.flatMap { first in allCases.dropFirst(first.rawValue + 1).map { [first, $0] } }
        return pairs[Int(seed % UInt64(pairs.count))]
    }
}

/// The scenario `fault-pairs`: a second fault happens while the first is being repaired.
extension World {
    private static let pairPollInterval: UInt64 = 50
    private static let mapRepairTime: UInt64 = 2_000

    var pairsFaults: Bool { !options.faultPair.isEmpty }
    var liveMachines: [ManagedHosts.Machine] { managed.machines.filter { !$0.isDestroyed } }

    mutating func scheduleFaultPair() {
        queue.schedule(.hosts { try $0.startFaultPair() }, at: 3_000 + delay(options.faultyTime))
        queue.schedule(.hosts { $0.checkAllGroups() }, at: options.faultyTime + options.healingTime * 2 / 3)
    }

    private mutating func startFaultPair() throws {
        guard now < options.faultyTime + options.healingTime / 4 else { return }
        guard report.executed > 0, managed.activities.isEmpty, maps.last?.moves.isEmpty == true,
            expectedGroups.allSatisfy({ leader(of: $0) != nil }), managed.health?.isHealthy == true
        else { return queue.schedule(.hosts { try $0.startFaultPair() }, at: now + Self.pairPollInterval) }
        report.faultPairs += 1
        try inject(options.faultPair[0]) { world in
            let pause = world.delay(world.pick([20, 500, 3_000]))
            world.queue.schedule(.hosts { try $0.inject($0.options.faultPair[1]) { _ in } }, at: world.now + pause)
        }
    }

    private mutating func inject(_ fault: PairedFault, then next: @escaping (inout World) throws -> Void) throws {
        note(nil, "fault: \(fault)")
        switch fault {
        case .silentDamage: try damageAnyReplica()
        case .oldDiskCopy: return try forkHistory(then: next)
        case .lostHost: try loseAnyHost()
        case .restartDuringDispute: try provokeDispute()
        case .replicaCount: changeReplicaCount()
        case .damagedMap: damageMap()
        }
        try next(&self)
    }

    private mutating func damageAnyReplica() throws {
        for gid in expectedGroups.filter({ $0 != .controller }).shuffled(using: &random) {
            let running = try committedMembership(of: gid).voters.map { groups[gid].nodes[Int($0.rawValue)] }
                .filter { nodes[$0].shell != nil && managed.lostWrites[$0] == nil }
            // Damage to the only running copy would leave no intact one.
            guard silentDamage.victim == nil, running.count > 1, let node = running.randomElement(using: &random)
            else { continue }
            try damageSilently(node)
        }
    }

    /// The host is destroyed, or returns with its directories after they were replaced.
    private mutating func loseAnyHost() throws {
        let witness = liveMachines.first { $0.supervision.keys.contains(where: managed.forked.contains) }
        guard let machine = chance(50) && witness != nil ? witness : liveMachines.randomElement(using: &random)
        else { return }
        addHost(zone: machine.report.zone)
        // After a fork, a destroyed host would take a history's only copy, or the other one's quorum.
        guard managed.forked.isEmpty, chance(50) else { return try extendOutage(of: machine, by: 3_000 + delay(4_000)) }
        try destroy(machine)
        report.hostsLost += 1
    }

    private mutating func extendOutage(of machine: ManagedHosts.Machine, by duration: UInt64) throws {
        try cutPower(of: machine, for: max(machine.downUntil, now) - now + duration)
    }

    /// Two copies differ while the third is down. The replicas that have noticed it restart, and forget their alarm.
    private mutating func provokeDispute() throws {
        try damageAnyReplica()
        guard let victim = silentDamage.victim else { return }
        let others = liveMachines.filter { machine in
            machine.supervision.keys.contains { $0 != victim && nodes[$0].group == nodes[victim].group }
        }
        if others.count > 1, let machine = others.randomElement(using: &random) {
            try extendOutage(of: machine, by: 1_000 + delay(6_000))
        }
        queue.schedule(.hosts { $0.checkAllGroups() }, at: now + 700)
        queue.schedule(
            .hosts { world in
                for node in world.nodes.indices where world.hasDispute(node) {
                    world.report.disputesInterrupted += 1
                    try world.crash(node, powerFails: world.chance(50))
                }
            }, at: now + 1_000 + delay(1_000))
    }

    private mutating func changeReplicaCount() {
        let count = Int(pick([1, 1, 2, 5]))
        while liveMachines.count < count { addHost(zone: "z\(managed.machines.count % 3)") }
        managed.changes.append(.configure(replicas: count, replaceAfterSeconds: nil, mayLower: true))
        guard count == 1, chance(50) else { return }
        managed.changes += liveMachines.shuffled(using: &random).dropFirst().map { .drain(host: $0.report.id) }
    }

    /// The planner reads a map without one group, until the comparison of the controller's replicas would repair it.
    private mutating func damageMap() {
        guard let gid = expectedGroups.filter({ $0 != .controller }).randomElement(using: &random) else { return }
        managed.missingFromMap = (gid, until: now + delay(Self.mapRepairTime))
    }

    func mapForPlanner(_ intact: ShardMap) -> ShardMap {
        guard let (gid, end) = managed.missingFromMap, now < end else { return intact }
        var map = intact
        map.groups[gid] = nil
        for shard in map.shards.indices where map.shards[shard].gid == gid {
            map.shards[shard].gid = map.groups.keys.min() ?? .none
        }
        return map
    }

    /// `flotilla group check`.
    private mutating func checkAllGroups() {
        for node in expectedGroups.compactMap(leader(of:)) {
            guard let process = nodes[node].process else { continue }
            process.scheduler.spawn { _ = try await process.moves?.source.comparer.check() }
        }
    }

    func checkFaultPairEnded() throws {
        if let activity = managed.activities.first {
            try violate("placement has not finished: \(activity.subject): \(activity.text)")
        }
        try checkHealthRecovers()
    }
}
