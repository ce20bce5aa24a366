internal import Keyspace

/// Finds the controller's leader on demand. Concurrent callers share one search.
actor ControllerLocator {
    private enum Event: Sendable {
        case response(from: String, NodeStatus?)
        case timeout
    }

    /// Shorter than an election, so that clients do not return to a failed leader.
    private static let cacheDuration: Duration = .milliseconds(50)
    /// After the first response, slower members get this long.
    private static let stragglerTimeout: Duration = .milliseconds(200)

    private let state: GatewayState
    private let calls: StatusCalls
    private var search: Task<String?, Never>?
    private var cached: (leader: String?, until: ContinuousClock.Instant)?

    init(_ state: GatewayState) { (self.state, calls) = (state, StatusCalls(security: state.options.outgoing)) }

    func redirect() async -> KvError {
        if let refusal = state.refusal { return refusal }
        guard let leader = await leader() else {
            let message = "the controller has no leader that \(state.address) can reach"
            return KvError(.noLeader, message, retryAfterMilliseconds: 50)
        }
        return KvError(.notLeader, "\(state.address) is a host, not the controller's leader", leader: leader)
    }

    func leader() async -> String? {
        if let cached, .now < cached.until { return cached.leader }
        if let search { return await search.value }
        let task = Task { await askMembers() }
        search = task
        let leader = await task.value
        (search, cached) = (nil, (leader, .now + Self.cacheDuration))
        return leader
    }

    private nonisolated func askMembers() async -> String? {
        guard let cluster = state.cluster else { return nil }
        calls.keepOnly(cluster.controllers)
        return await withTaskGroup(of: Event.self) { tasks in
            defer { tasks.cancelAll() }
            for address in cluster.controllers {
                tasks.addTask { .response(from: address, await self.calls.status(of: address, isBrief: true)) }
            }
            var (pending, hint): (Int, String?) = (cluster.controllers.count, nil)
            while pending > 0, case .response(let address, let status)? = await tasks.next() {
                pending -= 1
                guard let status, status.gid == .controller, cluster.id.isEmpty || status.clusterID == cluster.id
                else { continue }
                if status.role == .leader { return address }
                if !status.leaderAddress.isEmpty { hint = status.leaderAddress }
                tasks.addTask {
                    try? await Task.sleep(for: Self.stragglerTimeout)
                    return .timeout
                }
            }
            return hint
        }
    }
}
