public import Keyspace
public import RaftLog

/// What a group's leader remembers as the source of moves. Each request is a `SourceCall` of its own.
public struct SourceDesk: Sendable {
    /// The fingerprints of a shard as it was when its changes began to be noted, under the epoch of the move. What has
    /// changed since is in its record, so a scan of any later moment gives them, and one is enough.
    private var hashes: [ShardID: (epoch: UInt64, hashes: ShardHashes)] = [:]
    /// Slows the writers of shards that are copied.
    public var brake = WriteBrake()

    public init() {}

    func hashes(_ shard: ShardEpoch) -> ShardHashes? {
        guard let kept = hashes[shard.shard], kept.epoch == shard.epoch else { return nil }
        return kept.hashes
    }

    package mutating func keep(_ found: ShardHashes, of shard: ShardEpoch) {
        if let kept = hashes[shard.shard], kept.epoch > shard.epoch { return }
        hashes[shard.shard] = (shard.epoch, found)
    }

    /// Spares a later scan, if the sight has hashes.
    public mutating func learn(_ sight: SourceCall.Sight, of shard: ShardEpoch) {
        if let before = sight.hashesBefore(shard.epoch) { keep(before, of: shard) }
    }

    mutating func forget(_ shard: ShardEpoch) {
        if hashes[shard.shard]?.epoch == shard.epoch { hashes[shard.shard] = nil }
        brake.release(shard.shard)
    }
}

/// How a target's leader has a source go on while it copies.
public struct CopyPace: Sendable, Equatable {
    /// The source's leader is to know the shard's fingerprints: it is to be frozen soon, and no scan is to fall into that time.
    public var needsHashes: Bool
    /// Bytes that writers may change until the next such question; `nil`: as many as they will.
    public var bytesAllowed: UInt64?

    public init(needsHashes: Bool = false, bytesAllowed: UInt64? = nil) {
        self.needsHashes = needsHashes
        self.bytesAllowed = bytesAllowed
    }
}

/// What a source says of a shard that is being copied.
public struct PreparedShard: Sendable, Equatable {
    /// What its leader has applied.
    public var through: LogIndex
    /// Bytes that were changed since the copy began.
    public var bytes: UInt64
    /// An earlier try has frozen it: nobody is served.
    public var isFrozen: Bool

    public init(through: LogIndex, bytes: UInt64, isFrozen: Bool = false) {
        self.through = through
        self.bytes = bytes
        self.isFrozen = isFrozen
    }
}

/// What the leader of a target asks of its source.
public enum SourceQuestion: Sendable, Equatable {
    /// The group begins to copy the shard, or goes on: note what changes. Answered by `prepared`.
    case prepare(ShardEpoch, for: GroupID, CopyPace)
    /// Take no more writes of the shard: it goes to the group. Answered by `frozen`, with what has changed after the index.
    case freeze(ShardEpoch, for: GroupID, after: LogIndex? = nil)
    /// The target has decided. After an activation the copy here goes, if it is what the target has. Answered by `done`.
    case collect(ShardEpoch, ShardDecision)
}
