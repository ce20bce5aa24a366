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
    /// The shards whose interest in the target must be created, renewed or released.
    package private(set) var outdated: [ShardID] = []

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
        guard let family = try reader.family(shard), let state = try reader.historyState(in: family),
            state.versionShift == record.versionShift, let floor = try floor(of: shard, state, family)
        else {
            guard case .register = query.kind else { return .success(HistoryPage(cursor, .expired)) }
            outdated.append(shard)
            return .success(HistoryPage(cursor, .notServed))
        }
        switch query.kind {
        case .register, .release: return .success(HistoryPage(HistoryQuery.Cursor(shard, end), .complete))
        case _ where cursor.position.version <= floor || cursor.position > end:
            return .success(HistoryPage(cursor, .expired))
        case .list(let target, let key): return .success(try list(target, after: key, cursor, family))
        case .follow where cursor.position.version <= state.gaps?.lastVersion ?? 0:
            var page = try changes(from: cursor, to: end, family)
            if page.next > cursor.position { page.lapsed += try targets(trimmedAfter: cursor.position, family) }
            return .success(page)
        case .follow, .read: return .success(try changes(from: cursor, to: end, family))
        }
    }

    /// The version after which the history can serve the query, or `nil` if its target has no interest.
    private mutating func floor(of shard: ShardID, _ state: HistoryState, _ family: FamilyID) throws(EngineError)
        -> UInt64?
    {
        guard let target = query.target else {
            return max(state.floor, state.gaps.map { min($0.lastVersion, $0.lastRemoval) } ?? 0)
        }
        guard let row = try reader.view.get(family, key: Interest.key(target)),
            case let interest = try Interest(row: row),
            interest.since >= state.origin
        else { return nil }
        let now = try reader.time(of: shard)
        if case .release = query.kind {
            if interest.isInUse(at: now, state.retention) { outdated.append(shard) }
        } else if interest.lapsesAt < now.addingClamped(state.retention.renewalThreshold) {
            outdated.append(shard)
        }
        return max(state.floor, interest.since)
    }

    /// A feed that has fallen behind continues across the gaps, for all targets but these.
    private mutating func targets(trimmedAfter position: HistoryPosition, _ family: FamilyID) throws(EngineError)
        -> [WatchTarget]
    {
        let rows = try reader.view.cursor(
            family, lower: [ShardRows.interest], upper: [ShardRows.interest + 1], reverse: false)
        var targets: [WatchTarget] = []
        while let (key, value) = try rows.next({ (Array($0), Array($1)) }) {
            guard try Interest(row: value).since >= position.version else { continue }
            targets.append(Interest.target(ofKey: key))
            bytesLeft -= key.count
        }
        return targets
    }

    private mutating func changes(from cursor: HistoryQuery.Cursor, to end: HistoryPosition, _ family: FamilyID)
        throws(EngineError) -> HistoryPage
    {
        guard cursor.position < end else { return HistoryPage(cursor, .complete) }
        var page = HistoryPage(cursor, .partial)
        guard bytesLeft > 0 else { return page }
        let target = query.target
        var entryBytes = 0
        let rows = try reader.view.cursor(
            family, lower: HistoryRow.key(cursor.position), upper: HistoryRow.end, reverse: false)
        while let (key, value) = try rows.next({ (Array($0), Array($1)) }) {
            let row = try HistoryRow(key, value)
            if row.position >= page.next {
                guard bytesLeft > 0 else { return page }
                entryBytes = 0
            }
            page.next = HistoryPosition(version: row.position.version.addingClamped(1))
            bytesLeft -= row.bytes
            if let kind = row.kind.event {
                guard row.key.withUnsafeBytes({ target?.covers($0) ?? true }) else { continue }
                entryBytes += row.bytes
                guard entryBytes <= Self.entryBytesMax else { return HistoryPage(cursor, .expired) }
                page.events.append(
                    WatchEvent(
                        kind, key: Array(row.key), value: Array(row.value), collection: row.type.collectionName,
                        at: row.position))
            } else if row.kind == .lapse {
                guard target == nil else { continue }
                let affected = Interest.target(ofKey: Array(row.key))
                if row.value.isEmpty { page.lapsed.append(affected) } else { page.released.append(affected) }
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
