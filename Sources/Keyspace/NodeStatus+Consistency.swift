extension NodeStatus {
    /// Counts of replica comparisons since the process started.
    public struct Consistency: Sendable, Equatable, Codable {
        /// Checks of the whole group that this node has run.
        public var checks: UInt64 = 0
        /// Differences that this node has found, on any replica.
        public var mismatches: UInt64 = 0
        /// Copies on this node that were replaced.
        public var repairs: UInt64 = 0

        public init() {}
    }
}
