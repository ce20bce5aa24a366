internal import FlotillaSharding
internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// Requests from one node to the Upgrade service of another.
struct UpgradeCalls: Sendable {
    /// Covers two fsyncs.
    private static let prepareTimeout: Duration = .seconds(5)
    private static let readTimeout: Duration = .seconds(1)
    private let connections: ConnectionPool

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    private func client(_ address: String) -> Flotilla_V1_Upgrade.Client<Connection.Transport>? {
        Address(toCall: address).map { Flotilla_V1_Upgrade.Client(wrapping: connections.connection(to: $0).client) }
    }

    /// Returns the incarnation of the prepared directory, or `nil` if the node is unreachable or too old.
    func prepare(_ version: ClusterVersion, of party: Party, at address: String) async -> Incarnation? {
        var request: Flotilla_V1_VersionRequest = Flotilla_V1_VersionRequest()
        request.party = party.wire
        request.version = version.rawValue
        let response = try? await client(address)?.prepare(request, options: .flotilla(timeout: Self.prepareTimeout))
        return response.flatMap { Incarnation(bytes: $0.incarnation.array) }
    }

    func controllerState(of party: Party, at address: String) async -> ControllerCheck.Peer {
        guard let client = client(address) else { return .unreachable }
        do {
            let response = try await client.readControllerState(
                party.wire, options: .flotilla(timeout: Self.readTimeout))
            return .state(try ControllerReplicaState(encoded: response.state.array))
        } catch {
            return (error as? RPCError)?.code == .unimplemented ? .legacy : .unreachable
        }
    }

    /// Returns `nil` if the group has no reachable, upgraded leader.
    func shardRecords(of party: Party, at addresses: [String]) async -> [ShardID: ShardRecord]? {
        try? await LeaderCaller(connections: connections).call(addresses, timeout: Self.readTimeout) {
            client, options in
            let response = try await Flotilla_V1_Upgrade.Client(wrapping: client)
                .readShardRecords(party.wire, options: options)
            return Dictionary(
                uniqueKeysWithValues: try response.records.map { (ShardID($0), try ShardRecord(encoded: $1.array)) })
        }.result
    }
}
