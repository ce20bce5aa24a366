package import FlotillaListeners
package import FlotillaPlacement
internal import FlotillaTLS
internal import FoundationEssentials
package import Logging

/// The dashboard without a listener.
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
    /// - Parameter slowsDown: poll less often while there is no viewer.
    package func startPolling(slowsDown: Bool = true) { routes.poller.start(slowsDown: slowsDown) }
    /// By the latest observation; `nil` before the first.
    package var problems: [HealthProblem]? { routes.poller.view.current.health?.problems }
}
