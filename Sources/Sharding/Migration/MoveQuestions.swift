public import Engines
public import Keyspace
public import RaftLog

/// What a source says of a shard that its log has frozen.
public struct FrozenShard: Sendable, Equatable {
    public var hashes: ShardHashes
    /// The source's log time, which the target's follows.
    public var logTime: Milliseconds
    /// As `Activation.version`.
    public var version: UInt64
    /// What the copies lack, if it is little.
    public var last: LastChanges?

    public init(hashes: ShardHashes, logTime: Milliseconds, version: UInt64 = 0, last: LastChanges? = nil) {
        self.version = version
        self.hashes = hashes
        self.logTime = logTime
        self.last = last
    }
}

/// All that has changed in a frozen shard after an index: it travels with what is said of the freeze, so that no member need
/// ask for it while nobody serves the shard.
public struct LastChanges: Sendable, Equatable {
    /// It is part of a request. More than that members fetch.
    static let bytesMax = 4 << 20

    public var after: LogIndex
    public var page: ShardChanges
    /// Of the page, as its source had it.
    public var checksum: ContentHash

    public init(after: LogIndex, page: ShardChanges, checksum: ContentHash) {
        self.after = after
        self.page = page
        self.checksum = checksum
    }
}

/// The nodes of a source group. The one that leads is asked first: a node that is paused or cut off would hold
/// up every step of a move, and the shard is frozen meanwhile.
public struct SourceGroup: Sendable, Equatable {
    public var party: Party
    public var addresses: [String]
    public var leader: String?

    public init(party: Party, addresses: [String], leader: String? = nil) {
        self.party = party
        self.addresses = addresses
        self.leader = leader
    }

    /// All of them, the leader first.
    public var inOrder: [String] { [leader].compactMap { $0 } + addresses.filter { $0 != leader } }
}

/// What a target's leader asks of a member of its group: have this shard on your disk, as far as this.
public struct StageOrder: Sendable, Equatable {
    /// What is enough.
    public enum Goal: Sendable, Equatable {
        /// What the source had applied at this index. It serves the shard, and more will follow.
        case through(LogIndex)
        /// What the source froze.
        case all(ShardHashes)
        /// What the own group keeps for a member that was away, in the place of what that one has. Whether it is what was frozen
        /// the entry tells that waits for it.
        case kept

        func isMet(by staged: StagedShard) -> Bool {
            switch self {
            case .through(let index): staged.through >= index
            case .all(let hashes): staged.hashes == hashes
            case .kept: true
            }
        }
    }

    public var shard: ShardEpoch
    public var goal: Goal
    /// The source group, and where its members are: whom to ask first comes first.
    public var source: Party
    public var addresses: [String]
    /// What is left, if the source has said so.
    public var last: LastChanges?
    /// To be noted with a copy that is all that was frozen, as long as the move isn't decided.
    public var freeze: FreezePoint?

    public init(
        shard: ShardEpoch, goal: Goal, source: Party, addresses: [String], last: LastChanges? = nil
    ) {
        self.last = last
        self.shard = shard
        self.goal = goal
        self.source = source
        self.addresses = addresses
    }

    /// Whom a member asks for a whole copy, group by group: if no node of the source gives one, others of its own may have one.
    public func holders(own party: Party, _ membership: Membership, _ id: ReplicaID) -> [SourceGroup] {
        let first = SourceGroup(party: source, addresses: addresses)
        let fellows = membership.members.filter { $0.id != id }.map(\.address)
        return source.gid == party.gid || fellows.isEmpty
            ? [first] : [first, SourceGroup(party: party, addresses: fellows)]
    }

    /// Whether an export with this content hash (`nil`: it has no rows) is all that was frozen.
    public func isAll(_ contentHash: String?) -> Bool {
        guard case .all(let hashes) = goal else { return false }
        return hashes.areThose(of: contentHash)
    }
}

extension ShardHashes {
    /// Of all rows, as a manifest has it.
    package var sum: ContentHash {
        var sum = user
        sum.add(session)
        return sum
    }

    package func areThose(of contentHash: String?) -> Bool {
        sum.description == contentHash ?? ContentHash().description
    }
}

/// What a member asks a node to make files of.
public enum ExportQuestion: Sendable, Equatable {
    /// The whole group, for the member of this incarnation.
    case snapshot(for: Incarnation)
    /// A shard that is on the move: from here, or to here.
    /// - Parameter isWhole: as it is frozen, for who can't follow its changes.
    case shard(ShardEpoch, isWhole: Bool)
    /// The whole group in portable chunks, for a tool that is no member.
    /// - Parameter fromLeader: refuse unless this node leads, and has confirmed that it does.
    case copy(fromLeader: Bool)
    case repair(RepairRequest)
}

/// A member's request for one scope as of a checkpoint entry.
public struct RepairRequest: Sendable, Equatable {
    package var scope: CheckScope
    package var index: LogIndex
    package var receiver: ReplicaID
    /// An operator chose the sender's copy, so it is not compared with others.
    package var isTrusted: Bool

    package init(scope: CheckScope, index: LogIndex, receiver: ReplicaID, isTrusted: Bool) {
        self.scope = scope
        self.index = index
        self.receiver = receiver
        self.isTrusted = isTrusted
    }
}
