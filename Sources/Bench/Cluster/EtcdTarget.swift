internal import Bytes
internal import Client
package import Keyspace

/// etcd's v3 services, over the HTTP/2 stack of Flotilla's own client. Field numbers are those of `etcdserverpb`.
package struct EtcdTarget: BenchTarget {
    private let connections: UnaryConnections
    private let watches: UnaryClient
    /// The ID of the lease that all keys with a TTL share.
    private let lease: Int = Int.random(in: 1...Int.max)

    /// - Parameter grantsLease: required for writes with a TTL.
    package init(_ addresses: [Address], connections count: Int, grantsLease: Bool) async throws {
        connections = UnaryConnections(addresses, service: "etcdserverpb.KV", perAddress: count)
        watches = UnaryClient(addresses[0], service: "etcdserverpb.Watch")
        guard grantsLease else { return }
        let request = Protobuf.field(1, varint: BenchWrite.ttlSeconds) + Protobuf.field(2, varint: lease)
        _ = try await UnaryClient(addresses[0], service: "etcdserverpb.Lease").call("LeaseGrant", request)
    }

    package func get(_ key: [UInt8], caller: Int) async throws -> Bool {
        try Self.hasPairs(await connections.call("Range", Protobuf.field(1, key), caller: caller))
    }

    package func put(_ write: BenchWrite, caller: Int) async throws {
        _ = try await connections.call("Put", putRequest(write), caller: caller)
    }

    package func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool {
        let request = Protobuf.field(1, start) + Protobuf.field(2, end) + Protobuf.field(3, varint: limit)
        return try Self.hasPairs(await connections.call("Range", request, caller: caller))
    }

    package func load(_ writes: [BenchWrite], caller: Int) async throws {
        // TxnRequest.success holds a RequestOp.request_put for each key.
        let request = writes.flatMap { Protobuf.field(2, Protobuf.field(2, putRequest($0))) }
        _ = try await connections.call("Txn", request, caller: caller)
    }

    package func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws {
        let end = target.isPrefix ? successor(ofPrefix: target.bytes) ?? [0] : []
        let request = Protobuf.field(1, Protobuf.field(1, target.bytes) + Protobuf.field(2, end))
        try await watches.stream("Watch", request) { response in
            // WatchResponse.events, Event.kv and KeyValue.value.
            receive(
                try [11, 2, 5].reduce([response[...]]) { messages, number in
                    try messages.flatMap { try Protobuf.fields(number, in: $0) }
                })
        }
    }

    private func putRequest(_ write: BenchWrite) -> [UInt8] {
        let request = Protobuf.field(1, write.key) + Protobuf.field(2, write.value)
        return write.hasTTL ? request + Protobuf.field(3, varint: lease) : request
    }

    /// An empty RangeResponse has only its header.
    private static func hasPairs(_ response: [UInt8]) throws -> Bool {
        var reader: ByteReader = ByteReader(response, place: "etcd's response")
        _ = try reader.byte()
        _ = try reader.blobPlace()
        return !reader.isAtEnd
    }
}
