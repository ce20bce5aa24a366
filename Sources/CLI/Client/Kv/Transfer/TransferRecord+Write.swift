internal import Client
internal import FlotillaDataModel
internal import Keyspace

extension TransferRecord {
    /// Returns false if it continues a collection that no longer exists.
    func write(with client: FlotillaClient) async throws -> Bool {
        if let collection {
            return try await client.execute(collection.transaction(for: key, expiry: expiry)).isCarriedOut
        }
        if expiry == .endless {
            try await client.put(key, value)
        } else {
            _ = try await client.transact(KvTransaction([KeyStep(key, .set(value: value, expiry))]))
        }
        return true
    }
}

private let concurrentRequestsMax: Int = 512

extension Array where Element: Sendable {
    /// Runs a cluster request for each element, concurrently. Returns the elements for which it returned false.
    func failing(_ request: @escaping @Sendable (Element) async throws -> Bool) async throws -> [Element] {
        try await withThrowingTaskGroup(of: [Element].self) { tasks in
            let executor = FlotillaClient.executor()
            for lane in indices.prefix(concurrentRequestsMax) {
                tasks.addTask(executorPreference: executor) {
                    var failed = [Element]()
                    for index in stride(from: lane, to: count, by: concurrentRequestsMax) {
                        if try await !request(self[index]) { failed.append(self[index]) }
                    }
                    return failed
                }
            }
            return try await tasks.reduce(into: []) { $0 += $1 }
        }
    }
}
