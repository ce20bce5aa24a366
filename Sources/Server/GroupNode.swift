internal import Bytes
internal import Client
internal import Engines
internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
public import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// One node of a shard group: keys for clients, shards for other groups.
public final class GroupNode: Sendable {
    let node: Node<GroupMachine>
    private let listener: GRPCListener
    private let http: HTTPListener?
    private let redis: RedisListener?
    private let forwarder: FlotillaClient
    private let tasks: [Task<Void, Never>]

    /// Opens the directory, listens, and comes to life in the background.
    public init(_ options: ServeOptions, log: Logger) async throws {
        let endpoint = try options.validated()
        // Before anything is opened.
        let descriptors = DescriptorBudget(
            limit: OpenFiles.raise(), servesRedis: options.respPort != nil, engine: options.tuning.openFiles)
        let memory = options.memoryBudget
        try await options.checkStart(isDryRun: false)
        let controllers = options.controllerLink
        let startupMap = try await options.checkCluster(controllers)
        let historySignal = HistorySignal()
        let (feedWakeups, wakeFeed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let feed = KeyspaceFeed { wakeFeed.yield() }
        feed.flags = startupMap?.notifications ?? []
        let node = try Node(options, log: log) { GroupMachine(historyObserver: historySignal, feed: feed) }
        self.node = node
        if descriptors.isTight { node.log.warning("\(DescriptorBudget.tightness)") }
        let target = TargetHandler(node: node)
        let source = SourceHandler(node: node)
        let arrivals = ArrivalLog(node.runtime)
        let group = LocalGroup(
            node: node, source: source, target: target, controllerVersion: controllers.reportedVersion)
        let host = NodeHost(options, access: node.access, log: node.log) { node.clusterID }
        let pipeline = RequestPipeline(
            host, group: group, routes: group.routes, forwardsByDefault: options.forwardsRequests, work: node.work,
            historySignal: historySignal)
        let watches = WatchHub(pipeline)
        forwarder = host.forwarder
        let (broker, waits) = (PubSubBroker(group), pipeline.waits)
        let meters = options.respPort.map { _ in RedisMeters() }
        let caches = SharedCaches(group, pipeline.cursors, meters?.clients)
        let notifier = KeyspaceNotifier(group, broker, feed: feed) { controllers }
        @Sendable func adopt(_ map: ShardMap) {
            // First, because CONFIG SET returns once the pipeline has the map.
            feed.flags = map.notifications
            pipeline.adopt(map)
            notifier.tick()
            source.adopt(map)
            host.forwarder.adopt(map)
        }
        let status = StatusService(node: node) { status, isExact, shards in
            try group.complete(&status, isExact: isExact, exactShards: shards)
            arrivals.complete(&status)
            status.redis = meters?.report
        }
        let pages = status.pages(memory: memory, watches: watches, requeuer: meters.map { _ in pipeline.requeuer })
        listener = try await GRPCListener(
            endpoint, tls: options.tls,
            access: node.access,
            services: [
                PeerService(node: node, moves: .init(source: source, target: target), verifier: source.comparer),
                KvService(handler: pipeline), WatchService(hub: watches), ReplicaService(pages: pages),
                status, UpgradeService(node: node, controller: nil), ConsistencyService(comparer: source.comparer),
                AuthService(node: node, editor: nil), LogService(node: node),
                RelayService(backend: group, broker: broker, notifier: notifier, waits: waits, caches: caches),
            ], connectionsMax: descriptors.grpc, memory: memory, work: node.work,
            clusterID: { node.clusterID }, isReady: { await node.readinessProblems().isEmpty })
        do {
            http = try await status.serveHTTP(pages, connectionsMax: descriptors.http, memory: memory)
            if let meters, let port = options.respPort {
                redis = try await RedisService(
                    group, pipeline, broker, notifier, caches, memory: memory.clients, meters: meters
                ) {
                    try await status.status()
                }.listen(on: Address(host: endpoint.host, port: port), connectionsMax: descriptors.redis)
            } else {
                redis = nil
            }
        } catch {
            await node.stop { [listener] in await listener.stop() }
            throw error
        }
        node.log.info(
            "node \(options.id) of group \(options.gid) listens on \(listener.endpoint), data in \(options.directory)")
        tasks = [
            Task {
                while await Tick.wait(.seconds(1)) {
                    broker.tick()
                    caches.tick()
                    notifier.tick()
                    if feed.flags.contains(.expired), let map = group.map {
                        pipeline.expirePromptly(in: map.shardIDs.filter { map[$0].gid == options.gid })
                    }
                    group.waitLinks.keepOnly(group.mappedNodes.union(pipeline.tick()))
                }
            },
            Task {
                for await _ in feedWakeups {
                    let status = node.host?.status
                    let items = feed.take(leading: status?.role == .leader ? status?.term : nil)
                    await notifier.publish(items.map { $0.event })
                }
            },
            Task { await PolicySync(node: node).run(controllers) },
            Task {
                do {
                    // Before the replica can serve anything.
                    try await node.updateFence(by: startupMap)
                    if let fence = node.fence.current { adopt(fence.map) }
                    try await node.start(controllers)
                } catch is CancellationError {
                    return
                } catch {
                    return node.failToStart(error)
                }
                let controller = GroupController(node: node, link: controllers, adoptUnverified: adopt)
                let mover = DriverRunner(
                    node: node, controllers: controller, target: target, arrivals: arrivals, note: adopt)
                await withDiscardingTaskGroup { tasks in
                    tasks.addTask { await VersionActivator(node: node).follow(controllers) }
                    tasks.addTask { await node.correctExpiries() }
                    tasks.addTask { await node.completeKeySamples() }
                    tasks.addTask { await node.maintainFence() }
                    tasks.addTask { await ConsistencyMonitor(comparer: source.comparer).run() }
                    await mover.run()
                }
            },
        ]
    }

    /// Why the node can no longer work, once it can't.
    public var failure: NodeFailure? { node.failure }

    /// Returns once `failure` is set, or the task is cancelled. For one waiter.
    public func untilFailure() async { await node.untilFailure() }

    /// Finishes the requests in flight, transfers leadership and closes the engine.
    public func stop(closesConnections: Bool = true) async {
        await node.drain(listener, http, redis: redis)
        for task in tasks { task.cancel() }
        http?.stop()
        forwarder.close()
        redis?.stop()
        let listener = listener
        await node.stop(closesConnections ? { await listener.stop() } : nil)
        await listener.sendGoAway()
    }
}
