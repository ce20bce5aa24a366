package import Client
internal import FlotillaHost
internal import FlotillaPlacement
package import Keyspace

/// Where the groups of a shard map run. A user without the right to monitor gets only the replicas' addresses.
package struct GroupLocations {
    package let statuses: [NodeStatus]
    private let map: ShardMap
    /// By replica address.
    private var hosts: [String: String] = [:]

    /// - Parameter gids: the groups whose replicas are asked for their status.
    package init(_ map: ShardMap, asking gids: [GroupID], _ cluster: ClusterOptions, _ client: ControllerClient) async {
        self.map = map
        statuses = await cluster.makeStatusClient().promptStatuses(gids.flatMap { map.groups[$0]?.addresses ?? [] })
        guard let registry = try? await client.hosts(timeout: .seconds(2))?.registry else { return }
        for replica in registry.groups.flatMap(\.replicas) {
            hosts[replica.address] = registry[host: replica.host]?.address
        }
    }

    /// A hand-run node is listed by its own address.
    package func hosts(of gid: GroupID) -> [String] {
        (map.groups[gid]?.addresses ?? []).map { hosts[$0] ?? $0 }.sorted()
    }

    package func leader(of gid: GroupID) -> String? {
        let leader = statuses.filter { $0.gid == gid && $0.role == .leader }.max { $0.term < $1.term }
        return leader.map { hosts[$0.address] ?? $0.address }
    }
}

extension StatusClient {
    /// Leaves out the nodes that do not respond in time.
    package func promptStatuses(_ addresses: [String], within timeout: Duration = .seconds(2)) async -> [NodeStatus] {
        await withTaskGroup(of: [NodeStatus]?.self) { tasks in
            for address in addresses { tasks.addTask { (try? await [self.node(address)]) ?? [] } }
            tasks.addTask {
                try? await Task.sleep(for: timeout)
                return nil
            }
            defer { tasks.cancelAll() }
            var nodes: [NodeStatus] = []
            for _ in addresses {
                guard case let response?? = await tasks.next() else { break }
                nodes += response
            }
            return nodes
        }
    }
}
