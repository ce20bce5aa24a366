internal import Engines
internal import Keyspace
internal import RaftLog

/// The state machine's cache of a shard's history rows.
struct ShardHistory: Sendable {
    var isLoaded: Bool = false
    var state: HistoryState?
    /// The valid interests. `targets` indexes their keys.
    var interests: [WatchTarget: Interest] = [:]
    var targets: TargetIndex = TargetIndex()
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
        for row in try Self.interestRows(family, context) {
            let interest = try Interest(row: row.value)
            if interest.since >= stored.origin { set(interest, for: Interest.target(ofKey: row.key)) }
        }
        let next = try context.storage.rows(
            family, lower: HistoryRow.key(HistoryPosition(version: stored.oldestVersion)), upper: HistoryRow.end,
            reverse: true, reading: .pairs)
        guard let row = try next() else { return }
        let newest = try HistoryRow(row.key, row.value)
        (last, totalBytes) = (newest.position, max(totalBytes, newest.totalBytes))
    }

    mutating func set(_ interest: Interest?, for target: WatchTarget) {
        interests[target] = interest
        if interest == nil { targets.remove(target) } else { targets.insert(target) }
    }

    /// Without the spared rows.
    var bytes: UInt64 { totalBytes - min(totalBytes, state?.trimmedBytes ?? 0) }

    static func interestRows(_ family: FamilyID, _ context: ApplyContext) throws(EngineError) -> [(
        key: [UInt8], value: [UInt8]
    )] {
        try context.scan(family, lower: [ShardRows.interest], upper: [ShardRows.interest + 1], limit: .max)
    }
}
