package import FlotillaSharding
package import Keyspace

/// Turns observations into the cluster's list of problems. No other code decides whether a cluster is healthy.
package struct ClusterHealth: Sendable {
    static let placementRemedy: String = "`flotilla host list` shows the progress of placement"
    private static let namedShardsMax: Int = 10

    package let observation: HealthObservation
    /// The controller first.
    package let groups: [GroupHealth]
    /// Most serious first. Includes the warnings.
    package private(set) var problems: [HealthProblem] = []
    /// Shards that were idle in this sample and the earlier one, in ascending order.
    package let unservedShards: [ShardID]
    /// Shards that no leader serves in this sample, although their group has a leader.
    private let idleShards: Set<ShardID>

    /// - Parameter earlier: a previous sample. Every follower lags and every migration pauses its shard for a moment, so
    ///   these count only if they have lasted since then.
    package init(_ observation: HealthObservation, earlier: ClusterHealth? = nil) {
        self.observation = observation
        groups = observation.members.sorted { $0.key < $1.key }.map { gid, members in
            GroupHealth(gid: gid, members: members, earlier: earlier?.groups.first { $0.gid == gid })
        }
        idleShards = observation.map.map { [groups] in Self.idleShards(of: $0, in: groups) } ?? []
        unservedShards = idleShards.intersection(earlier?.idleShards ?? []).sorted()
        var found = clusterProblems()
        found += observation.hosts?.problems(now: observation.now) ?? []
        for group in groups where !observation.awaitsInit {
            found += GroupDiagnosis(group: group, observation: observation, judgesLag: earlier != nil).problems
        }
        observation.hosts?.markEffectsOfOutages(in: &found)
        problems = HealthProblem.Severity.allCases.flatMap { severity in found.filter { $0.severity == severity } }
    }

    package var isHealthy: Bool { problems.allSatisfy { $0.severity == .warning } }

    /// A sample taken shortly after this one may give a different list.
    package var needsSecondSample: Bool {
        !idleShards.isEmpty || groups.contains { $0.readyMembers.count < $0.members.count(where: { $0.status != nil }) }
    }

    private static func idleShards(of map: ShardMap, in groups: [GroupHealth]) -> Set<ShardID> {
        let leaders = groups.filter { $0.gid != .controller }.compactMap(\.leader?.status)
        let led = Set(leaders.map(\.gid))
        // The map may be older than the statuses, so a shard counts as served in any group.
        let served = leaders.flatMap(\.shards).filter { $0.state == .serving || $0.state == .gcing }.map(\.shard)
        return Set(map.shardIDs.filter { led.contains(map[$0].gid) }).subtracting(served)
    }

    private func clusterProblems() -> [HealthProblem] {
        var problems: [HealthProblem] = []
        func add(_ kind: HealthProblem.Kind, _ text: String, _ remedy: String) {
            problems.append(HealthProblem(kind, "cluster", text, remedy: remedy))
        }
        if let error = observation.controllerError {
            let isPartial = observation.map == nil && groups.allSatisfy { $0.gid == .controller }
            let effect = isPartial ? "the groups were not checked" : "the controller is unavailable"
            let remedy =
                observation.awaitsInit
                ? "for a new cluster, run `flotilla init`; otherwise start or repair the hosts in --join"
                : observation.isManaged
                    ? "start the hosts that are down; if most of them are lost, see `flotilla host recover --help`"
                    : "restore the controller, or correct its address"
            add(.controllerUnavailable, "\(effect): \(error)", remedy)
        }
        if let unassigned = observation.map?.shards.count(where: { $0.gid == .none }), unassigned > 0 {
            add(
                .shardsUnserved, "no group serves \(counted(unassigned, "shard"))",
                observation.isManaged ? Self.placementRemedy : "run `flotilla controller join GID=HOST:PORT`")
        }
        if !unservedShards.isEmpty {
            let names = unservedShards.prefix(Self.namedShardsMax).map { "\($0)" }.joined(separator: ", ")
            let more = unservedShards.count - Self.namedShardsMax
            add(
                .shardsUnserved, "no group serves shard \(names)" + (more > 0 ? " and \(more) more" : ""),
                "a migration may be waiting for its target; see `flotilla controller moves`")
        }
        let isUpgrading = groups.contains { group in
            // A new replica reports an old version until it has caught up.
            let versions = group.members.compactMap { $0.status?.versions }
            return versions.contains { build in versions.allSatisfy { $0.active < build.supported.upperBound } }
        }
        if isUpgrading {
            add(
                .upgradeUnfinished, "the upgrade is not finalized",
                "once every replica runs the new release, run `flotilla upgrade finalize`")
        }
        return problems
    }
}
