extension NodeStatus {
    /// Why a node doesn't take part in its group. It goes on trying.
    public struct Obstacle: Sendable, Equatable {
        /// What programs go by.
        public enum Reason: String, Sendable, Codable, CaseIterable {
            /// Its directory is being read.
            case starting
            /// A first start waits for the controller, or for the group's other founders.
            case awaitsController, awaitsFounders
            /// The founders were started with different lists of addresses.
            case foundersDisagree
            /// Its disk is new, and no member yet.
            case awaitsMembership
            /// Its group looks for it at another address.
            case movedAway
            /// The shard map knows the group by disks that are gone.
            case foundedAnew
            /// Its engine has refused something.
            case storage
            /// An earlier program has named none, or a later one has named one that this one doesn't know.
            case unknown
        }

        public var reason: Reason
        /// For people: the particulars, and the remedy.
        public var sentence: String

        public init(_ reason: Reason, _ sentence: String) {
            self.reason = reason
            self.sentence = sentence
        }
    }
}
