public import Engines
public import Keyspace
public import RaftLog

/// A source's shard, as one engine snapshot shows it.
public struct ShardReading: Sendable, Equatable {
    public var record: ShardRecord?
    public var time: Milliseconds
    public var applied: LogIndex
    /// Set by a scan or an export of a migrating shard.
    public var hashes: ShardHashes?
    public var changes: ShardChanges?

    public init(record: ShardRecord?, time: Milliseconds, applied: LogIndex, hashes: ShardHashes? = nil) {
        (self.record, self.time, self.applied, self.hashes) = (record, time, applied, hashes)
    }

    /// - Parameter epoch: scans the shard if it is migrating under this epoch.
    public init(_ shard: ShardID, scannedUnder epoch: UInt64? = nil, in reader: GroupReader) throws(EngineError) {
        record = try reader.record(shard)
        time = try reader.time(of: shard)
        applied = try reader.applied().position.index
        if let epoch, record?.isMoving(under: epoch) == true { hashes = try reader.hashes(shard) }
    }

    /// Takes the hashes from an export of the same snapshot.
    public init(_ shard: ShardEpoch, exportedAs contentHash: String, in reader: GroupReader) throws(EngineError) {
        try self.init(shard.shard, in: reader)
        guard record?.isMoving(under: shard.epoch) == true, let sum = ContentHash(contentHash) else { return }
        hashes = try reader.hashes(shard.shard, ofAll: sum)
    }

    /// Also reads one page of the changes after the index.
    public init(_ shard: ShardEpoch, after index: LogIndex, bytesMax: Int, in reader: GroupReader) throws(EngineError) {
        try self.init(shard.shard, in: reader)
        changes = try reader.changes(of: shard, after: index, row: [], bytesMax: bytesMax)
    }

    /// The hashes at the start of change tracking.
    func hashesBefore(_ epoch: UInt64) -> ShardHashes? {
        guard var before = hashes, let record, record.isMoving(under: epoch) else { return nil }
        before.remove(record.changed(under: epoch))
        return before
    }
}
