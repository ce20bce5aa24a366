internal import Engines
internal import Keyspace
internal import RaftLog

/// The state machine's cache of a shard's history rows.
struct ShardHistory: Sendable {
    var isLoaded: Bool = false
    var state: HistoryState?
    var interests: TargetIndex = TargetIndex()
    /// The position and the `totalBytes` of the newest row.
    var last: HistoryPosition?
    var totalBytes: UInt64 = 0

    init() {}

    @inline(never)
    init(_ family: FamilyID?, in context: ApplyContext) throws(EngineError) {
        isLoaded = true
        guard let family, let row = try context.get(family, HistoryState.key) else { return }
        let stored = try HistoryState(row: row)
        (state, totalBytes) = (stored, stored.trimmedBytes)
        for row in try Self.interestRows(family, context) where try Interest(row: row.value).since >= stored.origin {
            interests.insert(Interest.target(ofKey: row.key))
        }
        let next = try context.storage.rows(
            family, lower: HistoryRow.key(HistoryPosition(version: stored.oldestVersion)), upper: HistoryRow.end,
            reverse: true, reading: .pairs)
        guard let row = try next() else { return }
        let newest = try HistoryRow(row.key, row.value)
        (last, totalBytes) = (newest.position, newest.totalBytes)
    }

    var bytes: UInt64 { totalBytes - min(totalBytes, state?.trimmedBytes ?? 0) }

    static func interestRows(_ family: FamilyID, _ context: ApplyContext) throws(EngineError) -> [(
        key: [UInt8], value: [UInt8]
    )] {
        try context.scan(family, lower: [ShardRows.interest], upper: [ShardRows.interest + 1], limit: .max)
    }
}

extension HistoryState {
    /// Moves past the oldest rows while they are obsolete, and returns their keys. The caller deletes them.
    @inline(never)
    mutating func trim(
        _ family: FamilyID, _ context: ApplyContext, while isObsolete: (HistoryRow, HistoryState) -> Bool
    ) throws(EngineError) -> [[UInt8]] {
        let next = try context.storage.rows(
            family, lower: HistoryRow.key(HistoryPosition(version: oldestVersion)), upper: HistoryRow.end,
            reverse: false, reading: .pairs)
        var keys: [[UInt8]] = []
        while let stored = try next(), case let row = try HistoryRow(stored.key, stored.value), isObsolete(row, self) {
            keys.append(stored.key)
            (oldestVersion, trimmedBytes) = (row.position.version, row.totalBytes)
            floor = max(floor, oldestVersion)
        }
        return keys
    }
}
