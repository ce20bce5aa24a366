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

    /// Sends one request, and passes on each response of a streaming method.
    package func stream(_ method: String, _ request: [UInt8], receive: ([UInt8]) throws -> Void) async throws {
        let responses = await ResponseStream("/\(service.fullyQualifiedService)/\(method)", request, over: connection)
        while let response = try await responses.next() { try receive(response) }
    }
}
