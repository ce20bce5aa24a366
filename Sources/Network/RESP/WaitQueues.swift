/// A client in a blocking command.
package struct BlockedClient: Sendable {
    package let id: UInt64
    package let keys: [[UInt8]]
    /// Clients with the same queue compete for a key's elements. It is empty for pops, names the consumer group for
    /// `XREADGROUP`, and is `nil` for a client that only reads.
    package let queue: [UInt8]?

    package init(id: UInt64, keys: [[UInt8]], queue: [UInt8]?) { (self.id, self.keys, self.queue) = (id, keys, queue) }
}

/// The clients of all nodes that are blocked on a group's keys, in the order in which they blocked.
///
/// It decides only who tries next. The Raft log decides who gets an element. Times are monotonic milliseconds.
package struct WaitQueues: Sendable {
    private struct Entry: Sendable {
        let client: BlockedClient
        let node: String
        let since: Int64
        var leaseEnd: UInt64
        /// The key versions that it was last woken for.
        var versions: [[UInt8]: UInt64] = [:]
    }

    /// Consecutive clients of one queue on one node.
    package struct Run: Sendable {
        package let node: String
        package var ids: [UInt64]
    }

    /// Each run becomes a request, and the pipeline admits only so many pops at once.
    private static let runsMax: Int = 64
    /// Limits how long the clients of a dead node delay others.
    package static let leaseMilliseconds: UInt64 = 3_000
    private static let bytesMax: Int = 64 << 20

    private var entries: [UInt64: Entry] = [:]
    /// Client IDs by key and queue, oldest first.
    private var queues: [[UInt8]: [[UInt8]?: [UInt64]]] = [:]
    private var bytes: Int = 0

    package init() {}

    package var isEmpty: Bool { entries.isEmpty }
    package var keys: [[UInt8]] { Array(queues.keys) }
    package var nodes: Set<String> { Set(entries.values.lazy.map { $0.node }) }

    package func hasClients(on key: [UInt8]) -> Bool { queues[key] != nil }

    package func hasClients(aheadOf client: BlockedClient) -> Bool {
        client.queue != nil && client.keys.allSatisfy { queues[$0]?[client.queue] != nil }
    }

    /// Adds a client or renews its lease. While the table is full, a new client has to wait for a later renewal.
    ///
    /// - Parameter waited: keeps the order when clients register with a shard's new owner.
    /// - Returns: whether the client was added.
    package mutating func register(_ client: BlockedClient, of node: String, waited: UInt64, now: UInt64) -> Bool {
        entries[client.id]?.leaseEnd = now + Self.leaseMilliseconds
        guard entries[client.id] == nil, bytes < Self.bytesMax else { return false }
        let since: Int64 = Int64(clamping: now) - Int64(clamping: waited)
        entries[client.id] = Entry(client: client, node: node, since: since, leaseEnd: now + Self.leaseMilliseconds)
        bytes += Self.bytes(of: client)
        for key in Set(client.keys) {
            let previous: Int = queues[key]?[client.queue]?.lastIndex { entries[$0]?.since ?? 0 <= since } ?? -1
            queues[key, default: [:]][client.queue, default: []].insert(client.id, at: previous + 1)
        }
        return true
    }

    /// Returns the keys on which another client has become the next one.
    package mutating func remove(_ id: UInt64) -> [[UInt8]] {
        guard let client = entries.removeValue(forKey: id)?.client else { return [] }
        bytes -= Self.bytes(of: client)
        return client.keys.filter { key in
            guard let index = queues[key]?[client.queue]?.firstIndex(of: id) else { return false }
            queues[key]?[client.queue]?.remove(at: index)
            guard queues[key]?[client.queue]?.isEmpty == true else { return index == 0 && client.queue != nil }
            queues[key]?[client.queue] = nil
            if queues[key]?.isEmpty == true { queues[key] = nil }
            return false
        }
    }

    package mutating func expire(now: UInt64) {
        for id in entries.filter({ $0.value.leaseEnd <= now }).keys { _ = remove(id) }
    }

    /// The key's queues and their lengths, in a fixed order. A missing key matters only to consumer groups.
    package func lengths(on key: [UInt8], exists: Bool) -> [(queue: [UInt8]?, length: Int)] {
        (queues[key] ?? [:]).filter { exists || $0.key?.isEmpty == false }.sorted { $0.value[0] < $1.value[0] }
            .map { ($0.key, $0.value.count) }
    }

    /// Selects the first clients of a queue. Each client that only reads is a run of its own.
    ///
    /// - Returns: `new` lists those that have not been woken for this version.
    package mutating func wake(_ count: Int, in queue: [UInt8]?, on key: [UInt8], version: UInt64) -> (
        runs: [Run], new: [UInt64]
    ) {
        var (runs, new): ([Run], [UInt64]) = ([], [])
        for id in queues[key]?[queue]?.prefix(count) ?? [] {
            guard let node = entries[id]?.node else { continue }
            if queue == nil || runs.last?.node != node {
                guard queue == nil || runs.count < Self.runsMax else { break }
                runs.append(Run(node: node, ids: []))
            }
            runs[runs.count - 1].ids.append(id)
            if entries[id]?.versions.updateValue(version, forKey: key) != version { new.append(id) }
        }
        return (runs, new)
    }

    private static func bytes(of client: BlockedClient) -> Int {
        client.keys.reduce(128 + (client.queue?.count ?? 0)) { $0 + $1.count + 128 }
    }
}
