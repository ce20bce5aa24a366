internal import Bytes
internal import Client
internal import Keyspace

/// Connections to one gRPC service on several servers. Consecutive callers use different servers.
struct UnaryConnections: Sendable {
    private let connections: [UnaryClient]

    init(_ addresses: [Address], service: String, perAddress count: Int) {
        connections = (0..<count).flatMap { _ in addresses.map { UnaryClient($0, service: service) } }
    }

    func call(_ method: String, _ request: [UInt8], caller: Int) async throws -> [UInt8] {
        try await connections[caller % connections.count].call(method, request)
    }
}

/// Encodes and decodes messages that have only varints and length-delimited fields, so that the unary targets cost
/// the load generator the same.
enum Protobuf {
    static func field(_ number: Int, _ value: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(reserving: value.count + 8)
        writer.varint(number << 3 | 2)
        writer.blob(value)
        return writer.bytes
    }

    static func field(_ number: Int, varint value: Int) -> [UInt8] {
        var writer = ByteWriter()
        writer.varint(number << 3)
        writer.varint(value)
        return writer.bytes
    }

    /// The values of a length-delimited field.
    static func fields(_ number: UInt64, in message: ArraySlice<UInt8>) throws -> [ArraySlice<UInt8>] {
        var (reader, found) = (ByteReader(message, place: "the response"), [ArraySlice<UInt8>]())
        while !reader.isAtEnd {
            let tag = try reader.varint()
            if tag & 7 == 0 {
                _ = try reader.varint()
            } else if case let value = try reader.borrowedBlob(), tag >> 3 == number {
                found.append(value)
            }
        }
        return found
    }
}
