package import Keyspace

extension ReplicaPlanner {
    /// - Parameter activities: of the latest round.
    package func overview(_ registry: HostRegistry, map: ShardMap, activities: [HostOverview.Activity], now: UInt64)
        -> HostOverview
    {
        let possible = min(registry.settings.replicas, registry.hosts.count { $0.state == .active })
        let areGroupsReady = registry.groups.filter { $0.gid == .controller || map.groups[$0.gid] != nil }.allSatisfy {
            views[$0.gid]?.healthy($0.members).count ?? 0 >= max(1, possible)
        }
        return HostOverview(
            hosts: registry.hosts.compactMap { describe($0, in: registry, now: now) }.sorted {
                $0.address < $1.address
            },
            activities: activities, settings: registry.settings, paused: registry.isPaused,
            ready: areGroupsReady && map.shards.allSatisfy { map.groups[$0.gid]?.hasReported == true })
    }

    private func describe(_ host: ManagedHost, in registry: HostRegistry, now: UInt64) -> HostOverview.Host? {
        let replicas = registry.replicas(on: host.id).filter(\.state.runs)
        if host.state == .removed, replicas.isEmpty { return nil }
        let silence = silence(of: host.id, now: now)
        let status: HostOverview.Host.Status =
            switch host.state {
            case .removed: .removing
            case .draining where replicas.isEmpty: .drained
            case _ where silence >= timing.hostTimeout:
                silence / 1_000 >= registry.settings.replaceAfterSeconds ? .dead : .down
            case .draining: .draining
            case .active: .up
            }
        let report = contacts[host.id]?.report
        let assigned = registry.replicas(on: host.id).map(\.name)
        let current = self.report(of: host.id, now: now)
        return HostOverview.Host(
            id: host.id, address: host.address, zone: host.zone, status: status, redisAddress: report?.redisAddress,
            httpAddress: report?.httpAddress,
            replicas: replicas.map {
                HostOverview.Replica(
                    groupId: $0.gid, id: $0.id, address: $0.address, state: $0.state,
                    leader: views[$0.gid]?.leader.id == $0.id, engine: report?.replicas[$0.name]?.engine,
                    problem: report?.replicas[$0.name]?.problem)
            },
            setAside: current == nil ? host.diverged : current?.paths { !assigned.contains($0) }, usage: current?.usage)
    }
}
