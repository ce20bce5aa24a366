internal import FlotillaAuth
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Commits changes of users and roles on the controller's leader, and pushes the result to all nodes.
struct PolicyEditor: Sendable {
    let node: Node<ControllerMachine>
    let calls: AuthCalls
    let pollers: PolicyPollers = PolicyPollers()
    let placement: (any ControllerExtension)?
    let execute: @Sendable (ControllerCommand, _ requestID: [UInt8]) async throws -> Void

    /// Runs before a password is hashed.
    func checkPreconditions() throws {
        guard node.host?.status.role == .leader else { throw node.notLeader() }
        // A plaintext client could pose as a node and read the password hashes.
        guard node.options.requiresTLS else {
            throw KvError(
                .failedPrecondition,
                "users and roles need TLS; start every node with --certs-dir and --tls-mode require")
        }
    }

    /// Returns the new revision, and the nodes that did not confirm it.
    func commit(_ change: AuthChange, requestID: [UInt8], force: Bool) async throws -> (UInt64, pending: [String]) {
        let addresses: [String] = try await otherNodes()
        try VersionGate.checkFeature(.authentication, active: node.activeVersion())
        if change == .setEnabled(true), !node.access.authorizer.policy.isEnabled {
            let states: [AuthCalls.NodeState: [String]] = await push(nil, to: addresses)
            if let open = states[.acceptsPlaintext] {
                throw KvError(
                    .failedPrecondition,
                    "these nodes accept plaintext: \(open.joined(separator: ", ")); restart them with --tls-mode require"
                )
            }
            if let silent = states[.unreachable], !force {
                throw KvError(
                    .failedPrecondition,
                    "these nodes do not respond over TLS: \(silent.joined(separator: ", ")); start them, or pass --force"
                )
            }
        }
        try await execute(.changeAuth(change), requestID)
        guard let policy = try? await AuthPolicy(row: node.readPolicyRow()) else {
            throw KvError(.outcomeUnknown, "leadership was lost before the change was distributed")
        }
        node.access.offer(policy, confirms: true)
        let pending: [String] = await push(policy, to: pollers.addresses.union(addresses).sorted())[.unreachable] ?? []
        return (policy.revision, pending)
    }

    private func otherNodes() async throws -> [String] {
        guard
            let map = try await node.read({ [node] in
                try ControllerMachine.map(number: nil, layout: node.layout, in: $0)
            })
        else { throw KvError(.unavailable, "the controller has no shard map yet", retryAfterMilliseconds: 100) }
        let nodes = node.fellows.map(node.address(of:)) + map.groups.values.flatMap(\.addresses)
        return (nodes + (placement?.gateways ?? [])).sorted()
    }

    private func push(_ policy: AuthPolicy?, to addresses: [String]) async -> [AuthCalls.NodeState: [String]] {
        let row: [UInt8]? = policy?.row
        let states: [(AuthCalls.NodeState, [String])] = await addresses.concurrentMap {
            let state: AuthCalls.NodeState = await calls.push(row, in: node.clusterID, to: $0)
            return (state, [$0])
        }
        return Dictionary(states, uniquingKeysWith: +)
    }
}
