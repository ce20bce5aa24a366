package import FlotillaTLS
public import GRPCCore
public import Keyspace
internal import Synchronization

extension CallOptions {
    /// The largest answer, that of a transaction, and room for others that leave with it. Who hears a longer one ends the
    /// stream, which many callers share. gRPC's default of 4 MiB would make large values unreadable.
    public static let responseBytesMax = Limits.transactionBytesMax + (4 << 20)

    public static func flotilla(timeout: Duration? = nil) -> CallOptions {
        var options = CallOptions.defaults
        options.timeout = timeout
        return options
    }
}

/// A gRPC connection to one endpoint, opened when it is first used and reopened by itself.
public final class Connection: Sendable {
    public typealias Transport = EndpointTransport
    public let client: GRPCClient<Transport>
    let transport: Transport
    private let runner: Task<Void, Never>

    /// Connects in plaintext.
    public convenience init(_ endpoint: Address) { self.init(endpoint, security: .plaintext) }

    package init(_ endpoint: Address, security: OutgoingSecurity, routes: ClientRoutes? = nil) {
        transport = EndpointTransport(endpoint, security: security, routes: routes)
        let client = GRPCClient(transport: transport)
        self.client = client
        runner = Task { try? await client.runConnections() }
    }

    deinit {
        client.beginGracefulShutdown()
        // A client that has not begun to run doesn't tell it.
        transport.beginGracefulShutdown()
        runner.cancel()
    }
}

/// One connection for each endpoint, shared.
public final class ConnectionPool: Sendable {
    private let connections = Mutex<[Address: Connection]>([:])
    package let security: OutgoingSecurity
    private let routes: ClientRoutes?

    /// Connects in plaintext.
    public convenience init() { self.init(security: .plaintext) }

    package init(security: OutgoingSecurity, routes: ClientRoutes? = nil) {
        (self.security, self.routes) = (security, routes)
    }

    /// Has the same settings, and its own connections.
    package func makeSeparatePool() -> ConnectionPool { ConnectionPool(security: security, routes: routes) }

    public func connection(to endpoint: Address) -> Connection {
        if let found = connections.withLock({ $0[endpoint] }) { return found }
        let made = Connection(endpoint, security: security, routes: routes)
        return connections.withLock { connections in
            if let found = connections[endpoint] { return found }
            connections[endpoint] = made
            return made
        }
    }

    /// Closes what nobody asks any more.
    public func keepOnly(_ endpoints: Set<Address>) {
        connections.withLock { connections in connections = connections.filter { endpoints.contains($0.key) } }
    }

    /// The next use opens a new one.
    public func drop(_ endpoint: Address) { connections.withLock { $0[endpoint] = nil } }
}
