extension NodeStatus {
    /// A node's build and its progress through an upgrade.
    public struct Versions: Sendable, Equatable {
        /// The release number and commit.
        public var build: String
        /// The cluster versions at which the build can run.
        public var supported: ClosedRange<ClusterVersion>
        /// The version that the node's replica has applied.
        public var active: ClusterVersion
        /// Builds that lack this version refuse the node's directory.
        public var prepared: ClusterVersion

        public init(
            build: String, supported: ClosedRange<ClusterVersion>, active: ClusterVersion, prepared: ClusterVersion
        ) {
            self.build = build
            self.supported = supported
            self.active = active
            self.prepared = prepared
        }

        /// Describes one of the two releases that report no versions.
        package init(legacy version: ClusterVersion) {
            self.init(
                build: version == .v1 ? "0.1.0 (cada8d8)" : "0.1.0 (70b7754)", supported: version...version,
                active: version, prepared: version)
        }

        /// Whether the build supports a newer version than the active one.
        public var isFinalizationPending: Bool { active < supported.upperBound }
    }

    /// The release number, with the commit if the node reports it.
    public var build: String { versions?.build ?? version }
}
