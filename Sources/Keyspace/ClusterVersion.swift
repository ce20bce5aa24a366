/// The set of log commands, rows, messages and apply rules that a cluster may use.
///
/// Each Raft group stores its active version in its replicated state. `flotilla upgrade finalize` raises it.
public struct ClusterVersion: RawRepresentable, Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    public var rawValue: UInt32

    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// Release 0.1.0 (cada8d8). This build opens its data but does not replicate to it.
    public static let v1: ClusterVersion = ClusterVersion(rawValue: 1)
    /// Release 0.1.0 (70b7754), and every group that has never activated a version.
    public static let v2: ClusterVersion = ClusterVersion(rawValue: 2)
    /// Release 0.2.0.
    public static let v3: ClusterVersion = ClusterVersion(rawValue: 3)
    /// Release 0.3.0.
    public static let v4: ClusterVersion = ClusterVersion(rawValue: 4)
    /// Release 0.4.0.
    public static let v5: ClusterVersion = ClusterVersion(rawValue: 5)
    /// Release 0.5.0.
    public static let v6: ClusterVersion = ClusterVersion(rawValue: 6)

    /// The newest version that this build supports.
    public static let newest: ClusterVersion = .v6
    /// The versions at which this build can run.
    public static let supported: ClosedRange<ClusterVersion> = v2...newest

    /// Reads a protobuf field. Builds that predate cluster versions leave it 0.
    package init(reported value: UInt32) { self = value == 0 ? .v2 : ClusterVersion(rawValue: value) }

    public static func < (left: ClusterVersion, right: ClusterVersion) -> Bool { left.rawValue < right.rawValue }

    public var description: String { String(rawValue) }
}
