internal import Bytes
package import Engines
package import Keyspace
package import RaftLog

/// Keeps key versions unique when a shard loses part of its history.
///
/// The lost versions are unknown, but those of epoch `e` are below `e * epochStride`. Every forced command raises the
/// epoch, so the shard continues from that bound.
package enum KeyVersions {
    /// Must exceed the number of log entries in a shard's history.
    private static let epochStride: UInt64 = 1 << 42
    /// A restore skips this many epochs, and with them 2^48 versions.
    static let restoredEpochs: UInt64 = 64
    /// Must exceed the number of entries that the survivor of a lost quorum has missed.
    private static let recoveryMargin: UInt64 = 1 << 32
    /// The state row with the sum of the group's recovery margins.
    private static let marginKey: [UInt8] = Array("margin".utf8)
    private static let recordPrefix: [UInt8] = [GroupLayout.statePrefix, ShardRecord.prefix]

    /// A version above those of all earlier epochs.
    static func floor(ofEpoch epoch: UInt64) -> UInt64 { min(max(epoch, 1) - 1, .max / epochStride) * epochStride }

    /// Added when a shard starts service, because the lost members may have started it before.
    static func margin(in context: ApplyContext) throws(EngineError) -> UInt64 {
        number(try context.stateRow(marginKey))
    }

    /// Advances the versions in a group's snapshot for the restored cluster's `map`.
    package static func advance(in header: inout SnapshotHeader, restoredAs map: ShardMap) throws(EngineError) {
        for (index, row) in header.stateRows.enumerated() {
            guard case (let shard, var record)? = try record(row.key, row.value), record.state == .serving,
                let epoch = map.row(shard)?.epoch
            else { continue }
            record.epoch = epoch
            record.versionShift = max(
                record.versionShift.addingClamped(restoredEpochs * epochStride), floor(ofEpoch: epoch))
            header.stateRows[index].value = record.encoded
        }
    }

    /// Advances the versions of a replica in the batch that makes it its group's only member.
    package static func advanceAfterRecovery(_ layout: GroupLayout, in batch: inout StorageBatch) throws(EngineError) {
        for row in try batch.scan(
            layout.meta, lower: recordPrefix, upper: successor(ofPrefix: recordPrefix), limit: .max)
        {
            guard var record = try record(row.key, row.value)?.record else { continue }
            record.versionShift = record.versionShift.addingClamped(recoveryMargin)
            batch.put(layout.meta, row.key, record.encoded)
        }
        guard try batch.get(layout.meta, ClusterVersion.metaKey) != nil else { return }
        let key: [UInt8] = [GroupLayout.statePrefix] + marginKey
        let margin: UInt64 = number(try batch.get(layout.meta, key)).addingClamped(recoveryMargin)
        batch.put(layout.meta, key, bigEndianBytes(margin))
    }

    private static func number(_ bytes: [UInt8]?) -> UInt64 { bytes?.withUnsafeBytes { bigEndianNumber($0) } ?? 0 }

    /// Returns `nil` for other rows.
    private static func record(_ key: [UInt8], _ value: [UInt8]) throws(EngineError) -> (
        shard: ShardID, record: ShardRecord
    )? {
        guard key.starts(with: recordPrefix), key.count == recordPrefix.count + 8 else { return nil }
        do throws(CodingError) {
            return (ShardID(clamping: number(Array(key.suffix(8)))), try ShardRecord(encoded: value))
        } catch { throw .corruption(place: error.place) }
    }
}
