internal import Bytes
public import Engines
public import Keyspace
public import RaftLog

/// What a `MoveDriver` asks of the world, and what may come of it.
///
/// Each question may be asked again after a lost answer: who has done it before answers so at once.
public enum MoveQuestion: Sendable, Equatable {
    /// The controllers' map above a number, or the same after a while: `map`.
    case map(newerThan: UInt64?)
    /// What the leader's group has of every shard, with all that was committed before: `records`.
    case records
    /// What the leader's log has decided of a move, likewise: `decision`. Or `frozen`, if that is nothing, and its own disk has all
    /// that was frozen.
    case decision(ShardEpoch)
    /// A command for the own log: `done`, or a failure if it was void.
    case command(GroupCommand)
    /// Who leads a group, by the word of its nodes: `leader`.
    case leader(of: GroupID, at: [String])
    /// Have the source note what changes in a shard, or go on with that: `prepared`.
    case prepare(ShardEpoch, at: SourceGroup, CopyPace)
    /// Have the source freeze a shard: `frozen`.
    /// - Parameter after: what the copies have at least; the answer brings the rest, if it is little.
    case freeze(ShardEpoch, after: LogIndex? = nil, at: SourceGroup)
    /// Have the source remove its copy, or serve again: `done`.
    case collect(ShardEpoch, ShardDecision, at: SourceGroup)
    /// Tell the source's leader that the shard is served here now, for those who wait for it there. Whatever comes of it.
    case handOver(ShardEpoch, at: SourceGroup)
    /// Have a member of the own group stage a shard: `staged`.
    case stage(StageOrder, at: Member)
    /// Have another member of the own group lead. Whatever comes of it.
    case passOffice(to: ReplicaID)
    /// Tell the controller how far a move is: `done`.
    case report(ShardEpoch, ControllerCommand.MoveEvent)
    /// Tell the controller who is in this group: `done`.
    case reportGroup(addresses: [String], membershipIndex: LogIndex, identity: [UInt8])
    /// Stage a shard on this replica: `staged`.
    case fetch(StageOrder)
    /// Fetch the files of a frozen shard, and keep them for so many members that are away. Whatever comes of it.
    case keep(StageOrder, for: Int)
    /// Fetch and install a snapshot of another node of the own group, at an address: `done`.
    case snapshot(from: ReplicaID, at: String, term: Term)
    /// Whether a session or a key is due to end by now, in the leader: `sessionIsDue`.
    ///
    /// - Parameter isBehind: by the log's time, which has passed as far as it may: whether there is more than what one entry
    ///   removes. Otherwise by this node's clock, which may be ahead of those of the others.
    case sessions(isBehind: Bool)
    /// Forget staged shards that no entry can map any more: `undecided`, with those that one may.
    case sweep

    /// After so many milliseconds without an answer it is taken for failed. The carriers of questions have finer limits
    /// (nodes that are silent are given up in seconds); this one is for answers that are lost altogether.
    var patience: Milliseconds {
        switch self {
        case .map, .records, .decision, .command, .leader, .sessions, .report, .reportGroup, .handOver, .passOffice:
            60_000
        // A scan of a whole shard, at whichever of the source's nodes leads.
        case .prepare, .freeze, .collect: 600_000
        // A copy of a whole shard or group, which ends by itself when its sender or its receiver falls silent: whoever asked
        // must hear how. And two sweeps at once would drop one family twice.
        case .stage, .fetch, .keep, .snapshot, .sweep: 86_400_000
        }
    }
}

/// What came of a `MoveQuestion`.
public enum MoveAnswer: Sendable, Equatable {
    case done
    case map(ShardMap)
    /// With the moves that the log expects or has decided.
    case records([ShardID: ShardRecord], begun: Set<ShardEpoch> = [])
    case decision(ShardDecision?)
    case leader(String?)
    /// With the address of whoever has answered, who leads.
    case prepared(PreparedShard, by: String?)
    case frozen(FrozenShard, by: String?)
    /// It is on the member's disk, or mapped by the log already.
    case staged(isActivated: Bool)
    case sessionIsDue(Bool)
    case undecided([ShardEpoch])
    case failed(Failure)

    public struct Failure: Sendable, Equatable, CustomStringConvertible {
        /// One sentence.
        public var reason: String
        /// Somebody who knows has refused, and would refuse again.
        public var isForGood: Bool
        /// It is being done already.
        public var isBusy: Bool
        /// A member's copy isn't what the source has sent.
        public private(set) var isDamage = false

        public init(_ reason: String, isForGood: Bool = false, isBusy: Bool = false) {
            self.reason = reason
            self.isForGood = isForGood
            self.isBusy = isBusy
        }

        /// - Parameter code: of whoever has refused; `nil`: nobody has answered.
        public init(_ reason: String, code: KvError.Code?) {
            self.init(reason, isForGood: [.failedPrecondition, .invalidArgument].contains(code), isBusy: code == .busy)
            isDamage = code == .copyDiffers
        }

        public var description: String { reason }
    }

    /// To `MoveQuestion.records`.
    public init(recordsIn reader: GroupReader) throws(EngineError) {
        self = .records(try reader.records(), begun: Set(try reader.undecided() + reader.decisions().map(\.shard)))
    }

    /// To `MoveQuestion.decision`.
    public init(decisionOf shard: ShardEpoch, in reader: GroupReader) throws(EngineError) {
        let decision = try reader.decision(shard)
        if decision == nil, let copy = try reader.staged(shard), let freeze = copy.freeze {
            self = .frozen(FrozenShard(hashes: copy.hashes, logTime: freeze.logTime, version: freeze.version), by: nil)
        } else {
            self = .decision(decision)
        }
    }

    /// The failure that an answer is when it isn't the one that was asked for.
    var failure: Failure {
        if case .failed(let failure) = self { return failure }
        return Failure("unexpected response type")
    }
}

/// What a `MoveDriver` has people know.
public enum MoveNote: Sendable, Equatable, CustomStringConvertible {
    case bringing(ShardEpoch, from: GroupID)
    case freezing(ShardEpoch, from: GroupID, bytesLeft: UInt64)
    /// A quorum has a copy, and the leader hasn't.
    case passesOffice(ShardEpoch, to: ReplicaID)
    /// The source has no leader, and isn't needed.
    case isAllHere(ShardEpoch)
    case arrived(ShardEpoch, from: GroupID, ShardHashes, MoveTimes)
    case waits(ShardEpoch, from: GroupID, MoveAnswer.Failure)
    /// It has failed for so long that it is ended.
    case comesNoFurther(ShardEpoch, from: GroupID)
    /// Too few members have a copy that reads as its source's did.
    case copyDiffers(ShardEpoch, from: GroupID)
    /// The target has had no leader for so long that the shard stays.
    case nobodyTakes(ShardEpoch, GroupID)
    case mapNames([String])
    case addressesRefused(MoveAnswer.Failure)
    /// The controllers are of another cluster.
    case foreignControllers(theirs: [UInt8], own: [UInt8])
    case overruled(ShardEpoch, by: GroupID)
    /// The map gives this group a shard that it has handed over.
    case goneFromHere(ShardEpoch)
    /// The same, and an operator has accepted that it is lost.
    case beginsEmpty(ShardEpoch)
    case notAtSource(ShardEpoch, GroupID, MoveAnswer.Failure)
    case noSnapshot(ReplicaID, MoveAnswer.Failure)

    public var isError: Bool {
        switch self {
        case .foreignControllers, .overruled, .goneFromHere, .beginsEmpty, .copyDiffers: true
        default: false
        }
    }

    public var description: String {
        switch self {
        case .bringing(let shard, let gid): "migrating shard \(shard.shard) from group \(gid)"
        case .freezing(let shard, let gid, let bytes):
            "shard \(shard.shard) is copied; freezing it in group \(gid) with \(bytes) bytes to follow"
        case .passesOffice(let shard, let successor):
            """
            a majority has copied shard \(shard.shard), but this node has not; transferring leadership to node \
            \(successor)
            """
        case .isAllHere(let shard):
            "the source of shard \(shard.shard) is unreachable, but all frozen data is here; continuing the migration"
        case .arrived(let shard, _, let hashes, let times):
            "shard \(shard.shard) is activated: \(hashes.user); ms: \(times)"
        case .waits(let shard, let gid, let why):
            "migration of shard \(shard.shard) from group \(gid) is waiting: \(why)"
        case .comesNoFurther(let shard, let gid):
            """
            the migration of shard \(shard.shard) from group \(gid) made no progress within --move-timeout and is \
            aborted
            """
        case .copyDiffers(let shard, let gid):
            """
            copies of shard \(shard.shard) differ from the export of group \(gid); the migration is aborted; \
            check both groups' directories with `snapshot verify`
            """
        case .nobodyTakes(let shard, let gid):
            "group \(gid) has had no leader for too long: shard \(shard.shard) stays here"
        case .mapNames(let addresses): "the shard map now names \(addresses.joined(separator: ", "))"
        case .addressesRefused(let why): "the controller refused this group's addresses: \(why)"
        case .foreignControllers(let theirs, let own):
            """
            the controllers belong to cluster \(theirs.hexadecimal), but this node belongs to \(own.hexadecimal); \
            correct --controllers
            """
        case .overruled(let shard, let gid):
            """
            group \(gid) serves shard \(shard.shard) under epoch \(shard.epoch), but this group has no record of \
            the migration after being recovered by force; the shard is frozen here
            """
        case .goneFromHere(let shard):
            """
            the map returns shard \(shard.shard) to this group under epoch \(shard.epoch), but the local copy was \
            deleted after a migration; the shard is unavailable; restore the cluster from a backup
            """
        case .beginsEmpty(let shard):
            """
            shard \(shard.shard) starts empty under epoch \(shard.epoch): it had migrated to a group that was \
            declared lost; restore its keys with `snapshot restore --into`
            """
        case .notAtSource(let shard, let gid, let why):
            "can't fetch shard \(shard.shard) from group \(gid): \(why)"
        case .noSnapshot(let member, let why): "no snapshot from node \(member): \(why)"
        }
    }
}
