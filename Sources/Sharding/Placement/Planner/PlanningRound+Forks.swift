internal import Keyspace

/// Stores the evidence of lost writes in the registry, where it outlasts restarts and the loss of a host.
extension PlanningRound {
    private static let forkPointsMax: Int = 8

    mutating func recordForks() {
        for group in registry.groups {
            guard let leader = planner.views[group.gid]?.leader else { continue }
            // The leader's log overrules stored points, which may come from a lost history.
            let compacted = (group.forkPoints ?? []).filter { point in
                point.index < leader.firstIndex && point.term <= leader.term
                    && leader.forkPoints.allSatisfy { point.precedes($0) || $0.precedes(point) }
            }
            let points = (compacted + leader.forkPoints).sorted { $0.index < $1.index }.suffix(Self.forkPointsMax)
            plan.registry[group: group.gid]?.forkPoints = points.isEmpty ? nil : Array(points)
        }
        for host in registry.hosts {
            guard let report = planner.report(of: host.id, now: now) else { continue }
            let paths = report.paths { $0.hasSuffix(ManagedReplica.divergedSuffix) }
            if paths != host.diverged { plan.registry[host: host.id]?.diverged = paths }
        }
    }
}
