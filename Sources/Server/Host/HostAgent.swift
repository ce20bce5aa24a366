internal import Client
internal import Engines
package import FlotillaPlacement
package import FlotillaServer
internal import Keyspace
package import Logging

/// The supervisor behind `flotilla start`. It runs the replicas that its copy of the registry assigns to the host.
package actor HostAgent {
    private static let supervisionInterval: Duration = .seconds(1)
    /// An exit or a new registry ends it early.
    private static let idleInterval: Duration = .seconds(5)

    let options: HostOptions
    /// Only `checkCluster` is called. It then leaves no trace, here or on other hosts.
    let isDryRun: Bool
    let log: Logger
    let peers: StatusClient
    let processID: String = randomID()
    let startedAt: UInt64 = monotonicTime()
    /// End the pauses of the two loops.
    let supervisionWakeup: Wakeup = Wakeup()
    let reportWakeup: Wakeup = Wakeup()
    private var firstGroupHandler: (@Sendable () -> Void)?
    var directory: HostDirectory
    var contact: ClusterContact = ClusterContact()
    var usageMeter: UsageMeter = UsageMeter()
    private(set) var replicas: [String: ReplicaProcess] = [:]
    /// The revision of the registry that `replicas` reflects.
    private(set) var appliedRevision: UInt64?
    private var deleting: Set<String> = []
    private var saveProblem: String?
    private var movedProblem: String?
    package private(set) var gateway: Gateway?
    private(set) var monitor: ReadinessMonitor?

    package var id: HostID { directory.contents.id }
    var engine: EngineName { directory.contents.engine }
    package var registry: HostRegistry? { directory.contents.registry.map(options.moved.applied) }

    package init(_ options: HostOptions, isDryRun: Bool, log: Logger) throws {
        (self.options, self.isDryRun, self.log) = (options, isDryRun, log)
        peers = StatusClient(security: options.gateway.clientSecurity)
        directory = try HostDirectory(options, isDryRun: isDryRun)
    }

    /// The checks of `start` that involve the registry or other hosts, for a dry run.
    package func checkCluster() async throws {
        try await checkDirectory()
        if registry == nil, !options.initializesItself { try await fetchRegistry() }
    }

    /// Starts listening. Throws if the cluster rejects the directory.
    package func start() async throws {
        try await checkDirectory()
        if registry == nil, options.initializesItself {
            var cluster = HostRegistry(id: randomID(), settings: HostRegistry.Settings())
            cluster.settings.replicas = 1
            cluster.hosts = [ManagedHost(id: id, address: options.address, zone: options.zone)]
            cluster.assign(.controller, to: id, as: .initial)
            try join(cluster)
        }
        // A wiped host must not tell its first clients to run `flotilla init`.
        if registry == nil { try await fetchRegistry() }
        // A host with a full disk must still start its replicas.
        if registry == nil { try directory.save() }
        let gateway = try await Gateway(
            options.gateway, cluster: registry.map(Gateway.Cluster.init), services: [HostService(agent: self)], log: log
        )
        let monitor = ReadinessMonitor(gateway, peers: peers, log: log)
        gateway.checkReplicas(with: monitor.problems)
        (self.gateway, self.monitor) = (gateway, monitor)
        if let stored = directory.contents.registry { follow(stored) }
    }

    /// Returns when the task is cancelled, and throws if the cluster rejects the host. Call `stop` afterwards.
    package func run() async throws {
        // Two hosts that start together have asked each other before they listened. One may be an outdated copy.
        if registry != nil, !contact.isCurrent { try await fetchRegistry() }
        try await withThrowingTaskGroup { tasks in
            tasks.addTask { await self.supervise() }
            tasks.addTask { await self.monitor?.run() }
            tasks.addTask { await BackupRunner(self).run() }
            tasks.addTask { await LogArchiveRunner(agent: self).run() }
            tasks.addTask { try await self.keepContact() }
            defer { tasks.cancelAll() }
            try await tasks.next()
        }
    }

    /// The gateway drains first, because its requests may need the local replicas.
    package func stop() async {
        await gateway?.stop()
        let deadline = monotonicTime() + 2 * ReplicaProcess.stopTimeout
        while replicas.values.contains(where: \.isRunning), monotonicTime() < deadline {
            for replica in replicas.values { replica.stop() }
            await supervisionWakeup.wait(upTo: Self.supervisionInterval)
        }
    }

    func redirect() async -> KvError { await gateway?.redirect() ?? KvError(.unavailable, "the host is starting") }

    func follow(_ stored: HostRegistry) {
        directory.contents.registry = stored
        if stored[host: id]?.address == options.address { directory.contents.address = options.address }
        let problem = options.moved.unknownPair(in: stored)
        if exchange(&movedProblem, with: problem) == nil, let problem { log.error("\(problem)") }
        let registry = options.moved.applied(to: stored)
        contact.changedAt = monotonicTime()
        save()
        supervisionWakeup.signal()
        monitor?.follow(HostReadiness(of: id, in: registry))
        gateway?.follow(Gateway.Cluster(registry))
        if let handler = firstGroupHandler.take() { onFirstGroup(handler) }
    }

    /// Calls `handler` once, as soon as a shard group has joined the cluster.
    package func onFirstGroup(_ handler: @escaping @Sendable () -> Void) {
        let hasGroup = registry?.groups.contains { $0.gid != .controller && $0.isJoined } == true
        if hasGroup { handler() } else { firstGroupHandler = handler }
    }

    func save() {
        do {
            try directory.save()
            saveProblem = nil
        } catch {
            if exchange(&saveProblem, with: "\(error)") == nil { log.error("cannot save the host's state: \(error)") }
        }
    }

    // MARK: - Replicas

    private func supervise() async {
        while !Task.isCancelled {
            let before = (replicas.mapValues(\.report), appliedRevision)
            if let registry, !contact.isOutdatedCopy { reconcile(registry) }
            if (replicas.mapValues(\.report), appliedRevision) != before { reportWakeup.signal() }
            let isIdle = replicas.allSatisfy { $1.isRunning && directory.contents.created.contains($0) }
            await supervisionWakeup.wait(upTo: isIdle ? Self.idleInterval : Self.supervisionInterval)
        }
    }

    private func reconcile(_ registry: HostRegistry) {
        appliedRevision = registry.revision
        markLogRetention(by: registry)
        let assigned = registry.replicas(on: id)
        for replica in assigned where replicas[replica.name] == nil {
            let process = ReplicaProcess(replica.name, in: directory, wakeup: supervisionWakeup, log: log)
            if replica.state.runs || fileExists(process.path) { replicas[replica.name] = process }
        }
        for (name, process) in replicas where !deleting.contains(name) {
            let replica = assigned.first { $0.name == name }
            if !directory.contents.created.contains(name), process.hasDirectory {
                directory.contents.created.insert(name)
            }
            let isDeletable = process.reconcile(
                replica.map { ReplicaArguments(options: options, registry: registry, replica: $0) },
                hadDirectory: directory.contents.created.contains(name),
                mayRestart: contact.isCurrent && replica.map { registry[group: $0.gid]?.restarting == $0.id } == true)
            if isDeletable {
                delete(name, at: process.path)
            } else if replica == nil, !process.isRunning {
                replicas[name] = nil
                log.warning("the cluster no longer uses \(process.path); delete it if you do not need its data")
            }
        }
        let controller = assigned.first { $0.gid == .controller }
        gateway?.setControllerProblem(controller.flatMap { replicas[$0.name]?.report.problem })
        save()
    }

    private func delete(_ name: String, at path: String) {
        deleting.insert(name)
        Task {
            try? await offload {
                let conversion = EngineConversion(path)
                for tree in [conversion.copy, conversion.old, path] { removeTree(tree, itself: true) }
            }
            deleting.remove(name)
            guard !fileExists(path) else { return }
            log.notice("deleted replica \(name)")
            replicas[name] = nil
            directory.contents.created.remove(name)
            reportWakeup.signal()
        }
    }
}

extension Gateway.Cluster {
    fileprivate init(_ registry: HostRegistry) {
        let hosts = registry.hosts.filter { $0.state != .removed || !registry.replicas(on: $0.id).isEmpty }
        let mode = registry.settings.redisMode
        self.init(
            id: registry.clusterID, controllers: registry.controllers, gateways: hosts.map(\.address),
            replicas: registry.groups.flatMap(\.addresses),
            respProxy: mode == .proxy, respStandalone: mode == .standalone)
    }
}
