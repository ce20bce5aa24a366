internal import FlotillaSharding
internal import Keyspace

/// One round of the planner: it finishes pending changes, then starts new ones by priority.
struct PlanningRound {
    private static let removedHostsMax: Int = 256

    let planner: ReplicaPlanner
    let map: ShardMap
    /// No migration can start.
    let isHeld: Bool
    let statuses: [GroupID: [NodeStatus]]
    let now: UInt64
    let hosts: [HostID: ManagedHost]
    /// The hosts that may receive replicas.
    let usableHosts: [ManagedHost]
    /// Hosts on which a replica refuses new data.
    let fullHosts: Set<HostID>
    let disks: HostDisks
    private(set) var groupBytes: [GroupID: Double] = [:]
    private(set) var shardCounts: [GroupID: Double] = [:]
    private(set) var groupsWithData: Set<GroupID> = []
    var balance: BalanceState
    /// They are reported only if nothing is in progress.
    var deferredWaits: [String] = []
    var plan: ReplicaPlan
    /// Hosts on which a new replica has failed.
    var failedHosts: [HostID] = []
    /// The number of shard group replicas that each host has once the pending changes have finished.
    var load: [HostID: Int] = [:]
    /// The size of each host's new replicas and shards, which its reported free space may not include.
    var incomingBytes: [HostID: UInt64] = [:]

    init(
        _ planner: ReplicaPlanner, _ registry: HostRegistry, _ held: HeldMap, _ statuses: [GroupID: [NodeStatus]],
        now: UInt64
    ) {
        (self.planner, self.map, self.statuses, self.now) = (planner, held.map, statuses, now)
        (isHeld, balance) = (held.hold != nil, planner.balance)
        plan = ReplicaPlan(registry: registry)
        hosts = Dictionary(registry.hosts.map { ($0.id, $0) }) { first, _ in first }
        let short = Set(statuses.values.joined().filter(\.isShortOfSpace).map(\.address))
        fullHosts = Set(registry.groups.flatMap(\.replicas).filter { short.contains($0.address) }.compactMap(\.host))
        usableHosts = registry.hosts.filter { $0.state == .active && planner.report(of: $0.id, now: now) != nil }
        disks = HostDisks(registry, Array(statuses.values.joined())) { planner.report(of: $0, now: now)?.freeBytes }
        let topology = BalanceState.Topology(
            hosts: expectedHosts.map(\.id), groupsMax: groupsMax, replicas: wanted,
            weights: map.groups.mapValues(\.weight), isPlacedBySize: map.isPlacedBySize)
        balance.observe(topology, map, planner.timing, now: now)
        for shard in map.shardIDs {
            let gid = map.destination(shard)
            guard gid != .none else { continue }
            shardCounts[gid, default: 0] += 1
            groupBytes[gid, default: 0] += Double(balance.sizes[shard, default: 0])
            if balance.hasData(shard) { groupsWithData.insert(gid) }
        }
    }

    var registry: HostRegistry { plan.registry }
    var wanted: Int { registry.settings.replicas }
    var replaceAfter: UInt64 { UInt64(registry.settings.replaceAfterSeconds) * 1_000 }

    /// The active hosts that run or are expected back.
    var expectedHosts: [ManagedHost] {
        let patience = max(replaceAfter, planner.timing.hostTimeout)
        return registry.hosts.filter { $0.state == .active && planner.silence(of: $0.id, now: now) < patience }
    }

    /// How many groups may rebuild at a time, and how many may run a consistency check.
    var concurrencyMax: Int { max(2, usableHosts.count / 10) }

    mutating func run() {
        // Clients find no group until its addresses are current, so not even an alarm delays this.
        let readdressing = registry.groups.filter { updateAddress(in: $0) }.map(\.gid)
        // Every decision rests on the controller's map and registry.
        if let address = planner.disputes[.controller] { return explainDispute("cluster", on: address) }
        for replica in registry.groups.flatMap(\.replicas) where planner.unmeasured[replica.name] != nil {
            if let host = replica.host { incomingBytes[host, default: 0] += dataBytes(of: replica.gid) }
        }
        for (shard, move) in map.moves where move.phase == .moving {
            for host in registry[group: move.to]?.staying.compactMap(\.host) ?? [] {
                incomingBytes[host, default: 0] += balance.sizes[shard, default: 0]
            }
        }
        var idle: [ManagedGroup] = []
        for var group in registry.groups where !readdressing.contains(group.gid) {
            if let address = planner.disputes[group.gid] {
                explainDispute(group.name, on: address)
                dropEmptyLearners(of: group)
                continue
            }
            let isBusy = finishPendingChange(of: &group)
            let isEmpty = group.replicas.isEmpty && group.adoptedAddresses.isEmpty
            plan.registry[group: group.gid] = isEmpty ? nil : group
            if !isBusy, !isEmpty { idle.append(group) }
        }
        forgetHosts()
        superviseMigrations()
        let dissolving = groupsBeingDissolved()
        guard !registry.isPaused else { return wait("cluster", "placement is paused; run `flotilla host resume`") }
        for group in registry.groups where group.gid != .controller && map.groups[group.gid]?.isLeaving != true {
            for host in group.staying.compactMap(\.host) { load[host, default: 0] += 1 }
        }
        // The replicas of a group that is being dissolved stay, or its data would move twice.
        let complete = startRepairs(of: idle, dissolving: dissolving).filter { !dissolving.contains($0.gid) }
        let isResizing = adjustGroups()
        let isPassDue = !isResizing && preparePass()
        if isPassDue { dissolveSurplus(idle: idle) }
        let mayRebalance = !isResizing && (!isPassDue || isQuiet)
        let resting = complete.filter { !(mayRebalance && rebalance($0)) }
        if isPassDue { continuePass(complete) }
        if isQuiet { for text in balance.waits + deferredWaits { wait("cluster", text) } }
        // Memory shares change with every move, so replicas adopt only the final ones.
        let mayResize = isQuiet && awaitAssignment()
        for group in resting where !isPassDue || mayResize { permitRestart(in: group, mayResize: mayResize) }
        if isQuiet, let gid = dissolving.first { note("group \(gid)", "it is surplus, and is dissolved next") }
        // After an election, a host that has not reported yet may still need replicas or restarts.
        if plan.activities.isEmpty,
            registry.hosts.contains(where: { $0.state != .removed && planner.contacts[$0.id] == nil && !isDown($0) })
        {
            note("cluster", "collecting the hosts' reports")
        }
    }

    /// Returns whether all hosts know their current replicas and shares. Until then, their reports may lack a restart.
    private mutating func awaitAssignment() -> Bool {
        let (groups, revision) = planner.assignment
        let isKnown =
            groups == registry.groups
            && usableHosts.allSatisfy { planner.contacts[$0.id]?.report.revision ?? 0 >= revision }
        if !isKnown { note("cluster", "collecting the hosts' reports") }
        return isKnown
    }

    private mutating func explainDispute(_ subject: String, on address: String) {
        wait(subject, "placement is paused by a consistency alarm on \(address); see `flotilla health`")
    }

    mutating func note(_ subject: String, _ text: String) {
        plan.activities.append(.init(subject: subject, text: text, waiting: false))
    }

    mutating func wait(_ subject: String, _ text: String) {
        plan.activities.append(.init(subject: subject, text: text, waiting: true))
    }

    // MARK: - Hosts and replicas

    func host(of replica: ManagedReplica) -> ManagedHost? { replica.host.flatMap { hosts[$0] } }
    func place(of replica: ManagedReplica) -> String { host(of: replica)?.address ?? replica.address }
    func isDown(_ host: ManagedHost) -> Bool { planner.silence(of: host.id, now: now) >= planner.timing.hostTimeout }
    func missingTime(of replica: ManagedReplica) -> UInt64? {
        planner.missingSince[replica.name].map { now - min(now, $0) }
    }

    /// 0 while the replica makes progress.
    func stallTime(of replica: ManagedReplica) -> UInt64 {
        planner.stalls[replica.name].map { now - min(now, $0.since) } ?? 0
    }

    func hasStalled(_ replica: ManagedReplica) -> Bool { stallTime(of: replica) >= replaceAfter }

    func status(of replica: ManagedReplica) -> NodeStatus? { statuses[replica.gid]?.first { $0.id == replica.id } }
    func isShortOfSpace(_ replica: ManagedReplica) -> Bool { status(of: replica)?.isShortOfSpace == true }

    func dataBytes(of gid: GroupID) -> UInt64 { planner.dataBytes[gid, default: 0] }

    func report(of replica: ManagedReplica) -> HostReport.Replica? {
        planner.report(of: replica.host, now: now)?.replicas[replica.name]
    }

    /// A force-recovered controller may have forgotten these replicas. A new one must not take over their directories.
    func directoryIDs(of gid: GroupID, on host: ManagedHost) -> [UInt64] {
        let prefix = ManagedReplica.namePrefix(gid)
        return (planner.contacts[host.id]?.report.replicas ?? [:]).keys.compactMap {
            $0.hasPrefix(prefix) ? UInt64($0.dropFirst(prefix.count).prefix(while: \.isNumber)) : nil
        }
    }

    /// The host is down, and was removed or has been restarted on an empty directory.
    func isGone(_ host: ManagedHost) -> Bool {
        isDown(host) && (host.state == .removed || usableHosts.contains { $0.address == host.address })
    }

    /// The hosts that are expected to serve, and how many of them are down.
    var outage: (down: Int, total: Int) {
        let used = Set(registry.groups.flatMap(\.members).compactMap(\.host))
        let expected = registry.hosts.filter { !isGone($0) && (!isDown($0) || used.contains($0.id)) }
        return (expected.count(where: isDown), expected.count)
    }

    /// Many hosts that vanish together suggest a network fault, and rebuilding them would overload the others.
    var isMassOutage: Bool {
        let (down, total) = outage
        return down >= 2 && 3 * down >= total
    }

    func isLost(_ replica: ManagedReplica) -> Bool {
        guard let missing = missingTime(of: replica) else { return false }
        if host(of: replica).map(isGone) == true { return true }
        // The processes of a killed host may hold their directories for a few seconds.
        if report(of: replica)?.condition == .failed, missing >= 2 * planner.timing.hostTimeout { return true }
        return missing >= replaceAfter && !isMassOutage
    }

    /// A sole replica converts by replacement, because stopping it would stop its group.
    func convertsByReplacement(_ replica: ManagedReplica) -> Bool {
        wanted == 1 && report(of: replica)?.restart == .convert
    }

    func mustMove(_ replica: ManagedReplica) -> Bool {
        host(of: replica)?.state != .active || convertsByReplacement(replica)
    }

    /// How many of the replicas fail together with the host. Sharing the host outweighs sharing its zone.
    func overlap(of host: ManagedHost?, with replicas: [ManagedReplica]) -> Int {
        guard let host else { return 0 }
        return replicas.reduce(0) { $0 + ($1.host == host.id ? 100 : self.host(of: $1)?.zone == host.zone ? 1 : 0) }
    }

    func keepsZones(of group: ManagedGroup, moving old: ManagedReplica, to target: ManagedHost) -> Bool {
        let others = group.members(except: old)
        return overlap(of: target, with: others) <= overlap(of: host(of: old), with: others)
    }

    private mutating func forgetHosts() {
        let used = Set(registry.groups.flatMap(\.replicas).compactMap(\.host))
        let empty = registry.hosts.filter { !used.contains($0.id) }
        let replaced = empty.filter { $0.state != .removed && isGone($0) }
        for host in replaced + empty.filter({ $0.state == .removed }).dropLast(Self.removedHostsMax) {
            plan.registry[host: host.id] = nil
        }
    }
}

extension ManagedGroup {
    var members: [ManagedReplica] { replicas.filter { $0.state == .member } }
    var joining: [ManagedReplica] { replicas.filter { $0.state == .joining } }

    func members(except replica: ManagedReplica?) -> [ManagedReplica] { members.filter { $0.id != replica?.id } }

    /// The replicas that remain once the pending change has finished.
    package var staying: [ManagedReplica] {
        let kept = replicas.filter { [.initial, .restoring, .joining, .member].contains($0.state) }
        return kept.filter { replica in !kept.contains { $0.replaces == replica.id } }
    }
}
