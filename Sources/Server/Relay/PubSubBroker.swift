internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Delivers publications to this node's subscribers, and broadcasts those of its clients to its peers.
///
/// Subscriptions are local, so elections and migrations do not affect them.
final class PubSubBroker: Sendable {
    private typealias Table = [[UInt8]: [ObjectIdentifier: Mailbox]]

    private static let guestLeaseMilliseconds: UInt64 = 5_000
    private static let sendersMax: Int = 65_536
    private static let listedBytesMax: Int = 3 << 20
    private static let batchBytesMax: Int = 128 << 10

    private let backend: any RedisBackend
    private let links: RelayLinks
    private let tables: Mutex<[Topic.Kind: Table]> = Mutex([:])
    private let sequence: Mutex<UInt64> = Mutex(0)
    /// The latest sequence number of each sending process.
    private let received: Mutex<[UInt64: UInt64]> = Mutex([:])
    /// Nodes outside the shard map that serve Redis clients, with the ends of their leases.
    private let guests: Mutex<[String: UInt64]> = Mutex([:])

    init(_ backend: any RedisBackend) {
        self.backend = backend
        links = RelayLinks(from: backend.options.address, security: backend.options.outgoing) { backend.clusterID }
    }

    var peers: Set<String> {
        backend.relayPeers.union(guests.withLock { Array($0.keys) }).subtracting([backend.options.address])
    }

    func set(_ subscriber: Mailbox, isSubscribed: Bool, to topic: Topic) {
        tables.withLock { tables in
            tables[topic.kind, default: [:]][topic.name, default: [:]][ObjectIdentifier(subscriber)] =
                isSubscribed ? subscriber : nil
            if tables[topic.kind]?[topic.name]?.isEmpty == true { tables[topic.kind]?[topic.name] = nil }
        }
    }

    /// Returns each publication's number of receivers on all responsive nodes.
    func publish(_ publications: [Publication]) async -> [Int] {
        var receivers: [Int] = []
        while receivers.count < publications.count {
            // A full queue drops messages, so publishers slow down long before that.
            var bytesLeft = links.isCongested ? 1 : Self.batchBytesMax
            let batch = publications[receivers.count...].prefix { publication in
                defer { bytesLeft -= RelayMessage.publish(publication, sequence: 0).bytes }
                return bytesLeft > 0
            }
            receivers += await broadcast(batch)
        }
        return receivers
    }

    private func broadcast(_ batch: ArraySlice<Publication>) async -> [Int] {
        let peers = peers
        let (responses, continuation) = AsyncStream<[Int]>.makeStream()
        sequence.withLock { sequence in
            let messages = zip(batch, (sequence + 1)...).map(RelayMessage.publish)
            sequence += UInt64(batch.count)
            for peer in peers { links.send(messages, to: peer) { continuation.yield($0) } }
        }
        var totals = batch.map(deliver)
        for await counts in responses.prefix(peers.count) {
            for (index, count) in counts.enumerated() { totals[index] += count }
        }
        return totals
    }

    /// A node that is known under two addresses gets a publication twice, and a call that timed out may arrive late.
    func receive(_ publication: Publication, sequence: UInt64, from sender: UInt64) -> Int {
        let isNew: Bool = received.withLock { received in
            guard sender != links.sender, sequence > received[sender, default: 0] else { return false }
            if received.count >= Self.sendersMax { received = [:] }
            received[sender] = sequence
            return true
        }
        return isNew ? deliver(publication) : 0
    }

    /// Returns the number of receivers on this node.
    func deliver(_ publication: Publication) -> Int {
        var topics: [Topic] = [Topic(publication.isSharded ? .shardChannel : .channel, publication.channel)]
        if !publication.isSharded {
            // Matching may be slow, and the event loop takes this lock.
            let patterns: Table = tables.withLock { $0[.pattern] ?? [:] }
            topics += patterns.keys.filter { Glob($0).matches(publication.channel) }.map { Topic(.pattern, $0) }
        }
        var count: Int = 0
        for topic in topics {
            for subscriber in tables.withLock({ $0[topic.kind]?[topic.name] ?? [:] }).values {
                subscriber.deliver(publication, for: topic)
                count += 1
            }
        }
        return count
    }

    func localCounts(_ query: SubscriberQuery) -> [[UInt8]: Int] {
        let table: Table = tables.withLock { $0[query.kind] ?? [:] }
        let names: [[UInt8]] = query.pattern.map { table.keys.filter(Glob($0).matches) } ?? query.names
        var (counts, bytes): ([[UInt8]: Int], Int) = ([:], 0)
        for name in names where bytes < Self.listedBytesMax {
            counts[name] = table[name]?.count
            bytes += name.count + 8
        }
        return counts
    }

    func clusterCounts(_ query: SubscriberQuery) async -> [[UInt8]: Int] {
        await withTaskGroup(of: [[UInt8]: Int].self) { tasks in
            for peer in peers { tasks.addTask { await self.links.countSubscribers(query, at: peer) } }
            var counts: [[UInt8]: Int] = localCounts(query)
            for await more in tasks { counts.merge(more, uniquingKeysWith: +) }
            return counts
        }
    }

    func addGuest(_ address: String) {
        guests.withLock { $0[address] = HostClock.monotonic() + Self.guestLeaseMilliseconds }
    }

    /// Expires and renews leases. Call it every second.
    func tick() {
        guests.withLock { $0 = $0.filter { $0.value > HostClock.monotonic() } }
        let peers = peers
        links.keepOnly(peers)
        for peer in backend.leaseGrantors(among: peers) { links.send([.listen], to: peer) }
    }
}
