package import Keyspace

extension ReplicaPlanner {
    /// Refuses a count that the hosts cannot provide, or that could discard the last good copy.
    package func check(_ change: HostChange, of registry: HostRegistry, now: UInt64) throws(KvError) {
        if case .setGroups(let count?) = change {
            try check(groups: count, of: registry.settings.replicas, in: registry)
        }
        if case .configure(let count?, _, _) = change, count > registry.settings.replicas,
            let groups = registry.settings.groups
        {
            try check(groups: groups, of: count, in: registry)
        }
        guard case .configure(let count?, _, _) = change, count != registry.settings.replicas,
            let problem = problem(withReplicas: count, in: registry, now: now)
        else { return }
        // A new leader has not received all reports yet.
        if now < startedAt + timing.hostTimeout / 2 { throw KvError(.busy, problem, retryAfterMilliseconds: 500) }
        throw KvError(.failedPrecondition, problem)
    }

    private func check(groups count: Int, of replicas: Int, in registry: HostRegistry) throws(KvError) {
        // A host also needs ports for the controller, and for a replica that it replaces.
        let limit = max(1, registry.activeHostCount * (ManagedHost.replicasMax - 2) / replicas)
        guard count > limit else { return }
        throw KvError(
            .failedPrecondition,
            "these hosts can run at most \(counted(limit, "group")) of \(counted(replicas, "replica")); set fewer --groups, or add hosts"
        )
    }

    private func problem(raisingTo count: Int, in registry: HostRegistry, now: UInt64) -> String? {
        // Their directories would be kept until their groups have `count` other replicas.
        let removed = registry.groups.flatMap(\.replicas).filter {
            [.leaving, .retired, .deletable].contains($0.state)
        }
        let live = registry.hosts.filter { $0.state == .active }.compactMap { host in
            report(of: host.id, now: now).map {
                (
                    capacity: disks?.capacity(of: host.id, keeping: removed) ?? Double($0.freeBytes),
                    address: host.address
                )
            }
        }
        guard live.count >= count, let smallest = live.min(by: <) else {
            return
                "\(count) replicas need as many hosts, but \(live.count) can take replicas; add hosts with `flotilla start --join HOST:PORT`"
        }
        let data = dataBytes.values.reduce(0) { $0 + Double($1) }
        guard live.reduce(0, { $0 + min($1.capacity, data) }) < Double(count) * data else { return nil }
        let remedy =
            removed.contains { registry[host: $0.host]?.address == smallest.address }
            ? "a replica on \(smallest.address) is being removed; retry afterwards, or add a host"
            : "free space on \(smallest.address), or add a host"
        return "the disks cannot hold \(count) copies of \(Int(data / 1_048_576)) MiB; \(remedy)"
    }

    private func problem(withReplicas count: Int, in registry: HostRegistry, now: UInt64) -> String? {
        guard count < registry.settings.replicas else { return problem(raisingTo: count, in: registry, now: now) }
        if let address = disputes.values.min() { return "\(address) has a consistency alarm; see `flotilla health`" }
        for group in registry.groups where group.isJoined && !group.members.isEmpty {
            let healthy = views[group.gid]?.healthy(group.members).count ?? 0
            if healthy < min(count, group.members.count) {
                return
                    "\(group.name) has \(healthy) replicas that are caught up and verified, but needs \(count); see `flotilla health`"
            }
        }
        return nil
    }
}
