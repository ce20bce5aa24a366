public import Keyspace
public import RaftLog

/// What goes into the driver beside answers, and what comes out.
extension MoveDriver {
    /// A question with its number.
    public struct Ask: Sendable, Equatable {
        public var id: UInt64
        public var question: MoveQuestion
    }

    public struct Effects: Sendable, Equatable {
        public var asks: [Ask] = []
        public var notes: [MoveNote] = []
        /// A newer map of this cluster has come.
        public var map: ShardMap?
        /// In a leader: whether the map knows this group by its own founders, or by others (then it must not serve).
        public var isKnown: Bool?
    }

    /// What a replica knows of itself.
    public struct Standing: Sendable, Equatable {
        public var id: ReplicaID
        /// It leads, and an entry of its term is committed.
        public var leads: Bool
        public var term: Term
        public var leader: ReplicaID?
        /// Where the leader was last heard, which the membership here may not know; `nil`: it hasn't been heard.
        public var leaderAddress: String?
        public var membership: Membership
        /// A committed entry can't be applied before this is staged here.
        public var waitsFor: String?
        /// Of the group, as its bootstrap record has it; empty if it isn't known.
        public var identity: [UInt8]

        public init(
            id: ReplicaID, leads: Bool = false, term: Term = 0, leader: ReplicaID? = nil,
            leaderAddress: String? = nil, membership: Membership = .none, waitsFor: String? = nil,
            identity: [UInt8] = []
        ) {
            self.id = id
            self.leads = leads
            self.term = term
            self.leader = leader
            self.leaderAddress = leaderAddress
            self.membership = membership
            self.waitsFor = waitsFor
            self.identity = identity
        }
    }
}
