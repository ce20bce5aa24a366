import Client
import FlotillaDashboard
import FlotillaHost
import FlotillaPlacement
import FlotillaServer
import FlotillaSharding
import FlotillaTelemetry
import Keyspace
import Logging

/// A managed host's HTTP address: the dashboard, health and metrics.
struct HostHTTP: Sendable {
    /// A scrape must succeed during a controller outage.
    private static let controllerTimeout: Duration = .seconds(1)

    let options: ServeOptions
    let actions: DashboardActions
    let agent: HostAgent

    /// Serves from after `agent.start` until the agent stops.
    func serve(log: Logger) async throws {
        var dashboard = DashboardOptions(
            listen: try options.validated(), controllers: [options.address], allowActions: actions.allowActions,
            hosts: actions.allowHost + [Address(options.address)?.host].compactMap { $0 })
        (dashboard.tls, dashboard.allowsAnonymous) = (options.tls, !options.requiresTLS || options.allowsAnonymous)
        dashboard.usesTunnels = false
        dashboard.listHosts = { try await $0.hosts() }
        let site = DashboardSite(dashboard, version: ServerVersion.current, log: log)
        let controller = ControllerClient(
            endpoints: [options.address], deadline: Self.controllerTimeout, security: options.clientSecurity)
        try await agent.gateway?.serveHTTP(
            replicas: replicas, clusterMetrics: { await clusterMetrics(controller) + Self.metrics(of: site.problems) },
            refuse: DashboardSite.refusal,
            fallback: site.answer)
        // A cluster that is still being created has no events worth keeping.
        await agent.onFirstGroup { site.startPolling() }
    }

    private static func metrics(of problems: [HealthProblem]?) -> String {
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

    private func replicas() async -> [String: String] {
        let assigned = await agent.registry?.replicas(on: agent.id) ?? []
        return assigned.filter(\.state.runs).reduce(into: [:]) { $0[$1.name] = $1.address }
    }

    private func clusterMetrics(_ controller: ControllerClient) async -> String {
        guard let registry = await agent.registry else { return "" }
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
