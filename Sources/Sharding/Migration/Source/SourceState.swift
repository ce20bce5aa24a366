public import Keyspace
public import RaftLog

/// A source leader's state between two requests.
public struct SourceState: Sendable {
    /// Each shard's hashes at the start of change tracking. Its record has the difference since, so one scan is enough.
    private var hashes: [ShardID: (epoch: UInt64, hashes: ShardHashes)] = [:]
    package var throttle: WriteThrottle = WriteThrottle()

    public init() {}

    func hashes(_ shard: ShardEpoch) -> ShardHashes? {
        guard let kept = hashes[shard.shard], kept.epoch == shard.epoch else { return nil }
        return kept.hashes
    }

    package mutating func keep(_ found: ShardHashes, of shard: ShardEpoch) {
        if let kept = hashes[shard.shard], kept.epoch > shard.epoch { return }
        hashes[shard.shard] = (shard.epoch, found)
    }

    /// Saves a later scan, if the reading has hashes.
    public mutating func learn(_ reading: ShardReading, of shard: ShardEpoch) {
        if let before = reading.hashesBefore(shard.epoch) { keep(before, of: shard) }
    }

    mutating func forget(_ shard: ShardEpoch) {
        if hashes[shard.shard]?.epoch == shard.epoch { hashes[shard.shard] = nil }
        throttle.release(shard.shard)
    }
}

/// The target's terms for the next round.
public struct CopyPace: Sendable, Equatable {
    /// The freeze is near, so the source must compute the shard's hashes now.
    public var needsHashes: Bool
    /// The bytes that writers may change in this round; `nil` for no limit.
    public var bytesAllowed: UInt64?

    public init(needsHashes: Bool = false, bytesAllowed: UInt64? = nil) {
        self.needsHashes = needsHashes
        self.bytesAllowed = bytesAllowed
    }
}

public struct PreparedShard: Sendable, Equatable {
    /// The source leader's applied index.
    public var through: LogIndex
    /// The bytes changed since the start of tracking.
    public var bytes: UInt64
    /// An earlier attempt has frozen the shard.
    public var isFrozen: Bool

    public init(through: LogIndex, bytes: UInt64, isFrozen: Bool = false) {
        self.through = through
        self.bytes = bytes
        self.isFrozen = isFrozen
    }
}

/// A request of the target's leader.
public enum SourceRequest: Sendable, Equatable {
    /// Starts or continues change tracking.
    case prepare(ShardEpoch, for: GroupID, CopyPace)
    /// Stops writes, and returns the changes after the index.
    case freeze(ShardEpoch, for: GroupID, after: LogIndex? = nil)
    /// Deletes the copy if it equals the activated one, or serves it again after a rejection.
    case collect(ShardEpoch, ShardDecision)
}
