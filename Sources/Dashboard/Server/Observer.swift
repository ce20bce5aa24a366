internal import Client
internal import FlotillaPlacement
internal import FoundationEssentials
internal import Keyspace
internal import Synchronization

/// Looks at the whole cluster once: the map, then every node.
final class Observer: Sendable {
    /// A node that takes longer is shown as one that doesn't answer.
    private static let patience: Duration = .seconds(2)
    /// Nodes that are asked at once. Those that were silent the last time have places of their own: each takes all of the
    /// patience, and others would be old by then.
    private static let concurrencyMax = 64
    private static let silentConcurrencyMax = 512

    let controllers: [String]
    let controller: ControllerClient
    let status: StatusClient
    /// The nodes that responded to the last poll.
    private let responsive: Mutex<[String]> = Mutex([])
    /// Where the controller's members say that they are.
    private let known: Mutex<[String]>
    private let began = ContinuousClock.now
    private let lastConfig = Mutex<HeldMap?>(nil)
    private let silent = Mutex<Set<String>>([])
    private let listHosts: DashboardOptions.HostLister?
    private let hasSeenHost: Atomic<Bool> = Atomic(false)
    private let gateways: Mutex<[String]> = Mutex([])

    init(_ controllers: [String], security: ClientSecurity, listHosts: DashboardOptions.HostLister?) {
        self.listHosts = listHosts
        self.controllers = controllers
        controller = ControllerClient(endpoints: controllers, deadline: Self.patience, security: security)
        status = StatusClient(timeout: Self.patience, security: security)
        known = Mutex(controllers)
    }

    /// Unix milliseconds.
    static var now: UInt64 { UInt64(max(0, Date().timeIntervalSince1970 * 1000)) }

    var responsiveNodes: [String] { responsive.withLock { $0.isEmpty ? controllers : $0 } }

    private struct Target: Hashable, Sendable {
        var gid: GroupID
        /// Its place among the group's addresses.
        var place: Int
        var address: String
    }

    func observe() async -> Observation {
        async let answer = query()
        // Nodes are asked while the map is awaited: they may be all that is left to see, and what hangs must not add up.
        let before = targets(lastConfig.withLock { $0 })
        async let seen = ask(before)
        async let members = askControllers()
        let knownHosts = gateways.withLock { $0 }
        async let seenHosts = askGateways(knownHosts)
        let result: Observation.ConfigResult
        var listing: HostListing?
        switch await answer {
        case .success(let (config, hosts)):
            listing = hosts
            gateways.withLock { $0 = hosts?.overview.hosts.filter { $0.status != .dead }.map(\.address) ?? [] }
            lastConfig.withLock { $0 = config }
            result = .answered(config)
        case .failure(let error): result = .failed((error as? ClientError)?.message ?? "\(error)")
        }
        let now = targets(lastConfig.withLock { $0 })
        let asked = Set(before)
        let nodes = await members + seen + ask(now.filter { !asked.contains($0) })
        learnControllers(nodes)
        responsive.withLock { $0 = nodes.compactMap { if case .answered = $0.result { $0.address } else { nil } } }
        silent.withLock {
            $0 = Set(nodes.filter { if case .failed = $0.result { true } else { false } }.map(\.address))
        }
        let observedHosts = await seenHosts + askGateways(gateways.withLock { $0.filter { !knownHosts.contains($0) } })
        status.keepOnly(now.map(\.address) + known.withLock { $0 } + observedHosts.map(\.address))
        var observation = Observation(
            at: Self.now, config: result, nodes: nodes)
        (observation.gateways, observation.hosts) = (observedHosts, listing)
        observation.isManaged = !observedHosts.isEmpty || hasSeenHost.load(ordering: .relaxed)
        return observation
    }

    private func askGateways(_ addresses: [String]) async -> [NodeObservation] {
        await ask(addresses.map { Target(gid: .controller, place: 0, address: $0) })
    }

    /// A managed host's address stands for all members of its controller.
    private func askControllers() async -> [NodeObservation] {
        func askKnown() async -> [NodeObservation] {
            await ask(known.withLock { $0 }.enumerated().map { Target(gid: 0, place: $0.offset, address: $0.element) })
        }
        let nodes = await askKnown()
        for node in nodes {
            guard case .answered(let status) = node.result, let members = status.controllersBehindGateway else {
                continue
            }
            known.withLock { $0 = members }
            hasSeenHost.store(true, ordering: .relaxed)
            return await askKnown()
        }
        return nodes
    }

    private func targets(_ config: HeldMap?) -> [Target] {
        (config?.map.groups ?? [:]).sorted { $0.key < $1.key }.flatMap { gid, group in
            group.addresses.enumerated().map { Target(gid: gid, place: $0.offset, address: $0.element) }
        }
    }

    private func query() async -> Result<(HeldMap, HostListing?), any Error> {
        do { return .success(try await (controller.query(), listHosts?(controller))) } catch { return .failure(error) }
    }

    private func ask(_ targets: [Target]) async -> [NodeObservation] {
        let silent = silent.withLock { $0 }
        async let late = ask(targets.filter { silent.contains($0.address) }, atOnce: Self.silentConcurrencyMax)
        let seen = await ask(targets.filter { !silent.contains($0.address) }, atOnce: Self.concurrencyMax)
        return await seen + late
    }

    private func ask(_ targets: [Target], atOnce: Int) async -> [NodeObservation] {
        await withTaskGroup(of: (Int, NodeObservation).self) { group in
            var waiting = Array(targets.enumerated())[...]
            var nodes: [(Int, NodeObservation)] = []
            func start() {
                guard let (number, target) = waiting.popFirst() else { return }
                group.addTask {
                    let observation: NodeObservation = await self.ask(target)
                    return (number, observation)
                }
            }
            for _ in 0..<atOnce { start() }
            for await node in group {
                nodes.append(node)
                start()
            }
            return nodes.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    private func ask(_ target: Target) async -> NodeObservation {
        let result: NodeObservation.Result
        var refusal: String?
        do throws(ClientError) {
            var report = try await status.node(target.address)
            report.takenAt = UInt64(max(1, (ContinuousClock.now - began) / .milliseconds(1)))
            result = .answered(report)
        } catch {
            result = .failed(error.message)
            if error.code == .failedPrecondition { refusal = error.message }
        }
        var node = NodeObservation(gid: target.gid, id: UInt64(target.place), address: target.address, result: result)
        node.refusal = refusal
        return node
    }

    /// Members of the controller that nobody has named, or that were added since. If none of them can be reached from
    /// here, those that were named are asked again.
    private func learnControllers(_ nodes: [NodeObservation]) {
        let reports = nodes.compactMap { node -> NodeStatus? in
            guard node.gid == .controller, case .answered(let report) = node.result, report.gid == .controller else {
                return nil
            }
            return report
        }
        if reports.isEmpty { return known.withLock { $0 = controllers } }
        let leader = reports.filter { $0.role == .leader }.max { ($0.term, $0.id) < ($1.term, $1.id) }
        guard let members = leader?.members.map(\.address), !members.isEmpty else { return }
        // The same node under two spellings is asked once.
        func spelling(_ text: String) -> String { Address(text).map { "\($0.numericHost):\($0.port)" } ?? text }
        known.withLock { known in
            let there = Set(members.map(spelling))
            let kept = known.filter { there.contains(spelling($0)) }
            let spelled = Set(kept.map(spelling))
            known = kept + members.filter { !spelled.contains(spelling($0)) }
        }
    }
}
