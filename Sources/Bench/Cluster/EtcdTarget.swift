internal import Bytes
internal import Client
package import Keyspace

/// etcd's v3 services, over the HTTP/2 stack of Flotilla's own client. Field numbers are those of `etcdserverpb`.
package struct EtcdTarget: BenchTarget {
    private let connections: [UnaryClient]
    private let watches: UnaryClient

    package init(_ address: Address, connections count: Int) {
        connections = (0..<count).map { _ in UnaryClient(address, service: "etcdserverpb.KV") }
        watches = UnaryClient(address, service: "etcdserverpb.Watch")
    }

    package func get(_ key: [UInt8], caller: Int) async throws -> Bool {
        try Self.hasPairs(await call("Range", Self.field(1, key), caller))
    }

    package func put(_ key: [UInt8], _ value: [UInt8], caller: Int) async throws {
        _ = try await call("Put", Self.field(1, key) + Self.field(2, value), caller)
    }

    package func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool {
        var request: ByteWriter = ByteWriter()
        request.bytes = Self.field(1, start) + Self.field(2, end) + [3 << 3]
        request.varint(limit)
        return try Self.hasPairs(await call("Range", request.bytes, caller))
    }

    package func load(_ pairs: [(key: [UInt8], value: [UInt8])], caller: Int) async throws {
        // TxnRequest.success holds a RequestOp.request_put for each key.
        let request: [UInt8] = pairs.flatMap {
            Self.field(2, Self.field(2, Self.field(1, $0.key) + Self.field(2, $0.value)))
        }
        _ = try await call("Txn", request, caller)
    }

    package func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws {
        let end = target.isPrefix ? successor(ofPrefix: target.bytes) ?? [0] : []
        try await watches.stream("Watch", Self.field(1, Self.field(1, target.bytes) + Self.field(2, end))) { response in
            // WatchResponse.events, Event.kv and KeyValue.value.
            receive(
                try [11, 2, 5].reduce([response[...]]) { messages, number in
                    try messages.flatMap { try Self.fields(number, in: $0) }
                })
        }
    }

    /// etcd's watch responses have only varints and length-delimited fields.
    private static func fields(_ number: UInt64, in message: ArraySlice<UInt8>) throws -> [ArraySlice<UInt8>] {
        var (reader, found) = (ByteReader(message, place: "etcd's response"), [ArraySlice<UInt8>]())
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

    private func call(_ method: String, _ request: [UInt8], _ caller: Int) async throws -> [UInt8] {
        try await connections[caller % connections.count].call(method, request)
    }

    private static func field(_ number: UInt8, _ value: [UInt8]) -> [UInt8] {
        var writer: ByteWriter = ByteWriter(reserving: value.count + 8)
        writer.byte(number << 3 | 2)
        writer.blob(value)
        return writer.bytes
    }

    /// An empty RangeResponse has only its header.
    private static func hasPairs(_ response: [UInt8]) throws -> Bool {
        var reader: ByteReader = ByteReader(response, place: "etcd's response")
        _ = try reader.byte()
        _ = try reader.blobPlace()
        return !reader.isAtEnd
    }
}
