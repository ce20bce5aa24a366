internal import Bytes
package import Engines
internal import FlotillaDataModel
package import Keyspace
internal import RaftLog

/// Evaluates a `HistoryQuery` on one snapshot, shard by shard.
package struct HistoryReader {
    /// The changes of one entry must fit into one gRPC message.
    private static let entryBytesMax: Int = Limits.transactionBytesMax + (1 << 20)

    private let reader: GroupReader
    private let query: HistoryQuery
    private let applied: LogIndex
    /// Rows count whether or not they match the target.
    private var bytesLeft: Int
    /// The shards whose interest in the target must be created or renewed.
    package private(set) var unregistered: [ShardID] = []

    package init(_ query: HistoryQuery, _ reader: GroupReader, bytesMax: Int) throws(EngineError) {
        (self.query, self.reader, bytesLeft) = (query, reader, bytesMax)
        applied = try reader.applied().position.index
    }

    package mutating func page(at cursor: HistoryQuery.Cursor) throws(EngineError) -> Result<HistoryPage, KeyRefusal> {
        let shard = cursor.shard
        guard let record = try reader.record(shard), record.state == .serving else {
            return try reader.serving(shard).map { _ in HistoryPage(cursor, .notServed) }
        }
        let end = HistoryPosition(version: record.version(at: applied).addingClamped(1))
        guard let family = try reader.family(shard), let floor = try floor(of: shard, record, family) else {
            guard case .register = query.kind else { return .success(HistoryPage(cursor, .expired)) }
            unregistered.append(shard)
            return .success(HistoryPage(cursor, .notServed))
        }
        if case .register = query.kind { return .success(HistoryPage(HistoryQuery.Cursor(shard, end), .complete)) }
        guard cursor.position.version > floor, cursor.position <= end else {
            return .success(HistoryPage(cursor, .expired))
        }
        if case .list(let target, let key) = query.kind {
            return .success(try list(target, after: key, cursor, family))
        }
        return .success(try changes(from: cursor, to: end, family))
    }

    /// The version after which all changes of the query are recorded, or `nil` if none are.
    private mutating func floor(of shard: ShardID, _ record: ShardRecord, _ family: FamilyID) throws(EngineError)
        -> UInt64?
    {
        guard let state = try reader.historyState(in: family), state.versionShift == record.versionShift else {
            return nil
        }
        guard let target = query.target else { return state.floor }
        guard let row = try reader.view.get(family, key: Interest.key(target)),
            case let interest = try Interest(row: row),
            interest.since >= state.origin
        else { return nil }
        if try interest.lapsesAt < reader.time(of: shard).addingClamped(state.retention.renewalThreshold) {
            unregistered.append(shard)
        }
        return max(state.floor, interest.since)
    }

    private mutating func changes(from cursor: HistoryQuery.Cursor, to end: HistoryPosition, _ family: FamilyID)
        throws(EngineError) -> HistoryPage
    {
        guard cursor.position < end else { return HistoryPage(cursor, .complete) }
        var page = HistoryPage(cursor, .partial)
        guard bytesLeft > 0 else { return page }
        let target = query.target
        let rows = try reader.view.cursor(
            family, lower: HistoryRow.key(cursor.position), upper: HistoryRow.end, reverse: false)
        while let (key, value) = try rows.next({ (Array($0), Array($1)) }) {
            let row = try HistoryRow(key, value)
            if row.position.sequence == 0 {
                guard bytesLeft > 0 else { return page }
            }
            page.next = HistoryPosition(version: row.position.version.addingClamped(1))
            bytesLeft -= row.key.count + row.value.count + HistoryRow.overheadBytes
            guard bytesLeft > -Self.entryBytesMax else { return HistoryPage(cursor, .expired) }
            if let kind = row.kind.event {
                guard row.key.withUnsafeBytes({ target?.covers($0) ?? true }) else { continue }
                page.events.append(
                    WatchEvent(
                        kind, key: Array(row.key), value: Array(row.value), collection: row.type.collectionName,
                        at: row.position))
            } else if row.kind == .lapse {
                if target == nil { page.lapsed.append(Interest.target(ofKey: Array(row.key))) }
            } else if let lastKept = row.value.withUnsafeBytes({ bigEndianNumber($0) }),
                cursor.position > HistoryPosition(version: lastKept.addingClamped(1))
            {
                return HistoryPage(cursor, .expired)
            }
        }
        (page.status, page.next) = (.complete, end)
        return page
    }

    /// A key that has changed since the cursor is left to the history, so pages from different snapshots fit together.
    private mutating func list(
        _ target: WatchTarget, after last: [UInt8], _ cursor: HistoryQuery.Cursor, _ family: FamilyID
    )
        throws(EngineError) -> HistoryPage
    {
        var page = HistoryPage(cursor, .complete)
        let (first, now) = (KeyRows.userKey(target.bytes), try reader.time(of: cursor.shard))
        let lower = last.lexicographicallyPrecedes(target.bytes) ? first : KeyRows.userKey(last) + [0]
        guard let upper = target.isPrefix ? successor(ofPrefix: first) : first + [0],
            lower.lexicographicallyPrecedes(upper)
        else { return page }
        let rows = try reader.view.cursor(family, lower: lower, upper: upper, reverse: false)
        page.lastKey = last
        while bytesLeft > 0 {
            guard let (key, record) = try rows.next({ (Array($0.dropFirst()), KeyRecord(row: Array($1))) }) else {
                return page
            }
            bytesLeft -= key.count + record.value.count + HistoryRow.overheadBytes
            page.lastKey = key
            guard record.version < cursor.position.version, record.unlessOver(at: now) != nil else { continue }
            page.events.append(
                WatchEvent(
                    .put, key: key, value: record.type == .string ? record.value : [],
                    collection: record.type.collectionName,
                    at: HistoryPosition(version: record.version), isInitial: true))
        }
        page.status = .partial
        return page
    }
}

extension GroupReader {
    func historyState(in family: FamilyID) throws(EngineError) -> HistoryState? {
        try view.get(family, key: HistoryState.key).map(HistoryState.init(row:))
    }

    /// Whether a served shard has interests or history rows.
    package func hasHistory() throws(EngineError) -> Bool {
        for (shard, record) in try records().sorted(by: { $0.key < $1.key }) where record.state == .serving {
            if let family = try family(shard), try historyState(in: family) != nil { return true }
        }
        return false
    }
}
