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
    /// Gets the number of receivers, or 0 if it is unknown.
    typealias Completion = @Sendable (Int) -> Void
    private typealias Item = (message: RelayMessage, done: Completion?)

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
                bytes -= item.message.bytes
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

    func send(_ message: RelayMessage, to peer: String, done: Completion? = nil) {
        let (isAwaited, starts): (Bool, Bool) = links.withLock { links in
            var link: Link = links.removeValue(forKey: peer) ?? Link()
            defer { links[peer] = link }
            guard link.bytes < Self.queueBytesMax else { return (false, false) }
            link.queue.append((message, link.isSuspect ? nil : done))
            link.bytes += message.bytes
            return (!link.isSuspect, !exchange(&link.isSending, with: true))
        }
        if !isAwaited { done?(0) }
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
            request.messages = batch.map { $0.message.wire }
            let response: Flotilla_V1_DeliverResponse? = try? await client(peer)?.deliver(
                request, options: .flotilla(timeout: Self.timeout))
            let abandoned: [Completion] = links.withLock { links in
                links[peer]?.isSuspect = response == nil
                return response == nil ? links[peer]?.takeCompletions() ?? [] : []
            }
            for (index, item) in batch.enumerated() { item.done?(Int(response?.receivers.dropFirst(index).first ?? 0)) }
            for done in abandoned { done(0) }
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
