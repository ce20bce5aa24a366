import Client
import FlotillaDashboard
import FlotillaHost
import FlotillaPlacement
import FlotillaServer
import FlotillaSharding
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
            replicas: { await agent.replicaAddresses() },
            clusterMetrics: { await agent.clusterMetrics(controller) + HostAgent.metrics(of: site.problems) },
            refuse: DashboardSite.refusal,
            fallback: site.answer)
        // A cluster that is still being created has no events worth keeping.
        await agent.onFirstGroup { site.startPolling() }
    }
}
