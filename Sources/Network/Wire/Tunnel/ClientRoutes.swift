package import Keyspace
internal import Synchronization

/// The routing state that all connections of a client share.
package final class ClientRoutes: Sendable {
    /// The name to verify in the endpoints' certificates; `nil` for their own host names.
    private let serverName: String?
    let table: Mutex<RouteTable>
    private let monitors: Mutex<[ObjectIdentifier: RouteMonitor]> = Mutex([:])

    package init(endpoints: [Address], serverName: String?) {
        self.serverName = serverName
        table = Mutex(RouteTable(endpoints: endpoints))
    }

    func serverName(of address: Address) -> String? { table.withLock { $0.isEndpoint(address) } ? serverName : nil }

    func add(_ monitor: RouteMonitor) { monitors.withLock { $0[ObjectIdentifier(monitor)] = monitor } }
    func remove(_ monitor: RouteMonitor) { monitors.withLock { $0[ObjectIdentifier(monitor)] = nil } }

    /// Makes the other connections on a failed route check it now, and not one after the other.
    func suspect(_ route: Route) {
        for monitor in monitors.withLock({ Array($0.values) }) where monitor.route == route { monitor.checkNow() }
    }
}
