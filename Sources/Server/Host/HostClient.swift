package import Client
package import FlotillaPlacement
internal import Keyspace

struct IdentifyRequest: Codable, Sendable {
    /// The caller's address, so that `init` also finds hosts that are in no `--join` list.
    var caller: String?
    /// The caller's `HostRegistry.id`, if that registry has a host at the called address.
    var expectedCluster: String?
    /// The start counts in the caller's registry, of the hosts at the called address.
    var starts: [HostID: UInt64]?
}

/// The request of Hosts/List at a host's address.
struct ListRequest: Codable, Sendable {
    /// Asks the host for its own identity and stored registry. Otherwise, and before release 0.5.0, it redirects.
    var stored: Bool?
}

/// The options of `flotilla init`. An absent one takes its default.
package struct InitRequest: Codable, Sendable {
    /// Becomes `HostRegistry.id`, so that a retry recognizes its own cluster.
    package var id: String = randomID()
    package var replicas: Int?
    package var replaceAfterSeconds: Int?
    package var shards: Int?
    package var redisMode: HostRegistry.RedisMode?
    /// The controller nodes of an existing cluster.
    package var adopt: [String]?
    /// A backup, or a schedule's target.
    package var from: BackupLocation?

    package init() {}

    package func settings(over base: HostRegistry.Settings = HostRegistry.Settings()) -> HostRegistry.Settings {
        var settings = base
        settings.replicas = replicas ?? base.replicas
        settings.replaceAfterSeconds = replaceAfterSeconds ?? base.replaceAfterSeconds
        settings.shards = shards ?? base.shards
        settings.redisMode = redisMode ?? base.redisMode
        return settings
    }
}

package struct InitResponse: Codable, Sendable {
    /// The address of the host with the controller's first replica. `nil` with `--adopt`, and before release 0.4.0.
    package let controllerHost: String?

    init(_ registry: HostRegistry) {
        controllerHost = registry[group: .controller]?.replicas.first?.host.flatMap { registry[host: $0]?.address }
    }
}

/// The methods that every host serves.
enum HostRPC {
    static let initialize: HostsRPC<InitRequest, InitResponse> = HostsRPC("Initialize")
    static let identify: HostsRPC<IdentifyRequest, HostIdentity> = HostsRPC("Identify")
    static let list: HostsRPC<ListRequest, HostIdentity> = HostsRPC("List")
    static let claim: HostsRPC<HostRegistry, NoContent> = HostsRPC("Claim")
}

extension StatusClient {
    func send<Request, Response>(
        _ rpc: HostsRPC<Request, Response>, _ request: Request, to address: String, timeout: Duration = .seconds(2)
    ) async throws(ClientError) -> Response {
        try await call(address, timeout: timeout) { try await rpc.call(request, on: $0, options: $1) }
    }

    /// Throws `unavailable` while hosts are missing. The same request may be repeated.
    package func initialize(_ request: InitRequest, at address: String, timeout: Duration) async throws -> InitResponse
    {
        try await whileResponding(address) {
            try await self.send(HostRPC.initialize, request, to: address, timeout: timeout)
        }
    }

    /// What a host knows without the controller. It needs only the permission to monitor.
    package func storedState(of address: String, timeout: Duration) async -> HostIdentity? {
        try? await send(HostRPC.list, ListRequest(stored: true), to: address, timeout: timeout)
    }

    /// Why a request to the controller fails on this host.
    package func controllerProblem(on address: String) async -> String? {
        do { _ = try await send(ControllerRPC.list, NoContent(), to: address) } catch { return error.message }
        return nil
    }
}

extension ControllerClient {
    func report(_ report: HostReport) async throws(ClientError) -> ReportResponse {
        try await callLeader { try await ControllerRPC.report.call(report, on: $0, options: $1) }
    }
}
