package import Keyspace
internal import Wire

/// Calls any gRPC service with encoded messages, over one plaintext connection.
package final class UnaryClient: Sendable {
    private let connection: Connection
    private let service: String

    package init(_ address: Address, service: String) {
        (connection, self.service) = (Connection(address), service)
    }

    package func call(_ method: String, _ request: [UInt8]) async throws -> [UInt8] {
        var response: [UInt8] = []
        try await stream(method, request) { response = $0 }
        return response
    }

    /// Sends one request, and passes on each response of a streaming method.
    package func stream(_ method: String, _ request: [UInt8], receive: ([UInt8]) throws -> Void) async throws {
        let responses = await ResponseStream("/\(service)/\(method)", request, over: connection)
        while let response = try await responses.next() { try receive(response) }
    }
}
