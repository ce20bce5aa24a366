import FlotillaHost
import FlotillaPlacement
import FlotillaSharding
import Keyspace

/// The findings of `flotilla health` in a cluster of managed hosts.
struct HostHealth {
    typealias Problem = GroupHealth.Problem

    static let waitRemedy: String = "`flotilla host list` shows the progress of placement"
    private static let unreachable: String = "unreachable"

    let listing: HostListing
    private var overview: HostOverview { listing.overview }

    /// A wiped host has the address of its predecessor, which is listed before it.
    func host(at address: String) -> HostOverview.Host? { overview.hosts.last { $0.address == address } }

    func problems(of groups: [GroupHealth]) -> [Problem] {
        var problems = overview.hosts.filter { $0.replicas.contains(where: \.state.runs) }.compactMap(outage)
        if let text = listing.registry.backup?.problem(now: BackupSchedule.now) {
            problems.append(
                Problem(
                    "backup", text,
                    remedy: "check that every host has free disk space and can write to the backup target"))
        }
        return problems + groups.flatMap { $0.problems.map(withManagedRemedy) }
    }

    func warnings(of groups: [GroupHealth]) -> [Problem] {
        var warnings = overview.hosts.filter { !$0.replicas.contains(where: \.state.runs) }.compactMap(outage)
        let remedy = overview.paused ? "run `flotilla host resume`" : Self.waitRemedy
        warnings += overview.activities.filter(\.waiting).map { Problem($0.subject, $0.text, remedy: remedy) }
        if listing.registry.backup?.isPaused == true {
            warnings.append(
                Problem("backup", "the schedule is paused", remedy: "run `flotilla backup schedule resume`"))
        }
        let managed = Set(listing.registry.groups.map(\.name))
        let growth =
            overview.settings.replicas > 1
            ? Self.waitRemedy : "for production, use three hosts and `flotilla init --replicas 3`"
        // The only warning about a whole group is that it has one voter.
        return warnings
            + groups.flatMap(\.warnings).map {
                managed.contains($0.subject) ? Problem($0.subject, $0.problem, remedy: growth) : $0
            }
    }

    /// Without the controller, the replicas' hosts are unknown.
    static func withOutageRemedy(_ problem: Problem) -> Problem {
        problem.problem == unreachable ? Problem(problem.subject, unreachable, remedy: "start its host") : problem
    }

    private func outage(of host: HostOverview.Host) -> Problem? {
        guard host.status == .down || host.status == .dead else { return nil }
        return Problem(
            "host \(host.address)", "it is \(host.status.rawValue)",
            remedy: "start it; if it is lost, start another host and run `flotilla host remove \(host.id)`")
    }

    /// Operators neither start nor replace a managed replica.
    private func withManagedRemedy(_ problem: Problem) -> Problem {
        for host in overview.hosts {
            guard let replica = host.replicas.first(where: { problem.subject.hasPrefix($0.address + " ") }) else {
                continue
            }
            if problem.problem == Self.unreachable {
                return Problem(
                    problem.subject, problem.problem + (replica.problem.map { ": \($0)" } ?? ""),
                    remedy: "check host \(host.address) and its log; a replica that stays down is rebuilt automatically"
                )
            }
            if replica.state == .joining {
                return Problem(problem.subject, problem.problem, remedy: "it is being added; " + Self.waitRemedy)
            }
        }
        return problem
    }
}
