package import Keyspace

/// How a client reaches an address.
package enum Route: Sendable, Equatable {
    case direct
    case tunnel(through: Address)
}

/// A client's knowledge of its endpoints, and the routes that it tries next. Pure.
package struct RouteTable: Sendable {
    private struct Endpoint {
        let address: Address
        /// `nil` until the endpoint has responded.
        var greeting: ServerGreeting?
        /// The client has called it, and not only used it for tunnels.
        var isUsed: Bool = false

        /// The host listens on another port than the one that leads to it.
        var isForwarded: Bool { greeting?.hostPort.map { $0 != address.port } ?? false }
    }

    /// Bounds the connections of one attempt. Endpoints that do not respond make way for the others.
    package static let tunnelsMax: Int = 3
    /// After its tunnels have failed, an address gets none for this time. Clients retry a stopped replica more often.
    package static let retryDelay: Duration = .milliseconds(250)

    /// The endpoint that responded last is first.
    private var endpoints: [Endpoint]
    private var retryTimes: [Address: Duration] = [:]
    /// The route of the latest connection. It is tried without delay.
    package private(set) var preferred: Route = .direct

    package init(endpoints: [Address]) { self.endpoints = endpoints.map { Endpoint(address: $0) } }

    package func isEndpoint(_ address: Address) -> Bool { endpoints.contains { $0.address == address } }

    /// The endpoints that may forward to `target`, best first.
    package func forwarders(to target: Address, preferring route: Route) -> [Address] {
        let known = endpoints.compactMap(\.greeting)
        // A cluster of hand-run nodes has no tunnels.
        guard known.isEmpty || known.contains(where: \.servesTunnels) else { return [] }
        let all = endpoints.filter { $0.address != target && $0.greeting?.servesTunnels != false }.map(\.address)
        let ordered = all.filter { route == .tunnel(through: $0) } + all.filter { route != .tunnel(through: $0) }
        return Array(ordered.prefix(Self.tunnelsMax))
    }

    /// Whether a direct connection may have reached another cluster than that of the endpoints. Behind a forwarded
    /// port, an address such as 127.0.0.1:50055 can lead to a cluster on the client's own machine.
    ///
    /// A server without an ID is accepted unless a port is forwarded, because a rolling upgrade has such replicas.
    package func isForeign(_ greeting: ServerGreeting, at address: Address) -> Bool {
        let hosts = endpoints.filter {
            ($0.isUsed || $0.isForwarded) && $0.greeting?.servesTunnels == true && $0.greeting?.cluster != 0
        }
        guard !hosts.isEmpty, !isEndpoint(address) else { return false }
        guard greeting.cluster != 0 else { return hosts.allSatisfy(\.isForwarded) }
        return !hosts.contains { $0.greeting?.cluster == greeting.cluster }
    }

    /// An endpoint that may be a forwarded port, if `isForeign` could not judge `target` without its greeting.
    package func endpointToIdentify(before target: Address) -> Address? {
        guard !isEndpoint(target), endpoints.allSatisfy({ $0.greeting == nil }) else { return nil }
        return endpoints.first { $0.address.isLoopback }?.address
    }

    package func hasJustFailed(_ target: Address, now: Duration) -> Bool { now < retryTimes[target] ?? .zero }

    package mutating func willConnect(through address: Address) {
        guard let index = endpoints.firstIndex(where: { $0.address == address }) else { return }
        endpoints.append(endpoints.remove(at: index))
    }

    /// A server has completed a direct connection's handshake.
    package mutating func received(_ greeting: ServerGreeting, from address: Address) {
        guard let index = endpoints.firstIndex(where: { $0.address == address }) else { return }
        endpoints[index].greeting = greeting
        endpoints.insert(endpoints.remove(at: index), at: 0)
    }

    package mutating func connected(to target: Address, by route: Route) {
        guard route == .direct, let index = endpoints.firstIndex(where: { $0.address == target }) else {
            return preferred = route
        }
        // A reachable endpoint says nothing about the replicas' ports.
        endpoints[index].isUsed = true
    }

    package mutating func tunnelsFailed(to target: Address, now: Duration) {
        retryTimes = retryTimes.filter { now < $0.value }
        retryTimes[target] = now + Self.retryDelay
    }
}
