internal import DequeModule
internal import FlotillaRESP
internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// Sends relay messages in order and at most once. Each peer has one batch in flight and a bounded queue.
final class RelayLinks: Sendable {
    /// Gets each message's number of receivers, or nothing if they are unknown.
    typealias Completion = @Sendable ([Int]) -> Void
    private typealias Item = (messages: [RelayMessage], bytes: Int, done: Completion?)

    private struct Link {
        var queue: Deque<Item> = []
        var bytes: Int = 0
        var isSending: Bool = false
        /// The last call failed. Messages are still sent, but nobody waits for them.
        var isSuspect: Bool = false

        mutating func takeBatch() -> [Item]? {
            var batch: [Item] = []
            let before: Int = bytes
            while before - bytes < RelayLinks.batchBytes, let item = queue.popFirst() {
                bytes -= item.bytes
                batch.append(item)
            }
            isSending = !batch.isEmpty
            return isSending ? batch : nil
        }

        mutating func takeCompletions() -> [Completion] { queue.indices.compactMap { queue[$0].done.take() } }
    }

    private static let queueBytesMax: Int = 32 << 20
    private static let batchBytes: Int = 1 << 20
    private static let timeout: Duration = .seconds(2)

    let sender: UInt64 = .random(in: .min ... .max)
    private let address: String
    private let clusterID: @Sendable () -> [UInt8]
    private let connections: ConnectionPool
    private let links: Mutex<[String: Link]> = Mutex([:])

    init(from address: String, security: OutgoingSecurity, clusterID: @escaping @Sendable () -> [UInt8]) {
        self.address = address
        self.clusterID = clusterID
        connections = ConnectionPool(security: security)
    }

    /// A responsive peer has a long queue.
    var isCongested: Bool {
        links.withLock { $0.values.contains { !$0.isSuspect && $0.bytes > Self.queueBytesMax / 8 } }
    }

    func send(_ messages: [RelayMessage], to peer: String, done: Completion? = nil) {
        let bytes = messages.reduce(0) { $0 + $1.bytes }
        let (isAwaited, starts): (Bool, Bool) = links.withLock { links in
            var link: Link = links.removeValue(forKey: peer) ?? Link()
            defer { links[peer] = link }
            guard link.bytes < Self.queueBytesMax else { return (false, false) }
            link.queue.append((messages, bytes, link.isSuspect ? nil : done))
            link.bytes += bytes
            return (!link.isSuspect, !exchange(&link.isSending, with: true))
        }
        if !isAwaited { done?([]) }
        if starts { Task { await drain(to: peer) } }
    }

    /// Closes the idle links to all other nodes.
    func keepOnly(_ peers: Set<String>) {
        links.withLock { links in
            links = links.filter { $0.value.isSending || peers.contains($0.key) }
            connections.keepOnly(Set(peers.union(links.keys).compactMap { Address(toCall: $0) }))
        }
    }

    private func client(_ peer: String) -> Flotilla_V1_Relay.Client<Connection.Transport>? {
        Address(toCall: peer).map { Flotilla_V1_Relay.Client(wrapping: connections.connection(to: $0).client) }
    }

    private func drain(to peer: String) async {
        while let batch = links.withLock({ $0[peer]?.takeBatch() }) {
            var request: Flotilla_V1_DeliverRequest = Flotilla_V1_DeliverRequest()
            (request.clusterID, request.sender, request.senderAddress) = (Data(clusterID()), sender, address)
            request.messages = batch.flatMap { $0.messages }.map { $0.wire }
            let response: Flotilla_V1_DeliverResponse? = try? await client(peer)?.deliver(
                request, options: .flotilla(timeout: Self.timeout))
            let abandoned: [Completion] = links.withLock { links in
                links[peer]?.isSuspect = response == nil
                return response == nil ? links[peer]?.takeCompletions() ?? [] : []
            }
            var receivers = (response?.receivers ?? [])[...]
            for item in batch {
                item.done?(receivers.prefix(item.messages.count).map { Int($0) })
                receivers = receivers.dropFirst(item.messages.count)
            }
            for done in abandoned { done([]) }
        }
    }

    /// Returns when the peer follows the map's notification setting, or has failed to.
    func syncNotifications(mapNumber: UInt64, at peer: String) async {
        var request = Flotilla_V1_SyncNotificationsRequest()
        (request.clusterID, request.mapNumber) = (Data(clusterID()), mapNumber)
        _ = try? await client(peer)?.syncNotifications(request, options: .flotilla(timeout: Self.timeout * 2))
    }

    /// Returns `nil` if the peer is unreachable, or runs a release before 0.4.0.
    func exchangeCache(_ request: CacheRequest, with peer: String, timeout: Duration) async -> CacheResponse? {
        var wire = request.wire
        wire.clusterID = Data(clusterID())
        return (try? await client(peer)?.exchangeCache(wire, options: .flotilla(timeout: timeout))).map {
            CacheResponse($0)
        }
    }

    /// An unreachable node counts as having no subscribers.
    func countSubscribers(_ query: SubscriberQuery, at peer: String) async -> [[UInt8]: Int] {
        var request: Flotilla_V1_CountSubscribersRequest = Flotilla_V1_CountSubscribersRequest()
        (request.clusterID, request.kind, request.names) = (
            Data(clusterID()), query.kind.rawValue, query.names.map { Data($0) }
        )
        if let pattern = query.pattern { request.pattern = Data(pattern) }
        guard
            let response = try? await client(peer)?.countSubscribers(request, options: .flotilla(timeout: Self.timeout))
        else { return [:] }
        return Dictionary(zip(response.names, response.counts).map { ($0.array, Int($1)) }, uniquingKeysWith: +)
    }
}
