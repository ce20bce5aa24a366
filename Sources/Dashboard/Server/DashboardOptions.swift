package import Client
package import FlotillaPlacement
package import FlotillaTLS
public import Keyspace

/// What a dashboard is told when it starts.
public struct DashboardOptions: Sendable {
    package typealias HostLister = @Sendable (ControllerClient) async throws -> HostListing?

    public var listen: Address
    /// The controllers' addresses.
    public var controllers: [String]
    /// Between two looks at the cluster.
    public var interval: Duration
    /// Whether pages may change the cluster.
    public var allowActions: Bool
    /// Names, besides addresses and this machine's own name, under which browsers may ask.
    public var hosts: [String]
    /// Serves HTTPS, and connects to the cluster with the same certificate; `nil`: plaintext.
    package var tls: ServerTLS?
    /// While authentication is off, serve requests without a client certificate.
    package var allowsAnonymous: Bool = true
    /// Returns `nil` for a cluster without managed hosts.
    package var listHosts: HostLister?
    /// False on a host, whose dashboard must show the replicas that the host cannot reach.
    package var usesTunnels: Bool = true

    var security: ClientSecurity {
        ClientSecurity(OutgoingSecurity(tls?.certificates), usesTunnels: usesTunnels)
            .connecting(byDefaultThrough: controllers)
    }

    public init(
        listen: Address, controllers: [String], interval: Duration = .seconds(5), allowActions: Bool = false,
        hosts: [String] = []
    ) {
        self.listen = listen
        self.controllers = controllers
        self.interval = interval
        self.allowActions = allowActions
        self.hosts = hosts
    }
}
