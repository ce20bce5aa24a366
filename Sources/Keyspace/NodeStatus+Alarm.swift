extension NodeStatus {
    /// A problem that needs an operator. The node clears it when the cause is gone.
    public struct Alarm: Sendable, Equatable, Codable {
        /// A stable name for programs. Later releases add kinds.
        public struct Kind: RawRepresentable, Sendable, Hashable, Codable {
            public var rawValue: String

            public init(rawValue: String) { self.rawValue = rawValue }

            /// The replica stopped at a committed log entry that this build cannot apply.
            public static let unsupportedEntry: Kind = Kind(rawValue: "unsupportedEntry")
            /// Another member runs a build that this one does not replicate to.
            public static let unsupportedPeer: Kind = Kind(rawValue: "unsupportedPeer")
            /// The controller's replicas disagree with each other or with the groups. Migrations are held.
            public static let controllerMismatch: Kind = Kind(rawValue: "controllerMismatch")
            /// This node's copy of a shard is unreadable or differs from the majority's. It is not served until its repair.
            public static let damagedShard: Kind = Kind(rawValue: "damagedShard")
            /// The replicas of a shard differ, and no majority agrees.
            public static let shardMismatch: Kind = Kind(rawValue: "shardMismatch")
            /// This node's data came with a snapshot that no second replica has confirmed yet.
            public static let unverifiedSnapshot: Kind = Kind(rawValue: "unverifiedSnapshot")
            /// This node's certificate or its CA has expired, so new TLS connections fail.
            public static let invalidCertificate: Kind = Kind(rawValue: "invalidCertificate")

            /// The kinds that this build raises.
            public static let known: [Kind] = [
                .unsupportedEntry, .unsupportedPeer, .controllerMismatch, .damagedShard, .shardMismatch,
                .unverifiedSnapshot, .invalidCertificate,
            ]
        }

        public var kind: Kind
        /// The cause and the remedy.
        public var message: String

        public init(_ kind: Kind, _ message: String) {
            self.kind = kind
            self.message = message
        }
    }

    /// The most serious problem of the node, for display.
    package var problem: String? { obstacle?.sentence ?? alarms.first?.message }
}
