internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Publishes keyspace events to this node's subscribers, and relays them to the nodes that hold a lease.
///
/// Nodes in standalone or proxy mode hold one with every group node. In cluster mode, events stay on the leader.
final class KeyspaceNotifier: Sendable {
    private static let leaseMilliseconds: UInt64 = 5_000
    private static let mapTimeout: Duration = .seconds(3)
    /// The publisher yields its thread after this many.
    private static let batchEvents: Int = 64

    private let backend: any RedisBackend
    private let broker: PubSubBroker
    /// `nil` on a gateway.
    private let feed: KeyspaceFeed?
    private let controllers: @Sendable () -> ControllerLink
    /// Apart from the broker's, so that a backlog of events does not slow `PUBLISH`.
    private let links: RelayLinks
    /// With the ends of their leases.
    private let listeners: Mutex<[String: UInt64]> = Mutex([:])

    init(
        _ backend: any RedisBackend, _ broker: PubSubBroker, feed: KeyspaceFeed?,
        controllers: @escaping @Sendable () -> ControllerLink
    ) {
        (self.backend, self.broker, self.feed, self.controllers) = (backend, broker, feed, controllers)
        links = RelayLinks(from: backend.options.address, security: backend.options.outgoing) { backend.clusterID }
    }

    // MARK: - Setting

    var flags: NotificationFlags { backend.map?.notifications ?? feed?.flags ?? [] }

    /// Stores the setting in the shard map, and waits until all responsive nodes follow it.
    func configure(_ flags: NotificationFlags) async throws {
        let number = try await controllers().setNotifications(flags)
        // The new map lists the peers.
        await sync(mapNumber: number)
        let peers = broker.peers.union(backend.mappedNodes).subtracting([backend.options.address])
        _ = await Array(peers).concurrentMap { await self.links.syncNotifications(mapNumber: number, at: $0) }
    }

    /// Waits until this node has the map and its leases.
    func sync(mapNumber: UInt64) async {
        let deadline = ContinuousClock.now + Self.mapTimeout
        while backend.map?.number ?? 0 < mapNumber, .now < deadline, await Tick.wait(.milliseconds(5)) {}
        let (responses, continuation) = AsyncStream<Void>.makeStream()
        let count = renewLeases { _ in continuation.yield() }
        for await _ in responses.prefix(count) {}
    }

    // MARK: - Leases

    /// Call it every second, and with each new map.
    func tick() {
        let listeners = listeners.withLock { listeners in
            listeners = listeners.filter { $0.value > HostClock.monotonic() }
            return listeners
        }
        links.keepOnly(broker.peers.union(backend.mappedNodes).union(listeners.keys))
        _ = renewLeases(done: nil)
    }

    /// Returns the number of requests.
    private func renewLeases(done: RelayLinks.Completion?) -> Int {
        let flags = flags.effective
        guard !flags.isEmpty, backend.options.respPort != nil, backend.redisRouting != .cluster else { return 0 }
        let nodes = backend.mappedNodes.subtracting([backend.options.address])
        for node in nodes { links.send([.listenToKeyspace(flags)], to: node, done: done) }
        return nodes.count
    }

    func addListener(_ address: String, _ flags: NotificationFlags) {
        // The map may list this node under another address.
        guard address != backend.options.address else { return }
        listeners.withLock { $0[address] = HostClock.monotonic() + Self.leaseMilliseconds }
        // A node that restarts during a controller outage has no other source.
        if backend.map == nil { feed?.flags = flags }
    }

    // MARK: - Events

    func publish(_ events: [KeyspaceEvent]) async {
        for start in stride(from: 0, to: events.count, by: Self.batchEvents) {
            let batch = events[start...].prefix(Self.batchEvents)
            let messages = batch.map(RelayMessage.notify)
            for listener in listeners.withLock({ $0 }).keys { links.send(messages, to: listener) }
            if backend.options.respPort != nil { batch.forEach(deliver) }
            await Task.yield()
        }
    }

    func deliver(_ event: KeyspaceEvent) {
        for publication in Publication.notifications(of: event, isStandalone: backend.redisRouting == .standalone) {
            _ = broker.deliver(publication)
        }
    }
}
