internal import Bytes
package import Engines
internal import FlotillaDataModel
package import Keyspace
internal import RaftLog

/// Estimates a shard's key count from the exact number of its keys in a fixed sample of all possible keys.
///
/// An exact counter would add a read to every put. This one adds it to one put in `ratio`.
struct KeySample: Equatable {
    static let ratio: UInt64 = 64
    /// The keys from before cluster version 3 that each sampled write examines.
    static let backfillKeys: Int = 1_024

    var count: UInt64 = 0
    /// The first row that is not yet counted. Empty once all are.
    var frontier: [UInt8] = [KeyRows.user]

    init(row: [UInt8]?) {
        guard let row else { return }
        (count, frontier) = (row.withUnsafeBytes { bigEndianNumber($0) } ?? 0, Array(row.dropFirst(8)))
    }

    var row: [UInt8] { bigEndianBytes(count) + frontier }

    /// The multiplication breaks the CRC's linearity, which would bias the sample of similar keys.
    static func includes(_ key: UnsafeRawBufferPointer) -> Bool {
        crc32c(key) &* 0x9e37_79b1 <= UInt32.max / UInt32(ratio)
    }
}

extension GroupMachine {
    /// Call it before a key's row is written or deleted.
    mutating func sample(
        _ key: UnsafeRawBufferPointer, exists: Bool, _ shard: ShardID, _ family: FamilyID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        guard version >= .v3, KeySample.includes(key) else { return }
        let before: KeySample = KeySample(row: try context.get(family, [KeyRows.sample]))
        var sample: KeySample = before
        if !sample.frontier.isEmpty {
            let rows: [[UInt8]] = try context.scan(
                family, lower: sample.frontier, upper: [KeyRows.user + 1], limit: KeySample.backfillKeys, reading: .keys
            ).map { $0.key }
            sample.count += UInt64(rows.count { $0.dropFirst().withUnsafeBytes(KeySample.includes) })
            sample.frontier = rows.count < KeySample.backfillKeys ? [] : rows[rows.count - 1] + [0]
        }
        let row: [UInt8] = KeyRows.userKey(Array(key))
        if sample.frontier.isEmpty || row.lexicographicallyPrecedes(sample.frontier),
            try (context.get(family, row) != nil) != exists
        {
            sample.count = exists ? sample.count + 1 : max(sample.count, 1) - 1
        }
        if sample != before { try setRow(shard, family, [KeyRows.sample], sample.row, at: index, in: &context) }
    }
}

extension GroupReader {
    /// `nil` until the sample covers the whole shard.
    package func estimatedKeys(in family: FamilyID) throws(EngineError) -> UInt64? {
        let sample: KeySample = KeySample(row: try view.get(family, key: [KeyRows.sample]))
        return sample.frontier.isEmpty ? sample.count &* KeySample.ratio : nil
    }

    /// Counts a shard's live keys and their bytes. It stops after `rowsMax` rows or `bytesMax` bytes.
    package func countKeys(of shard: ShardID, rowsMax: Int, bytesMax: UInt64) throws(EngineError) -> (
        keys: UInt64, bytes: UInt64, isComplete: Bool
    ) {
        guard let family = try family(shard) else { return (0, 0, true) }
        let now: Milliseconds = try time(of: shard)
        var (rows, keys, bytes, isComplete): (Int, UInt64, UInt64, Bool) = (0, 0, 0, true)
        try view.scan(family, lower: [KeyRows.user], upper: [KeyRows.user + 1]) { key, value in
            isComplete = rows < rowsMax && bytes < bytesMax
            rows += 1
            if KeyRows.end(ofRecord: value) ?? .max > now { keys += 1 }
            bytes += UInt64(key.count - 1 + KeyRows.value(ofRecord: value).count)
            return isComplete
        }
        return (keys, bytes, isComplete)
    }
}
