internal import FlotillaAuth
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Keeps a node's policy current if it misses the controller's push.
///
/// Every group node polls the controller, so a revocation also reaches a group without a leader. Every node also follows
/// its replica's row, which is the only source during a controller outage.
struct PolicySync<Machine: StateMachine>: Sendable {
    let node: Node<Machine>

    private var interval: Milliseconds { node.access.authorizer.isConfirmed ? 500 : 100 }

    /// Returns when the task is cancelled, or at once on a node without TLS.
    ///
    /// - Parameter controllers: `nil` on a controller node.
    func run(_ controllers: ControllerLink?) async {
        guard node.options.tls != nil else { return }
        await withDiscardingTaskGroup { tasks in
            if let controllers { tasks.addTask { await follow(controllers) } }
            await followReplica()
        }
    }

    private func follow(_ controllers: ControllerLink) async {
        let calls: AuthCalls = AuthCalls(security: node.options.outgoing)
        await poll {
            let known: Authorizer = node.access.authorizer
            let changed: AuthPolicy? = try await calls.fetchPolicy(
                of: .controller, in: node.clusterID, at: controllers.addresses, known: known.row,
                pushingTo: node.options.address)
            if changed != nil || !known.isConfirmed {
                guard node.access.replace(known, with: changed ?? known.policy, confirms: true) else { return }
            }
            try await node.storePolicy(overwrites: true)
        }
    }

    private func followReplica() async {
        let calls: AuthCalls = AuthCalls(security: node.options.outgoing)
        var lastRow: [UInt8]? = node.access.authorizer.row
        await poll {
            let known: Authorizer = node.access.authorizer
            let row: [UInt8]? = try await node.appliedPolicyRow()
            if row != lastRow {
                let (previous, policy): ([UInt8]?, AuthPolicy) = (
                    exchange(&lastRow, with: row), try AuthPolicy(row: row)
                )
                // A repair can replace the enforced row without raising the revision.
                if previous != known.row || !node.access.replace(known, with: policy, confirms: false) {
                    node.access.offer(policy, confirms: false)
                }
            }
            guard !known.isConfirmed, case let leader = node.leaderAddress, !leader.isEmpty else { return }
            let changed: AuthPolicy? = try await calls.fetchPolicy(
                of: node.options.gid, in: node.clusterID, at: [leader], known: known.row)
            node.access.offer(changed ?? known.policy, confirms: true)
        }
    }

    private func poll(_ step: () async throws -> Void) async {
        await node.repeatOnChange {
            guard !node.clusterID.isEmpty else { return interval }
            do { try await step() } catch { node.log.debug("loading users and roles: \(reason(of: error))") }
            return interval
        }
    }
}
