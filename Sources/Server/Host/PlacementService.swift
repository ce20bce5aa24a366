internal import Client
internal import FlotillaPlacement
package import FlotillaServer
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Keyspace
internal import Logging
internal import Synchronization

/// Runs the planner on the controller's leader, and serves the controller's part of the Hosts service.
package final class PlacementService: ControllerExtension {
    private static let busyInterval: Duration = .milliseconds(200)
    private static let waitingInterval: Duration = .seconds(2)
    private static let idleInterval: Duration = .seconds(6)
    /// Rounds slow down if the registry has not changed for this many milliseconds.
    private static let busyTime: UInt64 = 10_000
    /// Milliseconds after which a host has missed a report.
    private static let lateTime: UInt64 = 2_500

    /// A leader refuses a learner while it adds another one.
    private static let addAttempts: Int = 10
    private static let addRetryDelay: Duration = .milliseconds(50)

    private struct State {
        var term: UInt64?
        var planner: ReplicaPlanner = ReplicaPlanner(now: 0)
        var registry: HostRegistry?
        var changedAt: UInt64 = 0
        /// Of the latest round, which read the registry at `plannedRevision`.
        var activities: [HostOverview.Activity]?
        var plannedRevision: UInt64 = 0
        /// The revision of the latest change by an operator or a host. That change may still be in flight, or have failed.
        var requestedRevision: UInt64 = 0
        var requesting: [ReplicaPlan.Action] = []
        /// Why a group has refused the latest request.
        var refusals: [GroupID: String] = [:]
    }

    private let controller: ControllerHandle
    private let nodes: StatusClient
    private let state: Mutex<State> = Mutex(State())
    private let wakeup: Wakeup = Wakeup()

    package init(_ controller: ControllerHandle) {
        self.controller = controller
        nodes = StatusClient(security: controller.options.clientSecurity)
    }

    package var hostsByAddress: [String: String]? {
        guard let registry = state.withLock({ $0.registry }) else { return [:] }
        if registry.isPaused { return nil }
        return registry.groups.flatMap(\.replicas).reduce(into: [:]) { $0[$1.address] = $1.host }
    }

    package var gateways: [String] {
        state.withLock { state in
            (state.registry?.hosts ?? []).compactMap { state.planner.report(of: $0.id, now: monotonicTime())?.address }
        }
    }

    // MARK: - Storage

    private func checkLeadership() throws {
        let term = try controller.leaderTerm()
        state.withLock { state in
            let now = monotonicTime()
            if state.term != term { state = State(term: term, planner: ReplicaPlanner(now: now), changedAt: now) }
        }
    }

    private func read() async throws -> (registry: HostRegistry?, held: HeldMap) {
        try checkLeadership()
        let (record, held) = try await controller.read()
        guard let record else { return (nil, held) }
        if let cached = state.withLock({ $0.registry }), cached.revision == record.revision {
            return (cached, held)
        }
        let registry = try JSONDecoder().decode(HostRegistry.self, from: Data(record.document))
        state.withLock { $0.registry = registry }
        return (registry, held)
    }

    @discardableResult
    private func store(_ changed: HostRegistry, with plan: ReplicaPlan? = nil) async throws -> HostRegistry {
        var registry = changed
        registry.revision += 1
        let record = HostsRecord(revision: registry.revision, document: Array(try JSONEncoder().encode(registry)))
        try await controller.store(
            record, joining: plan?.joining ?? [:], leaving: plan?.leaving ?? [], placing: plan?.placement)
        state.withLock { ($0.registry, $0.changedAt) = (registry, monotonicTime()) }
        return registry
    }

    /// A listing can read the change before `store` returns, so the activities are marked as outdated first.
    private func storeAndReplan(_ changed: HostRegistry) async throws -> HostRegistry {
        state.withLock { $0.requestedRevision = max($0.requestedRevision, changed.revision + 1) }
        defer { wakeup.signal() }
        return try await store(changed)
    }

    // MARK: - Requests

    func list() async throws -> HostListing? {
        guard case (let registry?, let held) = try await read() else { return nil }
        let (planner, activities) = state.withLock { state in
            let current = min(state.requestedRevision, registry.revision)...registry.revision
            return (state.planner, current.contains(state.plannedRevision) ? state.activities : nil)
        }
        let pending = HostOverview.Activity(subject: "cluster", text: "checking the replicas", waiting: false)
        return HostListing(
            registry: registry,
            overview: planner.overview(
                registry, map: held.map, activities: activities ?? [pending], now: monotonicTime()),
            logArchive: registry.archivesLog ? planner.archiving.status(now: monotonicTime()) : nil)
    }

    func apply(_ change: HostChange) async throws -> HostRegistry {
        guard let stored = try await read().registry else { throw KvError(.failedPrecondition, HostListing.absence) }
        var registry = stored
        let version = try controller.activeVersion()
        try registry.apply(change)
        if !version.supports(.backupChecks), registry.backup?.reduceToVersion4() == false {
            try VersionGate.checkFeature(.backupChecks, active: version)
        }
        guard registry != stored else { return stored }
        if registry.archivesLog { try VersionGate.checkFeature(.continuousBackups, active: version) }
        if case .configure = change { try VersionGate.checkFeature(.hostSettings, active: version) }
        if case .setGroups = change { try VersionGate.checkFeature(.groupMinimum, active: version) }
        try state.withLock { $0.planner }.check(change, of: stored, now: monotonicTime())
        if case .backup = change { return try await store(registry) }
        return try await storeAndReplan(registry)
    }

    func receive(_ report: HostReport) async throws -> ReportResponse {
        try checkLeadership()
        var known = state.withLock { $0.registry }
        if known?.revision != report.revision || report.isStarting { known = try await readOrSeed(report.seed) }
        guard let stored = known, stored.id == report.registryID else {
            throw KvError(.failedPrecondition, "the controller at \(controller.options.address) has other hosts")
        }
        var registry = stored
        if let rejection = registry.admit(report) { return ReportResponse(rejection: rejection) }
        let hasNews = state.withLock { $0.planner.record(report, now: monotonicTime()) }
        if registry != stored {
            registry = try await storeAndReplan(registry)
        } else if hasNews {
            wakeup.signal()
        }
        let silent = state.withLock { state in
            registry.hosts.filter {
                $0.state != .removed && state.planner.silence(of: $0.id, now: monotonicTime()) > Self.lateTime
            }
        }
        // A force-recovered controller may have reused the revision that a returning host has.
        let isCurrent = registry.revision == report.revision && !report.isStarting
        let archiver = state.withLock { [registry] in $0.planner.archiver(in: registry, now: monotonicTime()) }
        return ReportResponse(
            registry: isCurrent ? nil : registry, silent: silent.map(\.address), archivesLog: archiver == report.id)
    }

    private func readOrSeed(_ seed: HostRegistry?) async throws -> HostRegistry? {
        let (stored, held) = try await read()
        guard stored == nil, var seed, seed.adoptsNodes || seed.controllers == controller.members else { return stored }
        if let problem = seed.settings.problem { throw KvError(.invalidArgument, problem) }
        // A backup may come from an earlier release. An adopted cluster is finalized by its operator.
        if !seed.adoptsNodes { try await controller.activateManagedHosts() }
        seed.bind(to: held.map)
        return try await store(seed)
    }

    // MARK: - Planning

    package func run() async {
        while !Task.isCancelled {
            var isBusy = false
            do { isBusy = try await runRound() } catch {
                controller.log.debug("placement: \(error)")
                isBusy = (error as? KvError)?.code == .busy
            }
            let isWaiting = state.withLock { $0.activities?.isEmpty == false }
            await wakeup.wait(upTo: isBusy ? Self.busyInterval : isWaiting ? Self.waitingInterval : Self.idleInterval)
        }
    }

    /// Returns whether the next round should follow soon.
    private func runRound() async throws -> Bool {
        guard case (let registry?, let held) = try await read() else { return false }
        let (map, version) = (held.map, try controller.activeVersion())
        let wasVerified = controller.isVerified(map)
        await measureShards(of: map)
        let addresses = state.withLock { $0.planner.addresses(in: registry) }
        nodes.keepOnly(addresses)
        let statuses = await survey(addresses, detailed: ReplicaPlanner.addressesNeedingShards(in: registry, map: map))
        let plan = state.withLock { state in
            let plan = state.planner.plan(
                registry, map: held, version: version, statuses: statuses, now: monotonicTime())
            state.refusals = state.refusals.filter { gid, _ in plan.actions.contains { $0.gid == gid } }
            let refusals = state.refusals.sorted { $0.key < $1.key }.map {
                HostOverview.Activity(subject: registry[group: $0]?.name ?? "", text: "retrying: \($1)", waiting: false)
            }
            (state.activities, state.plannedRevision) = (plan.activities + refusals, registry.revision)
            return plan
        }
        for action in plan.actions { perform(action, in: map) }
        if plan.changes(registry, map) {
            // A repair during the survey ends the alarm, but the plan still rests on the damaged map.
            guard wasVerified, controller.isVerified(map) else { return true }
            try await commit(plan, over: registry)
        }
        return plan.activities.contains { !$0.waiting }
            && state.withLock { monotonicTime() < $0.changedAt + Self.busyTime }
    }

    private func survey(_ addresses: [String], detailed: [String]) async -> [NodeStatus] {
        await addresses.concurrentMap { [controller] in
            await controller.status(of: $0, isBrief: !detailed.contains($0))
        }.compactMap(\.self)
    }

    /// It has its own requests, because a slow measurement must not make a replica count as missing.
    private func measureShards(of map: ShardMap) async {
        guard state.withLock({ $0.planner.needsSizes(map, now: monotonicTime()) }) else { return }
        let addresses = map.groups.values.flatMap(\.addresses)
        let sizes = await ShardSizes.bytes(in: map, survey(addresses, detailed: addresses))
        state.withLock { $0.planner.record(sizes: sizes, in: map, now: monotonicTime()) }
    }

    private func commit(_ plan: ReplicaPlan, over old: HostRegistry) async throws {
        var registry = plan.registry
        do {
            try await store(registry, with: plan)
        } catch let error as KvError where error.code == .failedPrecondition {
            // A refused change of the shard map must not block healing.
            state.withLock { $0.activities?.append(.init(subject: "cluster", text: error.message, waiting: true)) }
            for gid in plan.joining.keys { registry[group: gid]?.isJoined = false }
            if registry != old { try await store(registry) }
        }
        for move in plan.placement?.moves ?? [] {
            controller.log.info("placement: shard \(move.shard) moves from group \(move.from) to group \(move.to)")
        }
        for replica in registry.groups.flatMap(\.replicas)
        where old[group: replica.gid]?[replica: replica.id]?.state != replica.state {
            controller.log.info("placement: replica \(replica.name) at \(replica.address) is \(replica.state)")
        }
    }

    /// Adding a member returns only when it has caught up, so requests run beside the rounds.
    private func perform(_ action: ReplicaPlan.Action, in map: ShardMap) {
        let isNew = state.withLock { state in
            guard !state.requesting.contains(where: action.repeats) else { return false }
            state.requesting.append(action)
            return true
        }
        guard isNew else { return }
        Task {
            var refusal: String?
            do throws(ClientError) {
                switch action.kind {
                case .add(let id, let address): try await add(id, at: address, to: action.gid, leader: action.leader)
                case .check(let replicas):
                    let result = await check(action.gid, at: action.leader, in: map)
                    state.withLock { $0.planner.record(result, of: replicas, in: action.gid, now: monotonicTime()) }
                case .remove(let id): _ = try await nodes.change(.remove(id: id), of: action.gid, at: action.leader)
                case .updateAddress(let id, let address):
                    _ = try await nodes.change(.update(id: id, address: address), of: action.gid, at: action.leader)
                case .compact(let address): _ = try await nodes.compaction(of: action.gid, at: address, start: true)
                case .transferLeadership(let id):
                    _ = try await nodes.transferLeadership(of: action.gid, to: id, at: action.leader)
                }
                wakeup.signal()
            } catch { refusal = error.message }
            state.withLock { state in
                if state.requesting.last(where: { $0.gid == action.gid }) == action {
                    state.refusals[action.gid] = refusal
                }
                state.requesting.removeAll { $0 == action }
            }
        }
    }

    private func add(_ id: UInt64, at address: String, to gid: GroupID, leader: String) async throws(ClientError) {
        for attempt in 1...Self.addAttempts {
            do throws(ClientError) {
                _ = try await nodes.change(.add(id: id, address: address), of: gid, at: leader)
                return
            } catch {
                guard error.code == .unavailable, attempt < Self.addAttempts else { throw error }
                try? await Task.sleep(for: Self.addRetryDelay)
            }
        }
    }

    private func check(_ gid: GroupID, at leader: String, in map: ShardMap) async -> ReplicaPlan.CheckResult {
        do {
            if gid == .controller {
                return try await controller.uncheckedMembers().map { .agree(unchecked: $0) } ?? .differ
            }
            let party = Party(clusterID: map.clusterID, gid: gid, identity: map.groups[gid]?.identity ?? [])
            let result = try await nodes.check(party, at: leader, trustsNode: false)
            return result.mismatches.isEmpty ? .agree(unchecked: result.unchecked) : .differ
        } catch { return .failed((error as? ClientError)?.message ?? reason(of: error)) }
    }
}
