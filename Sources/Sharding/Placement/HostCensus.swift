package import Keyspace

/// The cluster as its reachable hosts know it, for `flotilla status` during a controller outage.
package struct HostCensus: Sendable {
    /// For so many milliseconds after a host's start, its replicas may not listen yet.
    private static let startupTime: UInt64 = 10_000

    /// The newest copy among the hosts.
    package private(set) var registry: HostRegistry
    private var responders: [HostID: HostIdentity] = [:]
    /// By the replicas' addresses.
    package private(set) var statuses: [String: NodeStatus] = [:]

    package init(_ registry: HostRegistry) { self.registry = registry }

    package var hostAddresses: Set<String> { Set(hosts.map(\.address)) }
    package var replicaAddresses: Set<String> { Set(registry.groups.flatMap(\.addresses)) }

    /// Ignores the hosts of other clusters.
    package mutating func record(_ host: HostIdentity) {
        guard let theirs = host.registry, theirs.id == registry.id else { return }
        responders[host.id] = host
        if theirs.supersedes(registry) { registry = theirs }
    }

    package mutating func record(_ status: NodeStatus, at address: String) {
        if status.clusterID == registry.clusterID { statuses[address] = status }
    }

    /// False if too few of the controller's voters run, so that waiting for an election is futile.
    package var mayElectController: Bool {
        guard let group = registry[group: .controller] else { return true }
        let voters = group.replicas.filter { $0.state.runs && $0.state != .joining && $0.state != .abandoned }
        let running =
            voters.count { replica in
                let uptime = replica.host.flatMap { responders[$0]?.uptimeMilliseconds } ?? .max
                return statuses[replica.address] != nil || uptime < Self.startupTime
            } + group.adoptedAddresses.count { statuses[$0] != nil }
        return 2 * running > voters.count + group.adoptedAddresses.count
    }

    /// A host is `up` if it has responded. No replica is marked as a leader.
    package var hosts: [HostOverview.Host] {
        let rows = registry.hosts.compactMap { host -> HostOverview.Host? in
            let replicas = registry.replicas(on: host.id).filter(\.state.runs).map {
                HostOverview.Replica(
                    groupId: $0.gid, id: $0.id, address: $0.address, state: $0.state, leader: false,
                    engine: statuses[$0.address]?.engine, problem: nil)
            }
            if host.state == .removed, replicas.isEmpty { return nil }
            return HostOverview.Host(
                id: host.id, address: host.address, zone: host.zone, status: responders[host.id] == nil ? .down : .up,
                redisAddress: nil, httpAddress: nil, replicas: replicas, setAside: nil)
        }
        return rows.sorted { $0.address < $1.address }
    }
}
