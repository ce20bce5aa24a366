internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The operator of managed hosts knows only the problems that `health` prints, and follows their remedies.
extension World {
    /// The operator acts on a problem that has lasted this long, and then waits as long again.
    private static let operatorDelay: UInt64 = 2_000

    mutating func followRemedies(of health: ClusterHealth) throws {
        let keys = health.problems.map { "\($0.subject): \($0.problem)" }
        managed.problemsSince = managed.problemsSince.filter { keys.contains($0.key) }
        for (problem, key) in zip(health.problems, keys) {
            let since = managed.problemsSince[key] ?? now
            let isDue = now >= since + Self.operatorDelay
            managed.problemsSince[key] = isDue ? now : since
            guard isDue else { continue }
            switch problem.kind {
            case .replicasDisagree where problem.problem.hasSuffix("\(NodeStatus.Alarm.Kind.shardMismatch.rawValue)"):
                if let gid = problem.groupId { try trustAnyCopy(of: gid) }
            case .writesMayBeLost: deleteDirectory(namedIn: problem.problem)
            case .hostDown where pairsFaults, .emptyHostDown where pairsFaults:
                // The remedy is to start the host, or else to remove it.
                for machine in managed.machines
                where machine.isDestroyed && problem.subject == "host \(machine.report.address)" {
                    managed.changes.insert(.remove(host: machine.report.id), at: 0)
                }
            default: break
            }
        }
    }

    /// The remedy begins with starting the hosts that are down. Nothing tells the operator which copy is right.
    private mutating func trustAnyCopy(of gid: GroupID) throws {
        guard liveMachines.allSatisfy({ $0.downUntil <= now }), now >= silentDamage.trustedAt + Self.operatorDelay,
            let node = groups[gid].nodes.filter({ nodes[$0].process != nil && !isRetired($0) })
                .randomElement(using: &random)
        else { return }
        if try holdsDamage(node) { silentDamage.isAccepted = true }
        trustCopy(on: node)
    }

    private func deleteDirectory(namedIn text: String) {
        for (node, name) in managed.diverged where text.split(separator: " ").contains("replicas/\(name)") {
            for machine in managed.machines { machine.oldDirectories.remove(name) }
            managed.lostWrites[node] = nil
        }
    }
}
