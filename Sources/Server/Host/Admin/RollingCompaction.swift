internal import Client
internal import FlotillaSharding
internal import FlotillaSystem
package import Keyspace

/// Compacts one replica at a time, the leader last, so that its group keeps serving.
package struct RollingCompaction {
    package struct Row: Encodable {
        package let groupId: UInt64
        package let address: String
        package let bytesBefore: UInt64
        package let bytesAfter: UInt64
    }

    private static let pollInterval: Duration = .milliseconds(200)

    private let cluster: ClusterProbe
    private let force: Bool
    private let progress: (String) -> Void

    /// - Parameter force: skips unreachable members, and lets a group wait for a replica that blocks writes.
    package init(_ cluster: ClusterProbe, force: Bool, progress: @escaping (String) -> Void) {
        (self.cluster, self.force, self.progress) = (cluster, force, progress)
    }

    /// Without a group, it compacts all shard groups.
    package func run(_ gid: GroupID?) async throws -> [Row] {
        let map: ShardMap = try await cluster.makeController().query().map
        let client: StatusClient = cluster.makeStatusClient()
        var rows: [Row] = []
        for gid in gid.map({ [$0] }) ?? map.groups.keys.sorted() {
            guard let addresses = gid == .controller ? cluster.addresses : map.groups[gid]?.addresses else {
                throw ClientError(.notFound, "there is no group \(gid); `controller query` lists the groups")
            }
            let nodes: [AskedNode] = await ClusterSurvey.members(
                of: gid, at: addresses, clusterID: map.clusterID, cluster)
            try nodes.throwRefusal()
            let reachable: [AskedNode] = nodes.filter { $0.status != nil }
            for node in nodes where node.status == nil {
                guard force, !reachable.isEmpty else {
                    throw ClientError(
                        .unavailable,
                        "\(node.address) of group \(gid) is unreachable; start it, or give --force to compact the others"
                    )
                }
                progress("skipping \(node.address), which is unreachable")
            }
            let order: [AskedNode] =
                reachable.filter { $0.status?.role != .leader } + reachable.filter { $0.status?.role == .leader }
            for node in order {
                rows.append(try await compact(node.address, of: gid, members: order.map(\.address), client))
            }
        }
        return rows
    }

    private func compact(_ address: String, of gid: GroupID, members: [String], _ client: StatusClient) async throws
        -> Row
    {
        // An interrupted or concurrent run may have left one compacting.
        for member in members {
            _ = try await follow(client.compaction(of: gid, at: member), of: gid, at: member, client)
        }
        if try await client.compaction(of: gid, at: address).blocksWrites {
            try await relieve(address, of: gid, members: members, client)
        }
        let status: CompactionStatus = try await follow(
            client.compaction(of: gid, at: address, start: true), of: gid, at: address, client)
        guard status.error.isEmpty else {
            throw ClientError(.failedPrecondition, "compacting \(address) failed: \(status.error)")
        }
        progress("compacted \(address): \(humanBytes(status.bytesBefore)) to \(humanBytes(status.bytesAfter))")
        return Row(
            groupId: gid.rawValue, address: address, bytesBefore: status.bytesBefore, bytesAfter: status.bytesAfter)
    }

    /// Reports the progress until the compaction ends.
    private func follow(_ first: CompactionStatus, of gid: GroupID, at address: String, _ client: StatusClient)
        async throws -> CompactionStatus
    {
        var status: CompactionStatus = first
        var shown: UInt32?
        while status.isRunning {
            if shown != status.percent / 10 { progress("compacting \(address): \(status.percent)%") }
            shown = status.percent / 10
            try await Task.sleep(for: Self.pollInterval)
            status = try await client.compaction(of: gid, at: address)
            guard status.id != 0 else {
                throw ClientError(.unavailable, "\(address) restarted while compacting; run the command again")
            }
        }
        return status
    }

    /// Waits until the other members can serve alone, and moves the leadership to one of them.
    private func relieve(_ address: String, of gid: GroupID, members: [String], _ client: StatusClient) async throws {
        let deadline: ContinuousClock.Instant = .now + .seconds(force ? 10 : 300)
        var earlier: GroupHealth?
        while ContinuousClock.now < deadline {
            let nodes: [AskedNode] = await cluster.nodeStatuses(members, gid: gid)
            let health: GroupHealth = GroupHealth(
                gid: gid, members: nodes.map { GroupHealth.Member(address: $0.address, status: $0.status) },
                earlier: earlier)
            if let leader = health.leader, let voters = leader.status?.members.count(where: \.isVoter) {
                guard members.count - 1 > voters / 2 else { break }
                if health.readyMembers.count(where: { $0.address != address }) > voters / 2 {
                    if leader.address == address {
                        _ = try await client.transferLeadership(of: gid, to: nil, at: address)
                    }
                    return
                }
            }
            if earlier == nil { progress("waiting for the other members of group \(gid) to catch up") }
            earlier = health
            try await Task.sleep(for: Self.pollInterval)
        }
        guard force else {
            throw ClientError(
                .failedPrecondition,
                "group \(gid) has no quorum without \(address) and would pause while it compacts; give --force to accept that"
            )
        }
    }
}
