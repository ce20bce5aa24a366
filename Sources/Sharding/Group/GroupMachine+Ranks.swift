internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Completes the rank counts of sorted sets in `passTime` entries.
///
/// A shard with collections from before cluster version 4 is searched once for large sorted sets. Each of them, and
/// each set that a write leaves incomplete, has a `KeyRows.uncounted` row until its counts are complete.
extension GroupMachine {
    private static let setsPerEntryMax: Int = 64

    mutating func scheduleCounting(
        of key: some Collection<UInt8>, _ shard: ShardID, _ family: FamilyID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        try setRow(shard, family, [KeyRows.uncounted] + key, [], at: index, in: &context)
    }

    mutating func countRanks(
        _ shard: ShardID, within budget: inout RowBudget, at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        guard version.supports(.collectionMaintenance), !budget.isSpent,
            let family = context.families[ShardRecord.family(shard)], try mayHoldCollections(shard, family, in: context)
        else { return }
        let place = Place(shard: shard, family: family, index: index, now: 0, version: 0)
        let scheduled = try context.scan(
            family, lower: [KeyRows.uncounted], upper: [KeyRows.uncounted + 1], limit: Self.setsPerEntryMax)
        for row in scheduled where !budget.isSpent {
            let key = Array(row.key.dropFirst())
            var record = KeyRecord(row: try context.get(family, KeyRows.userKey(key)) ?? [])
            budget.bytes -= record.value.count
            if record.needsRankCounts {
                let rows = try AppliedRows.countRanks(of: &record, rowsLeft: &budget.rows, at: place, context)
                try storeElements(rows, at: place, &context)
                try setKey(key, record, of: shard, in: family, at: index, &context)
            }
            if !record.needsRankCounts { try setRow(shard, family, row.key, nil, at: index, in: &context) }
        }
        let start = try context.get(family, [KeyRows.rankSearch]) ?? [KeyRows.user]
        guard !start.isEmpty, !budget.isSpent else { return }
        let (found, next) = try Self.findUncountedSets(from: start, in: family, within: &budget, context)
        for row in found { try scheduleCounting(of: row.dropFirst(), shard, family, at: index, &context) }
        try setRow(shard, family, [KeyRows.rankSearch], next, at: index, in: &context)
    }

    /// `next` is empty after the last key.
    @inline(never)
    private static func findUncountedSets(
        from start: [UInt8], in family: FamilyID, within budget: inout RowBudget, _ context: ApplyContext
    ) throws(EngineError) -> (found: [[UInt8]], next: [UInt8]) {
        let next = try context.storage.rows(
            family, lower: start, upper: [KeyRows.user + 1], reverse: false, reading: .pairs)
        var found: [[UInt8]] = []
        while let row = try next() {
            guard !budget.isSpent else { return (found, row.key) }
            (budget.rows, budget.bytes) = (budget.rows - 1, budget.bytes - row.value.count)
            if KeyRows.type(ofFlags: row.value.first) == .sortedSet, KeyRecord(row: row.value).needsRankCounts {
                found.append(row.key)
            }
        }
        return (found, [])
    }
}

extension GroupReader {
    /// Whether a `passTime` entry would search for sorted sets or count their ranks.
    func hasUncountedSets(in family: FamilyID) throws(EngineError) -> Bool {
        guard try view.get(family, key: [KeyRows.lastCollection]) != nil,
            try ClusterVersion(of: layout, in: view).supports(.collectionMaintenance)
        else { return false }
        guard try view.get(family, key: [KeyRows.rankSearch]) == [] else { return true }
        let scheduled = try view.cursor(
            family, lower: [KeyRows.uncounted], upper: [KeyRows.uncounted + 1], reverse: false)
        return try scheduled.next { _, _ in true } ?? false
    }
}
