internal import FlotillaTLS
internal import GRPCCore
internal import Keyspace
internal import Wire

/// Asks other nodes how they are.
struct StatusCalls: Sendable {
    private static let timeout: Duration = .seconds(1)
    private let connections: ConnectionPool

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    /// Closes the connections to all other nodes.
    func keepOnly(_ addresses: [String]) { connections.keepOnly(Set(addresses.compactMap { Address(toCall: $0) })) }

    /// `nil`: it doesn't answer.
    func status(of address: String, isBrief: Bool = false) async -> NodeStatus? {
        guard let endpoint = Address(toCall: address) else { return nil }
        let client = Flotilla_V1_Status.Client(wrapping: connections.connection(to: endpoint).client)
        var request: Flotilla_V1_NodeStatusRequest = Flotilla_V1_NodeStatusRequest()
        request.brief = isBrief
        let answer = try? await client.node(request, options: .flotilla(timeout: Self.timeout))
        return answer.map { NodeStatus($0) }
    }
}
