package import Client
package import Keyspace

package struct BenchWrite: Sendable {
    /// Longer than any run, so that no key expires.
    static let ttlSeconds: Int = 86_400

    var key: [UInt8]
    var value: [UInt8]
    var hasTTL: Bool = false
}

/// A store that `ClusterBench` can drive.
package protocol BenchTarget: Sendable {
    /// A linearizable read. Returns whether the key exists.
    func get(_ key: [UInt8], caller: Int) async throws -> Bool
    func put(_ write: BenchWrite, caller: Int) async throws
    /// Reads keys and values in order. Returns whether there were any.
    func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool
    /// Writes the keys in one transaction if the store can.
    func load(_ writes: [BenchWrite], caller: Int) async throws
    /// Passes on the values of each response. The first one confirms the start.
    func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws
}

/// The client picks a connection by `FlotillaClient.caller`.
package struct FlotillaTarget: BenchTarget {
    private let client: FlotillaClient

    package init(_ client: FlotillaClient) { self.client = client }

    package func get(_ key: [UInt8], caller: Int) async throws -> Bool { try await client.get(key) != nil }

    package func put(_ write: BenchWrite, caller: Int) async throws {
        guard write.hasTTL else { return try await client.put(write.key, write.value) }
        try await client.put(write.key, write.value, for: .seconds(BenchWrite.ttlSeconds))
    }

    package func scan(from start: [UInt8], to end: [UInt8], limit: Int, caller: Int) async throws -> Bool {
        try await !client.scan(start: start, end: end, limit: limit).isEmpty
    }

    package func watch(_ target: WatchTarget, receive: ([ArraySlice<UInt8>]) -> Void) async throws {
        for try await update in client.watch(target) { receive(update.events.map { $0.value[...] }) }
    }

    package func load(_ writes: [BenchWrite], caller: Int) async throws {
        guard Slot.isFixed(byPrefix: writes[0].key) else {
            return try await withThrowingDiscardingTaskGroup { group in
                for write in writes { group.addTask { try await put(write, caller: caller) } }
            }
        }
        let ttl = KeyLifetime.lasts(UInt64(BenchWrite.ttlSeconds) * 1_000)
        let steps = writes.map { KeyStep($0.key, .set(value: $0.value, $0.hasTTL ? ttl : .endless)) }
        _ = try await client.transact(KvTransaction(steps))
    }
}
