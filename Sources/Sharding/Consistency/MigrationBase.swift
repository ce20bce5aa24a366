package import Engines
package import Keyspace
package import RaftLog

/// A replica's hashes of a shard as of the start of a migration.
///
/// A scan at any later log index gives them, because the shard's record sums up the changes since. The frozen shard's hashes
/// follow from them without a scan.
package struct MigrationBase: Sendable {
    package let shard: ShardEpoch
    /// A repair or a snapshot replaces the family, which makes the scan obsolete.
    private let family: FamilyID?
    /// `nil` if the rows are unreadable.
    private var hashes: ShardHashes?

    /// Scans the shard. Returns `nil` if it is not migrating under this epoch.
    package init?(scanning shard: ShardEpoch, in reader: GroupReader) throws(EngineError) {
        guard let record = try reader.record(shard.shard), record.isMoving(under: shard.epoch) else { return nil }
        self.shard = shard
        family = try reader.family(shard.shard)
        do throws(EngineError) { hashes = try reader.hashes(shard.shard) } catch {
            guard error.isDamage else { throw error }
        }
        hashes?.remove(record.changed(under: shard.epoch))
    }

    /// Takes the hashes from an export of the reader's view, which has read every row.
    package init?(_ shard: ShardEpoch, exportedAs contentHash: String, in reader: GroupReader) throws(EngineError) {
        let sight = try ShardReading(shard, exportedAs: contentHash, in: reader)
        guard let before = sight.hashesBefore(shard.epoch) else { return nil }
        self.shard = shard
        family = try reader.family(shard.shard)
        hashes = before
    }

    /// A replica's statement about a migrating shard.
    package struct Statement: Sendable {
        package var digest: ReplicaDigest
        package var hashes: ShardHashes
    }

    /// Returns `nil` if this scan is obsolete, or if the shard is not in the requested state.
    package func statement(
        about wanted: ShardEpoch, isFrozen: Bool, of layout: GroupLayout, in view: any ReadView, marks: ReplicaMarks
    ) throws(EngineError) -> Statement? {
        let reader: GroupReader = GroupReader(layout, in: view)
        guard wanted == shard, try reader.family(shard.shard) == family, let record = try reader.record(shard.shard),
            record.isMoving(under: shard.epoch), !isFrozen || record.state != .serving
        else { return nil }
        let scope: CheckScope = .shard(shard.shard)
        var current: ShardHashes = hashes ?? ShardHashes()
        if isFrozen { current.add(record.changed(under: shard.epoch)) }
        var digest: ReplicaDigest = ReplicaDigest(isUnverified: marks.unverifiedAt != nil)
        digest[scope].rows = current.sum
        digest[scope].isDamaged = hashes == nil || marks.quarantined[scope] != nil
        return Statement(digest: digest, hashes: current)
    }
}
