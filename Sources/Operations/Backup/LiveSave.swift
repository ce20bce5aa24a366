package import Client
internal import Engines
package import FlotillaBackup
package import FlotillaInspect
internal import FlotillaSystem
package import Keyspace

/// Saves a snapshot of one running group.
package struct LiveSave: Sendable {
    package enum Source: Sendable {
        /// A replica, or a host that stands for its cluster.
        case node(String)
        case cluster([String])
    }

    private let security: ClientSecurity
    private let gid: GroupID?
    private let rate: TransferRate

    package init(security: ClientSecurity, gid: GroupID?, rate: TransferRate) {
        (self.security, self.gid, self.rate) = (security, gid, rate)
    }

    /// - Parameter madeBy: the program and its version.
    package func write(from source: Source, to out: String, madeBy: String) async throws -> SaveLive.Outcome {
        try UnfinishedOutput.checkIsFree(out)
        let client = ExportClient(security: security, streams: rate.bytesPerSecond == nil)
        let (copy, clusterID) =
            switch source {
            case .node(let address): try await open(node: address, client)
            case .cluster(let endpoints): try await open(cluster: endpoints, client)
            }
        let save = try SaveLive(.snapshot, out: out, clusterId: BytesText.hex(clusterID), rate: rate, madeBy: madeBy)
        do {
            try await save.add(copy, from: client)
            try await save.finish()
        } catch {
            save.discard()
            throw error
        }
        if !copy.source.leads { note("the node is a follower: the snapshot may lack the latest writes") }
        return save.outcome
    }

    private func open(node address: String, _ client: ExportClient) async throws -> (GroupCopy, clusterID: [UInt8]) {
        let status = try await StatusClient(security: security).node(address)
        if status.engine == NodeStatus.gatewayEngine { return try await open(cluster: [address], client) }
        if let gid, gid != status.gid {
            let actual = status.gid == .controller ? "the controller" : "group \(status.gid)"
            throw ClientError(
                .notFound, "the node at \(address) belongs to \(actual), not group \(gid); give a node of that group")
        }
        guard status.obstacle == nil, !status.clusterID.isEmpty else {
            let reason = status.obstacle?.sentence ?? "it is starting"
            throw ClientError(.unavailable, "the node at \(address) refused the export: \(reason)")
        }
        return (try await client.open(at: address, gid: status.gid, clusterID: status.clusterID), status.clusterID)
    }

    private func open(cluster endpoints: [String], _ client: ExportClient) async throws
        -> (GroupCopy, clusterID: [UInt8])
    {
        let map = try await ControllerClient(endpoints: endpoints, security: security).query().map
        let groups = map.groups.keys.sorted()
        let names = groups.isEmpty ? "none" : groups.map { "\($0)" }.joined(separator: ", ")
        guard let chosen = gid ?? (groups.count == 1 ? groups.first : nil) else {
            throw ClientError(
                .invalidArgument,
                "a snapshot holds one group; give --group (groups: \(names)), or use `flotilla backup create`")
        }
        guard let addresses = chosen == .controller ? endpoints : map.groups[chosen]?.addresses else {
            throw ClientError(.notFound, "there is no group \(chosen) (groups: \(names))")
        }
        return (try await client.openFromLeader(addresses, gid: chosen, clusterID: map.clusterID), map.clusterID)
    }
}
