internal import Client
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import Synchronization

/// Collects the observations for `HostReadiness` and `HostIsolation`. It never waits for the supervisor or its disk.
final class ReadinessMonitor: Sendable {
    private typealias Survey = (gid: GroupID, hasLeader: Bool, problems: [String])

    private struct State {
        var readiness: HostReadiness?
        var isolation: HostIsolation = HostIsolation()
        var reached: Set<GroupID> = []
        var leaders: [GroupID: String] = [:]
        var check: Task<[String], Never>?
    }

    private static let interval: (ready: Duration, unready: Duration) = (.seconds(2), .milliseconds(300))
    /// A replica has about a second to apply the entries that were committed at the start of a check.
    private static let catchUpPauses: [Duration] = [20, 50, 130, 300, 500].map { .milliseconds($0) }

    private let gateway: Gateway
    private let peers: StatusClient
    private let log: Logger
    private let state: Mutex<State> = Mutex(State())

    init(_ gateway: Gateway, peers: StatusClient, log: Logger) {
        (self.gateway, self.peers, self.log) = (gateway, peers, log)
    }

    /// The shard groups whose leaders responded in the latest round.
    var reachedGroups: Set<GroupID> { state.withLock { $0.reached } }

    func follow(_ readiness: HostReadiness?) { state.withLock { $0.readiness = readiness } }

    /// Examines the replicas now. Concurrent callers share one check.
    func problems() async -> [String] {
        await state.withLock { state in
            let check = state.check ?? Task { await self.checkReplicas() }
            state.check = check
            return check
        }.value
    }

    /// Returns when the task is cancelled.
    func run() async {
        var isReady: Bool
        repeat {
            isReady = await runRound()
        } while (try? await Task.sleep(for: isReady ? Self.interval.ready : Self.interval.unready)) != nil
    }

    private func checkReplicas() async -> [String] {
        defer { state.withLock { $0.check = nil } }
        guard let readiness = state.withLock({ $0.readiness }) else {
            return ["the controller has not registered the host yet"]
        }
        let groups = readiness.groups.filter { !readiness.replicas(of: $0).isEmpty }
        return await publish(groups.concurrentMap { await self.survey($0, readiness) })
    }

    private func publish(_ surveys: [Survey]) -> [String] {
        let problems =
            [state.withLock { $0.isolation.problem }].compactMap(\.self) + surveys.flatMap(\.problems).sorted()
        gateway.setReplicasReady(problems.isEmpty)
        return problems
    }

    private func runRound() async -> Bool {
        guard let readiness = state.withLock({ $0.readiness }) else { return false }
        gateway.keepStatusConnections(to: readiness.groups.flatMap(\.addresses))
        let groups = readiness.groups.filter { $0.gid != .controller || !readiness.replicas(of: $0).isEmpty }
        let surveys = await groups.concurrentMap { await self.survey($0, readiness) }
        let reached = Set(surveys.filter(\.hasLeader).map(\.gid)).subtracting([.controller])
        state.withLock { $0.reached = reached }
        let others = await HostIsolation.peers(of: readiness, reached: reached).concurrentMap { [peers] address in
            let identity = try? await peers.send(HostRPC.identify, IdentifyRequest(), to: address, timeout: .seconds(1))
            return identity.map { $0.registry?.id == readiness.registry.id ? $0.reachedGroups ?? [] : [] }
        }
        guard !Task.isCancelled else { return false }
        // A group that an operator has joined by hand is not surveyed.
        let main = groups.first { $0.gid != .controller && $0.gid == gateway.defaultDatabaseGroup }?.gid
        let disconnect = state.withLock {
            $0.isolation.record(reached: reached, main: main, peers: others, now: monotonicTime())
        }
        // A disconnected client must find the host unready.
        let problems = publish(surveys)
        if disconnect == .all { log.warning("disconnecting Redis clients, because \(problems[0])") }
        if let disconnect { gateway.disconnectRedisClients(onlyWaiting: disconnect == .waiting) }
        return problems.isEmpty
    }

    private func survey(_ group: ManagedGroup, _ readiness: HostReadiness) async -> Survey {
        let own = Set(readiness.replicas(of: group).map(\.address))
        let likely = own.union(state.withLock { $0.leaders[group.gid] }.map { [$0] } ?? group.addresses)
        var found = await statuses(of: group, at: likely)
        if found.leader == nil { found += await statuses(of: group, at: Set(group.addresses).subtracting(likely)) }
        let (first, leader) = (found, found.leader?.address)
        state.withLock { $0.leaders[group.gid] = leader }
        for pause in Self.catchUpPauses where !readiness.problems(of: group, statuses: found, earlier: first).isEmpty {
            let responding = own.intersection(found.map(\.address))
            guard !responding.isEmpty, (try? await Task.sleep(for: pause)) != nil else { break }
            found = await statuses(of: group, at: responding) + found.filter { !own.contains($0.address) }
        }
        return (group.gid, leader != nil, readiness.problems(of: group, statuses: found, earlier: first))
    }

    private func statuses(of group: ManagedGroup, at addresses: Set<String>) async -> [NodeStatus] {
        await addresses.concurrentMap { [gateway] in await gateway.status(of: $0) }.compactMap(\.self).filter {
            $0.gid == group.gid
        }
    }
}
