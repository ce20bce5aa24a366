internal import FlotillaDashboardModel
package import FlotillaHTTPService
internal import FlotillaTLS
internal import FoundationEssentials
package import Logging

/// The dashboard without a listener. By default, it polls the cluster only while somebody uses it.
package struct DashboardSite: Sendable {
    private let routes: Routes

    package init(_ options: DashboardOptions, version: String, log: Logger) {
        let observer = Observer(options.controllers, security: options.security, listHosts: options.listHosts)
        let settings = DashboardSettings(
            version: version, allowActions: options.allowActions,
            updateIntervalMs: UInt64(options.interval / .milliseconds(1)))
        routes = Routes(
            logins: Logins(options, observer: observer), poller: Poller(observer, settings, log: log),
            allowActions: options.allowActions, listHosts: options.listHosts,
            requests: RequestGuard(hosts: options.hosts + [ProcessInfo.processInfo.hostName]) { [tls = options.tls] in
                tls?.certificates.names(host: $0) == true
            })
    }

    /// The response to a malformed request.
    package static func refusal(_ status: Int, _ reason: String) -> HTTPAnswer { Routes.refusal(status, reason) }

    package func answer(_ request: HTTPQuestion) async -> HTTPAnswer { await routes.answer(request) }
    package func stop() { routes.poller.stop() }
    func pollContinuously() { routes.poller.startContinuously() }
}
