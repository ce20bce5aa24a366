internal import Client
internal import Engines
internal import FlotillaListeners
internal import FlotillaPipeline
package import Keyspace
package import Logging
internal import Synchronization

/// A managed host's stable gRPC and Redis addresses. It has no replica, and forwards or redirects every request.
package final class Gateway: Sendable {
    package struct Cluster: Sendable, Equatable {
        /// Empty until the controller has chosen it.
        let id: [UInt8]
        let controllers: [String]
        let gateways: [String]
        /// The hosts and replicas to which clients may open tunnels.
        let destinations: Set<Address>
        let redisRouting: RedisRouting

        package init(
            id: [UInt8], controllers: [String], gateways: [String], replicas: [String], respProxy: Bool,
            respStandalone: Bool
        ) {
            (self.id, self.controllers, self.gateways) = (id, controllers, gateways)
            destinations = Set((gateways + replicas).compactMap { Address(toCall: $0) })
            redisRouting = RedisRouting(isProxy: respProxy, isStandalone: respStandalone)
        }
    }

    struct ReplicaCheck: Sendable {
        let problems: @Sendable () async -> [String]
    }

    let state: GatewayState
    let pipeline: RequestPipeline
    let watches: WatchHub
    let memory: MemoryBudget
    let descriptors: DescriptorBudget
    let tunnels: ConnectionGate
    let meters: RedisMeters = RedisMeters()
    let replicas: ReplicaCalls
    let discovery: Discovery
    let http: Mutex<HTTPListener?> = Mutex(nil)
    private let locator: ControllerLocator
    private let maps: MapFollower
    private let statusCalls: StatusCalls
    private let caches: SharedCaches
    private let broker: PubSubBroker
    private let notifier: KeyspaceNotifier
    private let listener: GRPCListener
    private let redis: RedisListener?
    private let background: Mutex<Task<Void, Never>?> = Mutex(nil)

    /// - Parameters:
    ///   - options: those of a controller whose only member has the host's advertised address.
    ///   - cluster: `nil` before `init`. It applies from the first connection on.
    package init(_ options: ServeOptions, cluster: Cluster?, services: [any GRPCService], log: Logger) async throws {
        let endpoint = try options.validated()
        descriptors = DescriptorBudget(limit: OpenFiles.raise(), servesRedis: options.respPort != nil, engine: 0)
        tunnels = ConnectionGate(countMax: descriptors.grpc / 2)
        memory = options.memoryBudget
        let (state, replicas) = (GatewayState(options, log: log), ReplicaCalls(security: options.outgoing))
        (self.state, self.replicas) = (state, replicas)
        // The forwarder finds the controller through this gateway's redirects.
        let host = NodeHost(options, access: state.access, log: log) { state.clusterID }
        pipeline = RequestPipeline(
            host, group: nil, gateway: state, routes: state.routes, forwardsByDefault: true, work: state.work)
        watches = WatchHub(pipeline)
        (locator, broker) = (ControllerLocator(state), PubSubBroker(state))
        discovery = Discovery(state, broker)
        notifier = KeyspaceNotifier(state, broker, feed: nil) {
            ControllerLink(state.cluster?.controllers ?? [], learned: [], security: options.outgoing)
        }
        maps = MapFollower(state: state, locator: locator, pipeline: pipeline, forwarder: host.forwarder)
        caches = SharedCaches(state, pipeline.cursors, meters.clients)
        statusCalls = StatusCalls(security: options.outgoing)
        if let cluster { state.follow(cluster) }
        if state.cluster != nil {
            maps.loadStoredMap()
            if options.tls != nil { await PolicyFollower(state, locator).preload() }
        }
        listener = try await GRPCListener(
            endpoint, tls: options.tls, access: state.access,
            services: [
                KvService(handler: pipeline), WatchService(hub: watches),
                GatewayService(state: state, locator: locator, meters: meters, discovery: discovery),
                TunnelService(state: state, sockets: tunnels),
                RelayService(backend: state, broker: broker, notifier: notifier, waits: pipeline.waits, caches: caches),
            ] + services, connectionsMax: descriptors.grpc, memory: memory, work: state.work,
            clusterID: { state.clusterID }, isReady: { await state.readinessProblems().isEmpty })
        guard let port = options.respPort else {
            redis = nil
            return
        }
        let service = { [pipeline, discovery, broker, notifier, caches, memory, meters] (isSentinel: Bool) in
            RedisService(
                state, pipeline, isSentinel ? discovery.sentinelBroker : broker, notifier, caches,
                memory: memory.clients, meters: meters, discovery: discovery, isSentinel: isSentinel
            ) { state.status }
        }
        let ports = [(port, service(false))] + (options.sentinelPort.map { [($0, service(true))] } ?? [])
        do {
            redis = try await RedisListener(
                ports.map { (Address(host: endpoint.host, port: $0), $1) }, connectionsMax: descriptors.redis)
        } catch {
            await listener.stop()
            throw error
        }
    }

    /// Call it once the host is in a cluster, and after every change.
    package func follow(_ cluster: Cluster) {
        background.withLock { background in
            // A connection keeps the mode and the subscriptions that it had before.
            if state.follow(cluster) { redis?.closeConnections() }
            guard background == nil, !cluster.id.isEmpty, !state.work.isStopping else { return }
            notifier.tick()
            background = Task { await run() }
        }
    }

    /// Readiness probes call `problems` while the gateway itself can serve.
    package func checkReplicas(with problems: @escaping @Sendable () async -> [String]) {
        state.replicaCheck.withLock { $0 = ReplicaCheck(problems: problems) }
    }

    package func setReplicasReady(_ areReady: Bool) {
        if state.areReplicasReady.exchange(areReady, ordering: .relaxed) != areReady { discovery.wakeup.signal() }
    }

    /// Returns `nil` unless a node of this cluster responds within a second.
    package func status(of address: String) async -> NodeStatus? {
        let status = await statusCalls.status(of: address, isBrief: true)
        return [[], state.clusterID].contains(status?.clusterID) ? status : nil
    }

    /// The group that serves Redis database 0. `nil` outside standalone mode.
    package var defaultDatabaseGroup: GroupID? { state.redisRouting == .standalone ? state.databaseZeroGroup : nil }

    package func keepStatusConnections(to addresses: [String]) { statusCalls.keepOnly(addresses) }

    package func disconnectRedisClients(onlyWaiting: Bool) {
        if onlyWaiting { meters.clients.closeWaiting() } else { redis?.closeConnections() }
    }

    /// The error that sends a caller to the controller's leader, or says why there is none.
    package func redirect() async -> KvError { await locator.redirect() }

    /// Until the controller has started once, only its host can report why it fails.
    package func setControllerProblem(_ problem: String?) { state.controllerProblem.withLock { $0 = problem } }

    /// Finishes the requests in flight. Call it before the host's replicas stop.
    package func stop() async {
        await discovery.handOver(hasClients: meters.clients.count > 0)
        let http = http.withLock { $0 }
        var shutdown = Shutdown(
            state.work, hasRedisPeers: redis != nil && state.cluster?.gateways.count ?? 0 > 1, redirectsClients: true)
        async let handover: Void = caches.handOverScripts()
        await shutdown.perform(listener, http, redis, log: state.log)
        await handover
        background.withLock { $0 }?.cancel()
        http?.stop()
        redis?.stop()
        maps.forwarder.close()
        await listener.sendGoAway()
    }

    private func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.maps.run() }
            tasks.addTask { await self.discovery.run() }
            tasks.addTask { await PolicyFollower(self.state, self.locator).run() }
            while await Tick.wait(.seconds(1)) {
                broker.tick()
                caches.tick()
                notifier.tick()
                state.waitLinks.keepOnly(state.mappedNodes.union(pipeline.tick()))
            }
        }
    }
}
