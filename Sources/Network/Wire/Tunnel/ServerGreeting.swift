internal import Keyspace
internal import NIOHTTP2

/// Identifies a server in its HTTP/2 SETTINGS, before any call. Other clients ignore unknown settings (RFC 9113, 6.5.2).
package struct ServerGreeting: Sendable, Equatable {
    private static let clusterSetting: HTTP2SettingsParameter = HTTP2SettingsParameter(extensionSetting: 0xF107)
    private static let tunnelSetting: HTTP2SettingsParameter = HTTP2SettingsParameter(extensionSetting: 0xF108)

    /// Derived from the cluster ID. It is 0 if the server has none yet, or runs a release before 0.5.0.
    package private(set) var cluster: UInt32
    /// The port on which a host listens; `nil` if the server has no tunnels.
    package private(set) var hostPort: Int?

    package var servesTunnels: Bool { hostPort != nil }

    package init(clusterID: [UInt8] = [], hostPort: Int? = nil) {
        cluster = UInt32(ShardMap.mark(ofCluster: clusterID) >> 33)
        self.hostPort = hostPort
    }

    init(_ settings: HTTP2Settings) {
        cluster = UInt32(truncatingIfNeeded: settings.last { $0.parameter == Self.clusterSetting }?.value ?? 0)
        hostPort = settings.last { $0.parameter == Self.tunnelSetting }?.value
    }

    var settings: HTTP2Settings {
        [
            HTTP2Setting(parameter: Self.clusterSetting, value: Int(cluster)),
            HTTP2Setting(parameter: Self.tunnelSetting, value: hostPort ?? 0),
        ].filter { $0.value != 0 }
    }
}
