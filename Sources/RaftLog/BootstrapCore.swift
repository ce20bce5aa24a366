/// Decides, from what the listed peers answer, when and how a new directory becomes a member. Pure.
///
/// Two rounds: in the first every listed peer tells its incarnation; in the second every one still has it and
/// none has a record. A disk that is wiped between the rounds is found out; one that is wiped after a founder
/// has voted finds that founder's record in the second round.
public struct BootstrapCore: Sendable {
    public struct Answer: Sendable, Equatable {
        public var incarnation: Incarnation
        public var record: BootstrapRecord?
        public init(incarnation: Incarnation, record: BootstrapRecord?) {
            self.incarnation = incarnation
            self.record = record
        }
    }

    public enum Decision: Sendable, Equatable {
        /// Ask these again.
        case await([ReplicaID])
        /// Write the record (synced), then take part.
        case adopt(BootstrapRecord)
        /// Somebody has a record without this incarnation: wait, without a vote, to be made a member.
        case waitForReplacement(BootstrapRecord)
    }

    private let own: ReplicaID
    private let incarnation: Incarnation
    private let addresses: [ReplicaID: String]
    private let clusterID: [UInt8]
    private let gid: GroupID
    private let parameters: [UInt8]
    private var collected: [ReplicaID: Incarnation] = [:]
    private var confirmed: Set<ReplicaID> = []

    public init(
        own: ReplicaID, incarnation: Incarnation, addresses: [ReplicaID: String], clusterID: [UInt8], gid: GroupID,
        parameters: [UInt8]
    ) {
        self.own = own
        self.incarnation = incarnation
        self.addresses = addresses
        self.clusterID = clusterID
        self.gid = gid
        self.parameters = parameters
        collected[own] = incarnation
        confirmed = [own]
    }

    private var peers: [ReplicaID] { addresses.keys.filter { $0 != own }.sorted() }

    /// Whom to ask next; nobody if the decision is made.
    public var awaits: [ReplicaID] {
        let missing = peers.filter { collected[$0] == nil }
        return missing.isEmpty ? peers.filter { !confirmed.contains($0) } : missing
    }

    public var decision: Decision {
        let missing = awaits
        if !missing.isEmpty { return .await(missing) }
        let members = addresses.compactMap { id, address in
            collected[id].map { Member(id: id, address: address, incarnation: $0, standing: .voter) }
        }
        return .adopt(
            BootstrapRecord(
                clusterID: clusterID, gid: gid, membership: Membership(members: members), parameters: parameters))
    }

    public mutating func answered(_ peer: ReplicaID, _ answer: Answer) -> Decision {
        if let record = answer.record {
            if record.membership[own]?.incarnation == incarnation { return .adopt(record) }
            return .waitForReplacement(record)
        }
        if let known = collected[peer] {
            if known == answer.incarnation {
                // The second round begins only when the first is complete.
                if peers.allSatisfy({ collected[$0] != nil }) { confirmed.insert(peer) }
            } else {
                collected = [own: incarnation]
                confirmed = [own]
                collected[peer] = answer.incarnation
            }
        } else {
            collected[peer] = answer.incarnation
            confirmed = [own]
        }
        return decision
    }
}
