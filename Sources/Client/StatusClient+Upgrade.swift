internal import GRPCCore
package import Keyspace
internal import Wire

/// The requests of `flotilla upgrade`. Each may be repeated safely.
extension StatusClient {
    private static let upgradeTimeout: Duration = .seconds(15)

    /// A node's versions, also for the releases whose status has none.
    package func versions(of status: NodeStatus, at address: String) async throws(ClientError) -> NodeStatus.Versions {
        if let versions = status.versions { return versions }
        return try await call(address, timeout: timeout) { client, options in
            var request: Flotilla_V1_IdentifyRequest = Flotilla_V1_IdentifyRequest()
            (request.gid, request.from) = (status.gid.rawValue, status.id)
            let response = try await Flotilla_V1_Peer.Client(wrapping: client).identify(request, options: options)
            return NodeStatus.Versions(legacy: min(ClusterVersion(newestOf: response), .v2))
        }
    }

    package func prepare(_ version: ClusterVersion, of party: Party, at address: String) async throws(ClientError) {
        _ = try await call(address, timeout: Self.upgradeTimeout) {
            try await Flotilla_V1_Upgrade.Client(wrapping: $0).prepare(Self.request(version, party), options: $1)
        }
    }

    package func activate(_ version: ClusterVersion, of party: Party, at leader: String) async throws(ClientError) {
        _ = try await call(leader, timeout: Self.upgradeTimeout) {
            try await Flotilla_V1_Upgrade.Client(wrapping: $0).activate(Self.request(version, party), options: $1)
        }
    }

    /// Returns the number of the new shard map.
    package func rebuildMap(lost: [GroupID], at leader: String) async throws(ClientError) -> UInt64 {
        try await call(leader, timeout: Self.upgradeTimeout) { client, options in
            var request: Flotilla_V1_RebuildMapRequest = Flotilla_V1_RebuildMapRequest()
            request.lostGids = lost.map(\.rawValue)
            return try await Flotilla_V1_Upgrade.Client(wrapping: client).rebuildMap(request, options: options).number
        }
    }

    private static func request(_ version: ClusterVersion, _ party: Party) -> Flotilla_V1_VersionRequest {
        var request: Flotilla_V1_VersionRequest = Flotilla_V1_VersionRequest()
        (request.party, request.version) = (party.wire, version.rawValue)
        return request
    }
}
