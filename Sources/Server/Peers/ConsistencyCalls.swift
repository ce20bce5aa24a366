internal import Engines
internal import FlotillaSharding
internal import FlotillaTLS
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// Requests to the Consistency service of another member of the group.
struct ConsistencyCalls: ConsistencyPeers {
    private typealias Client = Flotilla_V1_Consistency.Client<Connection.Transport>

    /// Covers a scan of the whole group. A member that hangs is given up within seconds.
    private static let scanTimeout: Duration = .seconds(3_600)
    private static let writeTimeout: Duration = .seconds(3)

    private let connections: ConnectionPool

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    /// Returns the entry's log index.
    func checkpoint(
        _ id: UInt64, repairing: ReplicaID?, of party: Party, at leader: String
    ) async throws -> LogIndex {
        var request: Flotilla_V1_CheckpointRequest = Flotilla_V1_CheckpointRequest()
        (request.party, request.id) = (party.wire, id)
        if let repairing { request.repairing = repairing.rawValue }
        return try await client(leader).checkpoint(request, options: .flotilla(timeout: Self.writeTimeout)).index
    }

    func digest(_ wanted: DigestRequest, of party: Party, at member: Member) async throws -> ReplicaDigest {
        var request: Flotilla_V1_DigestRequest = wanted.wire
        (request.party, request.toIncarnation) = (party.wire, Data(member.incarnation.bytes))
        return try await Liveness(connections: connections).whileAlive(endpoint(member.address)) { [request] in
            try ReplicaDigest(
                await client(member.address).digest(request, options: .flotilla(timeout: Self.scanTimeout)))
        }
    }

    func quarantine(
        _ scope: CheckScope, _ mark: ReplicaMarks.Quarantine, of party: Party, at member: Member
    ) async throws {
        var request: Flotilla_V1_QuarantineRequest = Flotilla_V1_QuarantineRequest()
        (request.party, request.toIncarnation) = (party.wire, Data(member.incarnation.bytes))
        (request.scope, request.index) = (scope.name, mark.index)
        if let trusted = mark.trusted { request.trusted = trusted.rawValue }
        _ = try await client(member.address).quarantine(request, options: .flotilla(timeout: Self.writeTimeout))
    }

    /// A failure is ignored, because the request is repeated.
    func holdLog(of party: Party, at address: String) async {
        _ = try? await client(address).holdLog(party.wire, options: .flotilla(timeout: .seconds(1)))
    }

    private func endpoint(_ address: String) throws(KvError) -> Address {
        guard let endpoint = Address(toCall: address) else {
            throw KvError(.unavailable, "\"\(address)\" is not an address")
        }
        return endpoint
    }

    private func client(_ address: String) throws(KvError) -> Client {
        Client(wrapping: connections.connection(to: try endpoint(address)).client)
    }
}
