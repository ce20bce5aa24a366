package import Keyspace

extension NodeStatus {
    /// A managed host's gateway reports this in place of an engine.
    package static let gatewayEngine: String = "gateway"

    /// The controller's addresses, if this is the status of a gateway whose host is in a cluster.
    package var controllersBehindGateway: [String]? {
        engine == Self.gatewayEngine && !members.isEmpty ? members.map(\.address) : nil
    }
}
