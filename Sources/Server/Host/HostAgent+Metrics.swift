package import Client
package import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTelemetry
internal import Keyspace

extension HostAgent {
    package static func metrics(of problems: [HealthProblem]?) -> String {
        guard let problems else { return "" }
        var page = MetricsText()
        for kind in HealthProblem.Kind.allCases {
            page.gauge(
                "flotilla_health_problems", "The cluster's problems, as this host has last observed them.",
                UInt64(problems.count { $0.kind == kind }),
                [("kind", kind.rawValue), ("severity", kind.severity.rawValue)])
        }
        return page.text
    }

    package func replicaAddresses() -> [String: String] {
        let assigned = registry?.replicas(on: id) ?? []
        return assigned.filter(\.state.runs).reduce(into: [:]) { $0[$1.name] = $1.address }
    }

    package func clusterMetrics(_ controller: ControllerClient) async -> String {
        guard let registry else { return "" }
        var page = MetricsText()
        for metric in registry.backup?.metrics(now: BackupSchedule.now) ?? [] {
            page.gauge(metric.name, metric.help, metric.value)
        }
        guard let listing = try? await controller.hosts() else { return page.text }
        for metric in listing.logArchive?.metrics ?? [] { page.gauge(metric.name, metric.help, metric.value) }
        let overview = listing.overview
        for status in [HostOverview.Host.Status.up, .down, .dead, .draining, .drained, .removing] {
            let count = overview.hosts.count { $0.status == status }
            page.gauge("flotilla_hosts", "The cluster's hosts by status.", UInt64(count), [("status", status.rawValue)])
        }
        let waiting = overview.activities.count(where: \.waiting)
        page.gauge("flotilla_placement_waiting", "Placement changes that cannot proceed.", UInt64(waiting))
        page.gauge(
            "flotilla_placement_running", "Placement changes in progress.", UInt64(overview.activities.count - waiting))
        page.gauge(
            "flotilla_placement_paused", "Whether an operator has paused placement.", overview.paused ? 1 : UInt64(0))
        return page.text
    }
}
