internal import GRPCCore
package import Keyspace
internal import Wire

/// Calls any gRPC service with encoded messages, over one plaintext connection.
package final class UnaryClient: Sendable {
    private let connection: Connection
    private let service: ServiceDescriptor

    package init(_ address: Address, service: String) {
        connection = Connection(address)
        self.service = ServiceDescriptor(fullyQualifiedService: service)
    }

    package func call(_ method: String, _ request: [UInt8]) async throws -> [UInt8] {
        try await connection.call(MethodDescriptor(service: service, method: method), request)
    }
}
