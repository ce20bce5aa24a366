internal import Keyspace
internal import NIOHTTP2

/// Identifies a server in its HTTP/2 SETTINGS, before any call. Other clients ignore unknown settings (RFC 9113, 6.5.2).
package struct ServerGreeting: Sendable, Equatable {
    private static let clusterSetting: HTTP2SettingsParameter = HTTP2SettingsParameter(extensionSetting: 0xF107)
    private static let tunnelSetting: HTTP2SettingsParameter = HTTP2SettingsParameter(extensionSetting: 0xF108)

    /// Derived from the cluster ID. It is 0 if the server has none yet, or runs a release before 0.5.0.
    package private(set) var cluster: UInt32
    package private(set) var servesTunnels: Bool

    package init(clusterID: [UInt8] = [], servesTunnels: Bool = false) {
        cluster = UInt32(ShardMap.mark(ofCluster: clusterID) >> 33)
        self.servesTunnels = servesTunnels
    }

    init(_ settings: HTTP2Settings) {
        cluster = UInt32(truncatingIfNeeded: settings.last { $0.parameter == Self.clusterSetting }?.value ?? 0)
        servesTunnels = settings.last { $0.parameter == Self.tunnelSetting }?.value == 1
    }

    var settings: HTTP2Settings {
        [
            HTTP2Setting(parameter: Self.clusterSetting, value: Int(cluster)),
            HTTP2Setting(parameter: Self.tunnelSetting, value: servesTunnels ? 1 : 0),
        ].filter { $0.value != 0 }
    }
}
