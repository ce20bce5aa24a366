internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Compares the health model with the true state of the cluster.
extension World {
    private static let healthInterval: UInt64 = 300

    /// A cluster that is reported healthy has all its voters, and they run.
    mutating func checkHealth(_ registry: HostRegistry, _ map: ShardMap, _ statuses: [NodeStatus], on node: Int) throws
    {
        guard now >= (managed.health?.observation.now ?? 0) + Self.healthInterval,
            let planner = managed.planners[node]?.planner
        else { return }
        // These statuses list no shards, so the observation has no map.
        var observation = HealthObservation(now: now)
        var registry = registry
        registry.backup = nil
        observation.hosts = HostListing(
            registry: registry, overview: planner.overview(registry, map: map, activities: managed.activities, now: now)
        )
        let byGroup = Dictionary(grouping: statuses, by: \.gid)
        for group in registry.groups where group.gid == .controller || map.groups[group.gid] != nil {
            let found = byGroup[group.gid] ?? []
            let addresses = found.max { $0.lastApplied < $1.lastApplied }?.members.map(\.address) ?? group.addresses
            observation.members[group.gid] = addresses.map { address in
                GroupHealth.Member(address: address, status: found.first { $0.address == address })
            }
        }
        let health = ClusterHealth(observation, earlier: managed.health)
        managed.health = health
        try followRemedies(of: health)
        for gid in health.groups.map(\.gid) where health.isHealthy {
            let running = try committedMembership(of: gid).voters.count {
                nodes[groups[gid].nodes[Int($0.rawValue)]].isUp
            }
            if running < registry.settings.replicas {
                try violate("the cluster is reported healthy, although group \(gid) has \(running) running voters")
            }
        }
    }

    func checkHealthRecovers() throws {
        // A small disk may stay nearly full.
        if let left = managed.health?.problems.first(where: { $0.severity != .warning && $0.kind != .diskFull }) {
            try violate("the cluster is degraded long after healing: \(left.subject): \(left.problem)")
        }
    }
}
