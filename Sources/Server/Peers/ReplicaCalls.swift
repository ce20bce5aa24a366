internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import GRPCProtobuf
internal import Keyspace
internal import Wire

/// Requests from a host to its own replicas.
struct ReplicaCalls: Sendable {
    private typealias Document = Flotilla_V1_HostsDocument

    static let metrics: MethodDescriptor = .init(fullyQualifiedService: "flotilla.v1.Hosts", method: "ReplicaMetrics")
    static let readiness: MethodDescriptor = .init(service: metrics.service, method: "ReplicaReadiness")
    private static let timeout: Duration = .seconds(3)

    private let connections: ConnectionPool

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    func metrics(of address: String) async -> String? { await call(Self.metrics, at: address) }

    private func call<Response: Decodable & Sendable>(_ method: MethodDescriptor, at address: String) async -> Response?
    {
        guard let endpoint = Address(toCall: address) else { return nil }
        return try? await connections.connection(to: endpoint).client.unary(
            request: ClientRequest(message: Document()), descriptor: method, serializer: ProtobufSerializer<Document>(),
            deserializer: ProtobufDeserializer<Document>(), options: .flotilla(timeout: Self.timeout)
        ) { try JSONDecoder().decode(Response.self, from: Data($0.message.json.utf8)) }
    }
}
