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
    /// Bounds the keys from before cluster version 3 that one sampled write or `passTime` entry examines.
    static let backfill: GroupMachine.RowBudget = GroupMachine.RowBudget(rows: 1_024, bytes: 4 << 20)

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
        guard version.supports(.keySamples), KeySample.includes(key) else { return }
        let before: KeySample = KeySample(row: try context.getUnlessLost(family, [KeyRows.sample]))
        var sample: KeySample = before
        if !sample.frontier.isEmpty { try Self.backfill(&sample, in: family, &context) }
        let row: [UInt8] = KeyRows.userKey(Array(key))
        if sample.frontier.isEmpty || row.lexicographicallyPrecedes(sample.frontier),
            try (context.getUnlessLost(family, row) != nil) != exists
        {
            sample.count = exists ? sample.count + 1 : max(sample.count, 1) - 1
        }
        if sample != before { try setRow(shard, family, [KeyRows.sample], sample.row, at: index, in: &context) }
    }

    /// Advances the first incomplete sample, because a shard may never get a sampled write.
    mutating func backfillSample(in served: [ShardID], at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        guard version.supports(.keySamples) else { return }
        for shard in served {
            guard let family = context.families[ShardRecord.family(shard)] else { continue }
            // A lost row starts again, also in a shard without keys.
            var stored: [UInt8]? = KeySample(row: nil).row
            do { stored = try context.get(family, [KeyRows.sample]) } catch { try context.acceptLoss(error) }
            var sample = KeySample(row: stored)
            guard !sample.frontier.isEmpty else { continue }
            let hasKeys = try Self.backfill(&sample, in: family, &context)
            // Another replica may have no family for an empty shard, and must choose the same shard as this one.
            guard hasKeys || stored != nil || !version.supports(.emptyShards) else { continue }
            return try setRow(shard, family, [KeyRows.sample], sample.row, at: index, in: &context)
        }
    }

    /// Returns false if no key was left to count.
    @discardableResult
    private static func backfill(_ sample: inout KeySample, in family: FamilyID, _ context: inout ApplyContext)
        throws(EngineError) -> Bool
    {
        var budget: RowBudget = KeySample.backfill
        let rows: [[UInt8]]
        do {
            rows = try keys(from: sample.frontier, to: [KeyRows.user + 1], in: family, within: &budget, context)
        } catch {
            try context.acceptLoss(error)
            // The estimate leaves out the remaining keys, because another attempt would fail too.
            sample.frontier = []
            return true
        }
        sample.count += UInt64(rows.count { $0.dropFirst().withUnsafeBytes(KeySample.includes) })
        sample.frontier = budget.isSpent ? rows[rows.count - 1] + [0] : []
        return !rows.isEmpty
    }
}

extension GroupReader {
    /// `nil` until the sample covers the whole shard.
    package func estimatedKeys(in family: FamilyID) throws(EngineError) -> UInt64? {
        guard let row = try view.get(family, key: [KeyRows.sample]) else {
            // An unreadable key counts as a key.
            return (try? hasKeys(in: family)) == false ? 0 : nil
        }
        let sample = KeySample(row: row)
        return sample.frontier.isEmpty ? sample.count &* KeySample.ratio : nil
    }

    /// The families of the served shards whose samples `passTime` entries would advance.
    package func unsampledFamilies() throws(EngineError) -> [FamilyID] {
        var families: [FamilyID] = []
        for (shard, record) in try records() where record.state == .serving {
            if let family = try family(shard), try estimatedKeys(in: family) == nil { families.append(family) }
        }
        return families
    }

    private func hasKeys(in family: FamilyID) throws(EngineError) -> Bool {
        let keys = try view.cursor(family, lower: [KeyRows.user], upper: [KeyRows.user + 1], reverse: false)
        return try keys.next { _, _ in true } ?? false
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
