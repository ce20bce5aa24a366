package import Client
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

extension ClusterSurvey {
    /// Takes the next step of an upgrade. Returns the work that remains, or `nil` if there is none.
    package func advanceFinalization(_ client: StatusClient, progress: (String) -> Void) async throws(ClientError)
        -> String?
    {
        let target: ClusterVersion = upgrade.target
        do throws(ClientError) {
            switch upgrade.next {
            case .done: return nil
            case .blocked(let nodes):
                throw ClientError(
                    .failedPrecondition,
                    "cannot finalize cluster version \(target); start, upgrade or remove these nodes:"
                        + nodes.blockerLines)
            case .prepare(let nodes):
                // Phase 2 would fail, and rollback would already be impossible.
                if let alarm = statuses.values.lazy.flatMap(\.alarms).first {
                    throw ClientError(.failedPrecondition, "cannot finalize during an alarm: \(alarm.message)")
                }
                progress("phase 1: raising the directory format of \(counted(nodes.count, "node"))")
                for node in nodes { try await client.prepare(target, of: party(node.gid), at: node.address) }
                return "version \(target) is not active yet"
            case .activate:
                try await client.activate(target, of: party(.controller), at: try controllerLeader())
                progress("phase 2: version \(target) is active in the controller; waiting for the groups")
                return "the groups have not activated version \(target) yet"
            case .wait(let nodes):
                return "version \(target) is not active yet on \(nodes.map(\.address).joined(separator: ", "))"
            }
        } catch {
            guard error.code == .unavailable || error.code == .outcomeUnknown else { throw error }
            return error.message
        }
    }
}

extension [UpgradeSurvey.Node] {
    /// One indented line for each node that blocks finalization.
    fileprivate var blockerLines: String {
        map { node in
            let group: String = node.gid == .controller ? "controller" : "group \(node.gid)"
            return "\n  \(node.address) (\(group)) " + (node.versions.map { "runs \($0.build)" } ?? "is unreachable")
        }.joined()
    }
}
