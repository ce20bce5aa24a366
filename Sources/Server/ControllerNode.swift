internal import Client
internal import Engines
internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
public import Logging
internal import RaftHost
internal import RaftLog

/// One node of the controller.
public final class ControllerNode: Sendable {
    private let node: Node<ControllerMachine>
    private let listener: GRPCListener
    private let http: HTTPListener?
    private let forwarder: FlotillaClient
    private let tasks: [Task<Void, Never>]
    private let desk: ControllerDesk

    /// Opens the directory, listens, and comes to life in the background.
    public convenience init(_ options: ServeOptions, log: Logger) async throws {
        try await self.init(options, log: log) { _ in nil }
    }

    package init(
        _ options: ServeOptions, log: Logger, makePlacement: (ControllerHandle) -> (any ControllerExtension)?
    ) async throws {
        let endpoint = try options.validated()
        // Before anything is opened.
        let descriptors = DescriptorBudget(limit: OpenFiles.raise(), engine: options.tuning.openFiles)
        let memory = options.memoryBudget
        try await options.checkStart(isDryRun: false)
        let node = try Node(options, log: log) { ControllerMachine() }
        self.node = node
        if descriptors.isTight { node.log.warning("\(DescriptorBudget.tightness)") }
        let activator = VersionActivator(node: node)
        let monitor = ControllerMonitor(node: node)
        let desk = ControllerDesk(node: node) { await activator.activateInitialVersion() }
        self.desk = desk
        let host = NodeHost(options, access: node.access, log: node.log) { node.clusterID }
        let pipeline = RequestPipeline(host, group: nil, forwardsByDefault: options.forwardsRequests, work: node.work)
        forwarder = host.forwarder
        let status = StatusService(node: node) { _, _, _ in }
        let controller: ControllerService = ControllerService(node: node, desk: desk, monitor: monitor)
        let placement = makePlacement(ControllerHandle(service: controller, activator: activator))
        let watches = WatchHub(pipeline) { node.knownVersion }
        let pages = status.pages(memory: memory, watches: watches)
        listener = try await GRPCListener(
            endpoint, tls: options.tls,
            access: node.access,
            services: [
                PeerService(node: node, moves: nil, verifier: monitor),
                controller, AuthService(node: node, editor: controller.policyEditor(placement)),
                status, KvService(handler: pipeline), WatchService(hub: watches), ReplicaService(pages: pages),
                UpgradeService(node: node, controller: .init(activator: activator, monitor: monitor)),
                LogService(node: node),
            ] + (placement?.services ?? []), connectionsMax: descriptors.grpc, memory: memory, work: node.work,
            clusterID: { node.clusterID }, isReady: { await node.readinessProblems().isEmpty })
        do { http = try await status.serveHTTP(pages, connectionsMax: descriptors.http, memory: memory) } catch {
            await node.stop { [listener] in await listener.stop() }
            throw error
        }
        node.log.info("controller node \(options.id) listens on \(listener.endpoint), data in \(options.directory)")
        tasks = [
            Task { await LeaderBalancer(node: node, placement: placement).run() },
            Task { await placement?.run() },
            Task { await PolicySync(node: node).run(nil) },
            Task {
                do { try await node.start(nil) } catch is CancellationError {
                    return
                } catch {
                    return node.failToStart(error)
                }
                desk.begin()
                await monitor.run()
            },
        ]
    }

    /// Why the node can no longer work, once it can't.
    public var failure: NodeFailure? { node.failure }

    /// Returns once `failure` is set, or the task is cancelled. For one waiter.
    public func untilFailure() async { await node.untilFailure() }

    /// Finishes the requests in flight, transfers leadership and closes the engine.
    public func stop(closesConnections: Bool = true) async {
        await node.drain(listener, http, redis: nil)
        for task in tasks { task.cancel() }
        desk.end()
        http?.stop()
        forwarder.close()
        let listener = listener
        await node.stop(closesConnections ? { await listener.stop() } : nil)
        await listener.sendGoAway()
    }
}
