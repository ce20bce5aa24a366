public import Engines
public import Keyspace
public import RaftLog

/// The source's response to a freeze.
public struct FrozenShard: Sendable, Equatable {
    public var hashes: ShardHashes
    /// The source's log time, which the target's follows.
    public var logTime: Milliseconds
    /// As `Activation.version`.
    public var version: UInt64
    /// Set if the final changes are few.
    public var last: LastChanges?

    public init(hashes: ShardHashes, logTime: Milliseconds, version: UInt64 = 0, last: LastChanges? = nil) {
        self.version = version
        self.hashes = hashes
        self.logTime = logTime
        self.last = last
    }
}

/// The final changes. They travel with the freeze, which saves each member a request during the cutover.
public struct LastChanges: Sendable, Equatable {
    /// Members fetch larger ones themselves.
    static let bytesMax = 4 << 20

    public var after: LogIndex
    public var page: ShardChanges
    public var checksum: ContentHash

    public init(after: LogIndex, page: ShardChanges, checksum: ContentHash) {
        self.after = after
        self.page = page
        self.checksum = checksum
    }
}

/// The leader is tried first, because an unreachable node would prolong the freeze.
public struct SourceGroup: Sendable, Equatable {
    public var party: Party
    public var addresses: [String]
    public var leader: String?

    public init(party: Party, addresses: [String], leader: String? = nil) {
        self.party = party
        self.addresses = addresses
        self.leader = leader
    }

    public var inOrder: [String] { [leader].compactMap { $0 } + addresses.filter { $0 != leader } }
}

/// The target leader's request that a member stage a shard.
public struct StageOrder: Sendable, Equatable {
    public enum Goal: Sendable, Equatable {
        /// The source's state at this log index.
        case through(LogIndex)
        /// The frozen shard.
        case all(ShardHashes)
        /// A new copy from the member's own group. The waiting log entry checks its hashes.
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
    /// The addresses are in order of preference.
    public var source: Party
    public var addresses: [String]
    public var last: LastChanges?
    /// Recorded with a complete copy until the migration is decided.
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

    /// The senders of a full copy: the source, and then the member's own group.
    public func holders(own party: Party, _ membership: Membership, _ id: ReplicaID) -> [SourceGroup] {
        let first = SourceGroup(party: source, addresses: addresses)
        let fellows = membership.members.filter { $0.id != id }.map(\.address)
        return source.gid == party.gid || fellows.isEmpty
            ? [first] : [first, SourceGroup(party: party, addresses: fellows)]
    }

    /// Whether an export has the frozen shard's hash. An export without rows has none.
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

public enum ExportSubject: Sendable, Equatable {
    /// The whole group, for the member of this incarnation.
    case snapshot(for: Incarnation)
    /// A shard that migrates from or to the sender's group. With `isWhole`, the export must follow the freeze.
    case shard(ShardEpoch, isWhole: Bool)
    /// A backup of the whole group.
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
