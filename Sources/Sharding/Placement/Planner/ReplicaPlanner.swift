internal import FlotillaSharding
package import Keyspace

/// Places and heals replicas. Each term of the controller has a new planner, so an election restarts all timers.
///
/// For each round, read the registry, then query the nodes at `addresses(in:)`, measure the shards if `needsSizes`, and
/// call `plan`. Report the result of each `check` action. Times are monotonic milliseconds.
/// docs/internals/hosts.md gives the safety rules.
package struct ReplicaPlanner: Sendable {
    package struct Timing: Sendable {
        /// A host without a report for this long is down.
        package var hostTimeout: UInt64 = 5_000
        /// Rebalancing starts when no host has appeared for this long, so hosts that start together are placed together.
        package var settleTime: UInt64 = 5_000
        /// A new replica or group that does not respond for this long is abandoned.
        package var joinTimeout: UInt64 = 60_000
        /// The pause after a failed consistency check, and before a host on which a new replica failed gets another.
        /// It doubles with each failure.
        package var backoff: ClosedRange<UInt64> = 5_000...600_000
        /// A consistency check permits removals for this long.
        package var checkValidity: UInt64 = 60_000
        /// Between checks of the balance, while the hosts and groups stay the same.
        package var balanceInterval: UInt64 = 60_000
        /// For this long, balancing does not move a shard again or move a replica back.
        package var coolDown: UInt64 = 600_000

        package init() {}

        func pause(after previous: UInt64?) -> UInt64 {
            previous.map { min(2 * $0, backoff.upperBound) } ?? backoff.lowerBound
        }
    }

    struct Contact: Sendable {
        var report: HostReport
        var time: UInt64
        var upSince: UInt64
    }

    let timing: Timing
    let startedAt: UInt64
    private(set) var contacts: [HostID: Contact] = [:]
    private(set) var views: [GroupID: GroupView] = [:]
    /// The size of each group's data. A group without a leader keeps its last size.
    private(set) var dataBytes: [GroupID: UInt64] = [:]
    /// By replica name: since when neither the controller nor the group's leader has reached it.
    private(set) var missingSince: [String: UInt64] = [:]
    /// By replica name.
    private(set) var stalls: [String: ReplicaStall] = [:]
    /// By replica name: when it finished joining, or `.max` before that. Its host has not reported since.
    private(set) var unmeasured: [String: UInt64] = [:]
    /// Since when a group has had no healthy member.
    private(set) var unavailableSince: [GroupID: UInt64] = [:]
    private(set) var failures: [HostID: (time: UInt64, pause: UInt64)] = [:]
    /// For each disputed group, a replica whose mismatch alarm pauses it.
    private(set) var disputes: [GroupID: String] = [:]
    /// The latest check of each group that has more members than it should, and of the controller while there are
    /// `unmappedGroups`.
    private(set) var checks: [GroupID: ShrinkCheck] = [:]
    /// The groups that still run although they have left the shard map.
    private var unmappedGroups: Set<GroupID> = []
    private(set) var balance: BalanceState = BalanceState()
    package internal(set) var archiving: LogArchiving = LogArchiving()
    /// As in the latest round.
    private(set) var disks: HostDisks?
    /// The groups as the hosts must know them to size their replicas, and the first revision that had them.
    private(set) var assignment: (groups: [ManagedGroup], revision: UInt64) = ([], 0)
    /// Includes members that are not in the registry.
    private var memberAddresses: [GroupID: [String]] = [:]

    package init(now: UInt64, timing: Timing = Timing()) { (startedAt, self.timing) = (now, timing) }

    /// Returns whether the report has news that justifies a round.
    @discardableResult
    package mutating func record(_ report: HostReport, now: UInt64) -> Bool {
        let previous = self.report(of: report.id, now: now) == nil ? nil : contacts[report.id]
        contacts[report.id] = Contact(report: report, time: now, upSince: previous?.upSince ?? now)
        archiving.record(report, now: now)
        return previous?.report.replicas != report.replicas
    }

    /// `nil` unless the host is up.
    package func report(of host: HostID?, now: UInt64) -> HostReport? {
        host.flatMap { contacts[$0] }.flatMap { now < $0.time + timing.hostTimeout ? $0.report : nil }
    }

    package func silence(of host: HostID, now: UInt64) -> UInt64 { now - min(now, contacts[host]?.time ?? startedAt) }

    package func addresses(in registry: HostRegistry) -> [String] {
        Set(registry.groups.flatMap { $0.addresses + (memberAddresses[$0.gid] ?? []) }).sorted()
    }

    /// The statuses of these replicas must list their shards, because their groups are about to be deleted.
    package static func addressesNeedingShards(in registry: HostRegistry, map: ShardMap) -> [String] {
        unmappedGroups(in: registry, map: map).flatMap(\.addresses)
    }

    private static func unmappedGroups(in registry: HostRegistry, map: ShardMap) -> [ManagedGroup] {
        registry.groups.filter {
            $0.gid != .controller && $0.isJoined && map.groups[$0.gid] == nil && !$0.addresses.isEmpty
        }
    }

    package func needsSizes(_ map: ShardMap, now: UInt64) -> Bool {
        now >= max(balance.nextPass, balance.nextMeasurement) && map.moves.isEmpty
    }

    /// - Parameter sizes: in bytes, of the shards whose groups have responded.
    package mutating func record(sizes: [ShardID: UInt64], in map: ShardMap, now: UInt64) {
        balance.sizes.merge(sizes) { $1 }
        let missed = map.shardIDs.first { sizes[$0] == nil && map[$0].gid != .none }
        balance.unmeasured = missed.map { (map[$0].gid, balance.unmeasured?.since ?? now) }
        if sizes.count == map.shardCount { balance.measuredAt = now }
        balance.nextMeasurement = now + timing.balanceInterval
    }

    /// - Parameter ids: the replicas of the `check` action.
    package mutating func record(_ result: ReplicaPlan.CheckResult, of ids: [UInt64], in gid: GroupID, now: UInt64) {
        checks[gid] = ShrinkCheck(result, of: ids, after: checks[gid], timing, now: now)
    }

    /// - Parameter statuses: of the nodes of this cluster that responded.
    package mutating func plan(
        _ registry: HostRegistry, map: HeldMap, version: ClusterVersion, statuses: [NodeStatus], now: UInt64
    )
        -> ReplicaPlan
    {
        let byGroup = Dictionary(grouping: statuses, by: \.gid)
        observe(registry, byGroup, now: now)
        archiving.observe(registry, now: now)
        expireChecks(registry, map.map)
        var round = PlanningRound(self, registry, map, byGroup, now: now)
        if version.supports(.placementBySize) { round.plan.placement = ShardPlacement() }
        if version.supports(.forkRecords) { round.recordForks() }
        round.run()
        (balance, disks) = (round.balance, round.disks)
        for host in round.failedHosts { failures[host] = (now, timing.pause(after: failures[host]?.pause)) }
        return round.plan
    }

    private mutating func observe(_ registry: HostRegistry, _ statuses: [GroupID: [NodeStatus]], now: UInt64) {
        let old = self
        (views, missingSince, stalls, unavailableSince, memberAddresses) = ([:], [:], [:], [:], [:])
        (unmeasured, dataBytes) = ([:], [:])
        if assignment.groups != registry.groups { assignment = (registry.groups, registry.revision) }
        contacts = contacts.filter { now < $1.time + timing.hostTimeout || registry[host: $0] != nil }
        failures = failures.filter { now < $1.time + 2 * timing.backoff.upperBound }
        for group in registry.groups {
            let responses = statuses[group.gid] ?? []
            let view = GroupView(responses, requiredIndex: old.views[group.gid]?.leader.commitIndex)
            views[group.gid] = view
            let sizes = (view.map { [$0.leader] } ?? responses).map {
                $0.storageBytes - min($0.storageBytes, $0.reusableBytes)
            }
            dataBytes[group.gid] = max(sizes.max() ?? 0, view == nil ? old.dataBytes[group.gid, default: 0] : 0)
            memberAddresses[group.gid] = responses.max { $0.lastApplied < $1.lastApplied }?.members.map(\.address)
            if view?.members.contains(where: \.isHealthy) != true {
                unavailableSince[group.gid] = old.unavailableSince[group.gid] ?? now
            }
            for replica in group.replicas where replica.state.runs {
                let joinedAt = replica.state == .joining ? .max : old.unmeasured[replica.name].map { min($0, now) }
                let reportedAt = replica.host.flatMap { contacts[$0]?.time } ?? 0
                if let joinedAt, reportedAt <= joinedAt { unmeasured[replica.name] = joinedAt }
                let member = view?[replica.id]
                let (status, stall) = (responses.first { $0.id == replica.id }, old.stalls[replica.name])
                stalls[replica.name] =
                    if let view { ReplicaStall(of: replica.id, status, in: view, after: stall, now: now) } else {
                        stall
                    }
                let responds = status != nil && (member != nil || view == nil)
                let isPreparing = report(of: replica.host, now: now)?.replicas[replica.name]?.condition == .preparing
                if member?.isActive == true || responds || isPreparing { continue }
                // A host that returns gets the whole delay to start its replicas.
                let hostStart = replica.host.flatMap { contacts[$0]?.upSince } ?? 0
                let since = old.missingSince[replica.name] ?? (view == nil ? nil : now)
                missingSince[replica.name] = since.map { max($0, hostStart) }
            }
        }
        disputes = statuses.compactMapValues { responses in
            responses.filter { status in
                status.alarms.contains { $0.kind == .controllerMismatch || $0.kind == .shardMismatch }
                    && views[status.gid]?.ignoresAlarm(of: status.id) != true
            }.map(\.address).min()
        }
    }

    /// A check counts only for the removals that were due when it started.
    private mutating func expireChecks(_ registry: HostRegistry, _ map: ShardMap) {
        let unmapped = Set(Self.unmappedGroups(in: registry, map: map).map(\.gid))
        if !unmapped.isSubset(of: exchange(&unmappedGroups, with: unmapped)) { checks[.controller] = nil }
        checks = checks.filter { gid, _ in
            registry[group: gid]?.members.count ?? 0 > registry.settings.replicas
                || (gid == .controller && !unmapped.isEmpty)
        }
    }
}
