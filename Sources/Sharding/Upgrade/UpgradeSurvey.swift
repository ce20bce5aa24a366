package import Keyspace

/// The versions of all nodes at one moment, and the next step of finalization.
///
/// Finalization keeps no state outside the nodes, so an interrupted run resumes with a new survey.
///
///     blocked ── all nodes upgraded ──> prepare ──> activate ──> wait ──> done
///                                       phase 1     phase 2      the groups follow the controller
package struct UpgradeSurvey: Sendable {
    package struct Node: Sendable, Equatable {
        package var gid: GroupID
        package var address: String
        /// `nil` if the node is unreachable.
        package var versions: NodeStatus.Versions?

        package init(gid: GroupID, address: String, versions: NodeStatus.Versions?) {
            self.gid = gid
            self.address = address
            self.versions = versions
        }
    }

    package enum Step: Sendable, Equatable {
        /// These nodes are unreachable or too old.
        case blocked([Node])
        case prepare([Node])
        case activate
        /// These nodes have not applied the activation yet.
        case wait([Node])
        case done
    }

    package let nodes: [Node]

    package init(_ nodes: [Node]) { self.nodes = nodes }

    /// The controller's active version.
    package var active: ClusterVersion {
        nodes.filter { $0.gid == .controller }.compactMap(\.versions?.active).max() ?? .v2
    }

    /// The newest version that this build or any node supports.
    package var target: ClusterVersion { nodes.compactMap(\.versions?.supported.upperBound).reduce(.newest, max) }

    /// Whether a reachable node can no longer be rolled back.
    package var hasStarted: Bool {
        let target: ClusterVersion = target
        return nodes.contains { $0.versions?.prepared == target }
    }

    /// Whether every Raft group has committed the activation. Single nodes may be down or behind.
    package var isFinalized: Bool {
        let target: ClusterVersion = target
        return Set(nodes.filter { $0.versions?.active == target }.map(\.gid)) == Set(nodes.map(\.gid))
    }

    package var next: Step {
        let target: ClusterVersion = target
        let behind: [Node] = nodes.filter { $0.versions.map { $0.active < target } ?? false }
        if isFinalized, behind.isEmpty { return .done }
        let blockers: [Node] = nodes.filter { $0.versions?.supported.contains(target) != true }
        guard blockers.isEmpty else { return .blocked(blockers) }
        let unprepared: [Node] = nodes.filter { $0.versions?.prepared != target }
        guard unprepared.isEmpty else { return .prepare(unprepared) }
        return active < target ? .activate : .wait(behind)
    }
}
