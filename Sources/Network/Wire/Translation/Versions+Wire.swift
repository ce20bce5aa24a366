public import Keyspace

extension NodeStatus.Versions {
    init(_ wire: Flotilla_V1_NodeVersions) {
        let newest: ClusterVersion = ClusterVersion(rawValue: wire.newest)
        self.init(
            build: wire.build, supported: min(ClusterVersion(rawValue: wire.oldest), newest)...newest,
            active: ClusterVersion(rawValue: wire.active), prepared: ClusterVersion(rawValue: wire.prepared))
    }

    var wire: Flotilla_V1_NodeVersions {
        var wire: Flotilla_V1_NodeVersions = Flotilla_V1_NodeVersions()
        wire.build = build
        (wire.oldest, wire.newest) = (supported.lowerBound.rawValue, supported.upperBound.rawValue)
        (wire.active, wire.prepared) = (active.rawValue, prepared.rawValue)
        return wire
    }
}

extension ClusterVersion {
    /// The newest version that a node supports. Of the two releases that report none, only 70b7754 lists export formats.
    public init(newestOf node: Flotilla_V1_IdentifyResponse) {
        self = node.newestVersion == 0 && node.formats.isEmpty ? .v1 : ClusterVersion(reported: node.newestVersion)
    }
}
