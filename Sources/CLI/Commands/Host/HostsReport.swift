import Client
import FlotillaHost
import FlotillaPlacement

/// The body of the dashboard's `/api/hosts`.
struct HostsReport: Encodable, Sendable {
    let managed: Bool = true
    let overview: HostOverview

    static func fetch(from controller: ControllerClient) async throws -> (any Encodable & Sendable)? {
        try await controller.hosts().map { HostsReport(overview: $0.overview) }
    }
}
