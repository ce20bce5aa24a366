internal import Client
internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSystem
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Keyspace
internal import Logging

/// A host's connection to its cluster.
struct ClusterContact {
    var controller: ControllerClient?
    /// The controller has responded to the latest report.
    var isCurrent: Bool = false
    /// When the registry last changed.
    var changedAt: UInt64 = 0
    /// Hosts that have called before `init`.
    var callers: Set<String> = []
    /// A host whose cluster includes this address, although this host has initialized itself.
    var claimedBy: String?
    /// The controller has accepted the directory's start count, and the host has raised it. Raising it earlier would
    /// hide an outdated copy.
    var hasCountedStart: Bool = false
    /// Another host knows of a later start of this directory.
    var isOutdatedCopy: Bool = false
    var isAnnouncing: Bool = false
    /// As in the controller's latest response, so archiving continues during a controller outage.
    var isArchiver: Bool = false
    var logArchive: LogArchiveRunner.Report?
    /// These keep messages from being logged repeatedly.
    var refusedBy: Set<String> = []
    var hasLoggedWait: Bool = false
}

/// Finds the cluster, and reports to its controller.
extension HostAgent {
    private static let reportInterval: Duration = .seconds(2)
    /// For a few seconds after a change, because the next step of a placement follows soon.
    private static let busyInterval: Duration = .milliseconds(200)
    private static let busyTime: UInt64 = 3_000
    private static let peersAskedMax: Int = 8

    func identify(_ request: IdentifyRequest = IdentifyRequest()) -> HostIdentity {
        if let expected = request.expectedCluster, let registry, registry.id != expected, options.initializesItself,
            registry.hosts.count == 1
        {
            contact.claimedBy = request.caller
            reportWakeup.signal()
        }
        compareStarts(with: request.starts?[id])
        if let caller = request.caller, registry == nil, contact.callers.count < HostRegistry.hostsMax,
            Address(toCall: caller) != nil
        {
            contact.callers.insert(caller)
        }
        var identity = HostIdentity(
            id: id, address: options.address, zone: options.zone, processID: processID, join: options.join)
        identity.uptimeMilliseconds = monotonicTime() - startedAt
        (identity.callers, identity.registry) = (contact.callers.sorted(), directory.contents.registry)
        identity.reachedGroups = monitor?.reachedGroups
        return identity
    }

    /// Kills the replicas of an outdated copy at once, because the other host's replicas are about to ask for their votes.
    private func compareStarts(with known: UInt64?) {
        guard !contact.hasCountedStart, let known, known > directory.savedStarts else { return }
        contact.isOutdatedCopy = true
        for replica in replicas.values { replica.kill() }
        reportWakeup.signal()
    }

    private func refuseOutdatedCopy() throws {
        if contact.isOutdatedCopy { throw Self.rejected(HostRegistry.outdatedCopyRejection) }
    }

    func initialize(_ request: InitRequest) async throws -> InitResponse {
        if let controllers = request.adopt {
            do { try await options.gateway.checkEngine(engine, controllers: controllers) } catch {
                throw KvError(.failedPrecondition, error.description)
            }
        }
        let cluster = try await ClusterInitializer(own: identify(), options: options, peers: peers).run(request)
        try join(cluster)
        return InitResponse(cluster)
    }

    /// Durably makes the host part of a cluster.
    func join(_ cluster: HostRegistry) throws {
        if let registry {
            guard registry.id == cluster.id else { throw InitSurvey.alreadyInitialized(options.address) }
            return
        }
        directory.contents.registry = cluster
        do { try directory.save() } catch {
            directory.contents.registry = nil
            throw KvError(.failedPrecondition, "\(options.address) cannot save its state: \(error)")
        }
        log.notice("joined the cluster as host \(id)")
        follow(cluster)
        reportWakeup.signal()
    }

    /// Refuses a copied directory, and one of another cluster. Without a response, the host starts from its own state.
    func checkDirectory() async throws {
        if let registry, directory.contents.created.isEmpty {
            try await options.gateway.checkEngine(engine, controllers: registry.controllers)
        }
        if case let old = directory.contents.address, old != options.address, !isDryRun, await ask(old)?.id == id {
            throw ServeError("this host still runs at \(old); stop it before you copy its directory", exitCode: 69)
        }
        async let responses = askPeers(options.join + [options.address])
        if var trial = registry, isDryRun {
            // The controller would count a report as this host's heartbeat, so the stored registry decides.
            if let rejection = trial.admit(makeReport(trial, isStarting: false)) { throw Self.rejected(rejection) }
        } else {
            try await report()
        }
        let others = await responses.filter { !isDryRun || $0.id != id }
        if others.contains(where: { $0.address == options.address }) {
            throw ServeError("another host already runs at \(options.address); choose another address", exitCode: 69)
        }
        try refuseOutdatedCopy()
        // Replicas from before a forced recovery must not start, because they could form their old quorum.
        if !contact.isCurrent { followLatest(of: others.compactMap(\.registry)) }
        guard let registry, let foreign = others.first(where: { $0.registry != nil }),
            !others.contains(where: { $0.registry?.id == registry.id })
        else { return }
        let message = "\(directory.path) belongs to another cluster than \(foreign.address); correct --join"
        // The host's own controller has confirmed the directory.
        guard contact.isCurrent else { throw ServeError(message, exitCode: 64) }
        log.warning("\(message)")
    }

    func keepContact() async throws {
        while !Task.isCancelled {
            if let other = contact.claimedBy {
                throw ServeError(
                    "\(options.address) belongs to the cluster of \(other), but \(directory.path) does not; start with the "
                        + "original --data-dir, or with an empty one and --join \(other)", exitCode: 64)
            }
            try refuseOutdatedCopy()
            try await report()
            if contact.isCurrent, !contact.isOutdatedCopy, !exchange(&contact.hasCountedStart, with: true) {
                directory.contents.starts += 1
                save()
                continue
            }
            if !contact.isCurrent { try await fetchRegistry() }
            let isBusy = !contact.isCurrent || monotonicTime() < contact.changedAt + Self.busyTime
            await reportWakeup.wait(upTo: isBusy ? Self.busyInterval : Self.reportInterval)
        }
    }

    private func report() async throws {
        guard let registry else { return }
        let isStarting = !contact.hasCountedStart
        if contact.controller?.endpoints != registry.controllers {
            contact.controller = ControllerClient(
                endpoints: registry.controllers, deadline: .seconds(1), security: options.gateway.clientSecurity)
        }
        let response: ReportResponse?
        do { response = try await contact.controller?.report(makeReport(registry, isStarting: isStarting)) } catch {
            if exchange(&contact.isCurrent, with: false), !Task.isCancelled {
                log.warning("cannot report to the controller: \(error.message)")
            }
            return
        }
        if let rejection = response?.rejection {
            // Only a controller of release 0.3.0 refuses the new address itself.
            let isOld =
                directory.contents.address != options.address
                && rejection.contains("belongs to \(directory.contents.address)")
            throw Self.rejected(isOld ? "--moved needs this release on every host; upgrade them first" : rejection)
        }
        (contact.isCurrent, contact.isArchiver) = (true, response?.archivesLog == true)
        if let newer = response?.registry { follow(newer) }
        let present = registry.hosts.filter { $0.state != .removed }.map(\.address)
        announce(to: (response?.silent ?? []) + options.join.filter { !present.contains($0) })
    }

    /// A wiped host whose `--join` names no other member learns of its cluster only when it is called.
    private func announce(to addresses: [String]) {
        guard !addresses.isEmpty, !exchange(&contact.isAnnouncing, with: true) else { return }
        Task {
            _ = await askPeers(addresses)
            contact.isAnnouncing = false
        }
    }

    private static func rejected(_ reason: String) -> ServeError {
        ServeError("the cluster refuses this host: \(reason)", exitCode: 64)
    }

    private func makeReport(_ registry: HostRegistry, isStarting: Bool) -> HostReport {
        var report = HostReport(id: id, address: options.address, zone: options.zone)
        (report.registryID, report.revision) = (registry.id, appliedRevision ?? registry.revision)
        report.movedFrom = options.moved.oldAddress(of: options.address)
        (report.starts, report.isStarting) = (directory.savedStarts, isStarting)
        report.freeBytes = diskFreeBytes(directory.path) ?? .max
        report.replicas = replicas.mapValues(\.report)
        report.usage = usageMeter.measure(
            directory: directory.path, children: replicas.values.compactMap(\.processID), now: monotonicTime())
        report.replicasPath = URL(filePath: directory.replicasPath).path
        // Directories that are set aside, or that the supervisor has not examined yet.
        for name in directoryEntries(directory.replicasPath) ?? []
        where report.replicas[name] == nil && ManagedReplica.isName(name) {
            report.replicas[name] = HostReport.Replica(.stopped, engine: "")
        }
        let host = Address(options.address)?.host ?? ""
        let gateway = options.gateway
        report.redisAddress = "\(gateway.respAdvertised ?? Address(host: host, port: gateway.respPort ?? 0))"
        report.httpAddress = "\(Address(host: host, port: gateway.httpPort ?? 0))"
        report.logArchive = contact.logArchive?.current
        report.seed = registry.revision == 0 ? registry : nil
        return report
    }

    /// Gets the registry from other hosts: before the first report, and if the controller has moved.
    func fetchRegistry() async throws {
        let known = options.join + contact.callers + (registry?.hosts.map(\.address) ?? [])
        let found = await askPeers(known.filter { $0 != options.address }).compactMap(\.registry)
        try refuseOutdatedCopy()
        if registry != nil {
            followLatest(of: found)
        } else if let cluster = found.max(by: { $0.revision < $1.revision }) {
            guard found.allSatisfy({ $0.id == cluster.id }) else {
                throw ServeError("--join names hosts of different clusters; correct it", exitCode: 64)
            }
            // Checked before the directory is bound to this address.
            var trial = cluster
            if let rejection = trial.admit(makeReport(cluster, isStarting: false)) { throw Self.rejected(rejection) }
            try await options.gateway.checkEngine(engine, controllers: cluster.controllers)
            if !isDryRun { try join(cluster) }
        } else if !isDryRun, !exchange(&contact.hasLoggedWait, with: true) {
            log.notice(
                "waiting for the hosts in --join; for a new cluster, run `flotilla init --endpoints \(options.address)`"
            )
        }
    }

    private func followLatest(of candidates: [HostRegistry]) {
        for candidate in candidates where registry.map(candidate.supersedes) == true { follow(candidate) }
    }

    private func askPeers(_ addresses: [String]) async -> [HostIdentity] {
        await Set(addresses).shuffled().prefix(Self.peersAskedMax).concurrentMap { await self.ask($0) }.compactMap(
            \.self)
    }

    private func ask(_ address: String) async -> HostIdentity? {
        do {
            var request = IdentifyRequest()
            if !isDryRun {
                let members = registry?.hosts.filter { $0.address == address && $0.state != .removed } ?? []
                (request.caller, request.expectedCluster) = (options.address, members.isEmpty ? nil : registry?.id)
                request.starts = members.reduce(into: [:]) { $0[$1.id] = $1.starts }
            }
            let identity = try await peers.send(HostRPC.identify, request, to: address, timeout: .seconds(1))
            compareStarts(with: identity.registry?[host: id]?.starts)
            return identity
        } catch {
            if error.code != .unavailable, contact.refusedBy.insert(address).inserted {
                log.warning("\(error.message)")
            }
            return nil
        }
    }
}
