package import Client
package import Keyspace

/// Sends each get and put as a `Kv.Call` without a session, and lets the server forward it. Other operations use the
/// Swift client. Field numbers are those of kv.proto.
package struct UnaryTarget: BenchTarget {
    private static let forward: [UInt8] = Protobuf.field(8, varint: 1)

    private let connections: UnaryConnections
    private let streaming: FlotillaTarget

    package init(_ addresses: [Address], connections count: Int, client: FlotillaClient) {
        connections = UnaryConnections(addresses, service: "flotilla.v1.Kv", perAddress: count)
        streaming = FlotillaTarget(client)
    }

    package func get(_ key: [UInt8], caller: Int) async throws -> Bool {
        let response = try await call(Protobuf.field(10, Protobuf.field(1, key)), caller)
        // The GetResult of an absent key is empty.
        return try Protobuf.fields(10, in: response[...]).contains { !$0.isEmpty }
    }

    package func put(_ write: BenchWrite, caller: Int) async throws {
        let key = Protobuf.field(1, write.key)
        guard write.hasTTL else {
            _ = try await call(Protobuf.field(11, key + Protobuf.field(2, write.value)), caller)
            return
        }
        // Transaction.steps holds one KeyStep.set with a lifetime.
        let lifetime = Protobuf.field(2, varint: BenchWrite.ttlSeconds * 1_000)
        let set = Protobuf.field(1, write.value) + Protobuf.field(3, lifetime)
        _ = try await call(Protobuf.field(18, Protobuf.field(2, key + Protobuf.field(3, set))), caller)
    }

    package func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool {
        try await streaming.scan(from: start, to: end, limit: limit, caller: caller)
    }

    package func load(_ writes: [BenchWrite], caller: Int) async throws {
        try await streaming.load(writes, caller: caller)
    }

    package func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws {
        try await streaming.watch(target, receive: receive)
    }

    private func call(_ operation: [UInt8], _ caller: Int) async throws -> [UInt8] {
        try await connections.call("Call", Self.forward + operation, caller: caller)
    }
}
