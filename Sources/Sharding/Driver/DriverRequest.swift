public import Engines
public import Keyspace
public import RaftLog

/// The I/O of a `GroupDriver`. Every request is idempotent. Its response is `done`, unless a comment names another.
public enum DriverRequest: Sendable, Equatable {
    /// A long poll: `map`.
    case map(newerThan: UInt64?)
    /// A linearizable read: `records`.
    case records
    /// A linearizable read: `decision`, or `frozen` if there is none and this replica has staged the frozen shard.
    case decision(ShardEpoch)
    /// Proposes a log entry, and fails if it is void.
    case command(GroupCommand)
    /// The response is `leader`.
    case leader(of: GroupID, at: [String])
    /// The response is `prepared`.
    case prepare(ShardEpoch, at: SourceGroup, CopyPace)
    /// The response is `frozen`, with the changes after the index if they are few.
    case freeze(ShardEpoch, after: LogIndex? = nil, at: SourceGroup)
    /// Makes the source delete its copy, or serve it again.
    case collect(ShardEpoch, ShardDecision, at: SourceGroup)
    /// Lets the source redirect its waiting clients. A failure is ignored.
    case handOver(ShardEpoch, at: SourceGroup)
    /// The response is `staged`.
    case stage(StageOrder, at: Member)
    case transferLeadership(to: ReplicaID)
    /// These two go to the controller.
    case report(ShardEpoch, ControllerCommand.MoveEvent)
    case reportGroup(addresses: [String], membershipIndex: LogIndex, identity: [UInt8])
    /// Stages a shard on this replica: `staged`.
    case fetch(StageOrder)
    /// Keeps an export of a frozen shard for this number of unreachable members.
    case keep(StageOrder, for: Int)
    /// Installs another member's snapshot.
    case snapshot(from: ReplicaID, at: String, term: Term)
    /// Whether a key or a client session has expired: `sessionIsDue`.
    ///
    /// - Parameter isBehind: judges by the log's time instead of this node's clock, which may be ahead.
    case sessions(isBehind: Bool)
    /// Discards the staged shards that no log entry can map any more: `undecided`.
    case sweep

    /// For lost responses. The transport detects a silent node within seconds.
    var timeout: Milliseconds {
        switch self {
        case .map, .records, .decision, .command, .leader, .sessions, .report, .reportGroup, .handOver,
            .transferLeadership:
            60_000
        // These may scan a whole shard.
        case .prepare, .freeze, .collect: 600_000
        // A transfer has its own timeouts, and two concurrent sweeps would drop a family twice.
        case .stage, .fetch, .keep, .snapshot, .sweep: 86_400_000
        }
    }
}

public enum DriverResponse: Sendable, Equatable {
    case done
    case map(ShardMap)
    /// With the migrations that the log expects or has decided.
    case records([ShardID: ShardRecord], begun: Set<ShardEpoch> = [])
    case decision(ShardDecision?)
    case leader(String?)
    /// With the address of the source's leader.
    case prepared(PreparedShard, by: String?)
    case frozen(FrozenShard, by: String?)
    case staged(isActivated: Bool)
    case sessionIsDue(Bool)
    case undecided([ShardEpoch])
    case failed(Failure)

    public struct Failure: Sendable, Equatable, CustomStringConvertible {
        /// One sentence.
        public var reason: String
        /// A retry would be refused too.
        public var isForGood: Bool
        /// An earlier request is still running.
        public var isBusy: Bool
        /// A member's copy differs from the source's export.
        public private(set) var isDamage: Bool = false

        public init(_ reason: String, isForGood: Bool = false, isBusy: Bool = false) {
            self.reason = reason
            self.isForGood = isForGood
            self.isBusy = isBusy
        }

        /// - Parameter code: `nil` if no node has responded.
        public init(_ reason: String, code: KvError.Code?) {
            self.init(reason, isForGood: [.failedPrecondition, .invalidArgument].contains(code), isBusy: code == .busy)
            isDamage = code == .copyDiffers
        }

        public var description: String { reason }
    }

    /// To `DriverRequest.records`.
    public init(recordsIn reader: GroupReader) throws(EngineError) {
        self = .records(try reader.records(), begun: Set(try reader.undecided() + reader.decisions().map(\.shard)))
    }

    /// To `DriverRequest.decision`.
    public init(decisionOf shard: ShardEpoch, in reader: GroupReader) throws(EngineError) {
        let decision = try reader.decision(shard)
        if decision == nil, let copy = try reader.staged(shard), let freeze = copy.freeze {
            self = .frozen(FrozenShard(hashes: copy.hashes, logTime: freeze.logTime, version: freeze.version), by: nil)
        } else {
            self = .decision(decision)
        }
    }

    /// An unexpected response counts as a failure.
    var failure: Failure {
        if case .failed(let failure) = self { return failure }
        return Failure("unexpected response type")
    }
}
