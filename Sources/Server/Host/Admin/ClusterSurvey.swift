package import Client
package import FlotillaSharding
package import Keyspace

/// Queries every member of the controller and of all joined groups for its versions.
package struct ClusterSurvey {
    package let clusterID: [UInt8]
    package let upgrade: UpgradeSurvey
    /// By address; unreachable nodes are absent.
    package let statuses: [String: NodeStatus]

    package init(_ cluster: ClusterProbe, _ client: StatusClient) async throws(ClientError) {
        let controller: ControllerClient = cluster.makeController()
        let map: ShardMap = try await controller.query().map
        var groups: [GroupID: [String]] = map.groups.mapValues(\.addresses)
        groups[.controller] = cluster.addresses
        var nodes: [UpgradeSurvey.Node] = []
        var statuses: [String: NodeStatus] = [:]
        for (gid, addresses) in groups.sorted(by: { $0.key < $1.key }) {
            for member in await Self.members(of: gid, at: addresses, clusterID: map.clusterID, cluster) {
                var node: UpgradeSurvey.Node = UpgradeSurvey.Node(gid: gid, address: member.address, versions: nil)
                if let status = member.status {
                    node.versions = try? await client.versions(of: status, at: node.address)
                }
                statuses[member.address] = member.status
                nodes.append(node)
            }
        }
        clusterID = map.clusterID
        upgrade = UpgradeSurvey(nodes)
        self.statuses = statuses
    }

    /// The group's own membership counts: the shard map and `--endpoints` may be incomplete or out of date.
    package static func members(of gid: GroupID, at addresses: [String], clusterID: [UInt8], _ cluster: ClusterProbe)
        async -> [AskedNode]
    {
        func query(_ addresses: [String]) async -> [AskedNode] {
            await cluster.resolvedStatuses(addresses, gid: gid).map { node in
                var node: AskedNode = node
                if node.status?.gid != gid || node.status?.clusterID != clusterID { node.status = nil }
                return node
            }
        }
        let listed: [AskedNode] = await query(addresses)
        let newest: NodeStatus? = listed.compactMap(\.status).max { $0.lastApplied < $1.lastApplied }
        let members: [String] = newest?.members.map(\.address) ?? []
        return members.isEmpty || members == listed.map(\.address) ? listed : await query(members)
    }

    package func party(_ gid: GroupID) -> Party { Party(clusterID: clusterID, gid: gid, identity: []) }

    package func controllerLeader() throws(ClientError) -> String {
        let leaders: [String: NodeStatus] = statuses.filter { $1.gid == .controller && $1.role == .leader }
        guard let leader = leaders.max(by: { $0.value.term < $1.value.term }) else {
            throw ClientError(.unavailable, "the controller has no leader; see `flotilla controller status`")
        }
        return leader.key
    }
}
