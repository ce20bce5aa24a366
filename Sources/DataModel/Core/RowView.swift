internal import Bytes
internal import Keyspace

/// Returns the next row, or `nil` at the end.
public typealias RowScan = () throws -> (key: [UInt8], value: [UInt8])?

/// Stored rows at one point in time.
public protocol RowSource: AnyObject {
    func row(_ key: [UInt8]) throws -> [UInt8]?
    /// Iterates over the rows of `lower..<upper`. With `keysOnly`, the values may be empty.
    func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan
    /// The time by which keys expire, in Unix milliseconds.
    func time() throws -> UInt64
}

/// The state of a key that a transaction has accessed.
public struct AccessedKey {
    public let key: [UInt8]
    /// `nil` if the key is absent or has expired.
    public fileprivate(set) var record: KeyRecord?
    /// The source has a row for the key, which may have expired.
    public let isStored: Bool
    public let storedExpiry: UInt64?
    /// The element prefix of the stored row, if it is a collection.
    var storedElements: [UInt8]?
    /// The stored row had expired when the transaction began.
    public fileprivate(set) var wasExpired: Bool = false
    public fileprivate(set) var isChanged: Bool = false
    /// The key had expired, and its row is to be removed.
    public fileprivate(set) var isPurged: Bool = false
    /// It was changed by something other than a renewal.
    public fileprivate(set) var isWritten: Bool = false
    /// The latest expiry that a renewal asked for.
    public fileprivate(set) var renewedUntil: UInt64?
}

/// The keys as a command sees them: expired keys are absent, and earlier commands of the transaction are visible.
///
/// Writes are buffered, so an abort needs no rollback.
public struct RowView {
    /// A scan ends after this many bytes, once it has found a key.
    private static let scanBytesMax: Int = 1 << 20
    private static let scanPageKeys: Int = 256
    /// The cost of visiting a key in a scan, even an expired one.
    private static let visitBytes: Int = 64

    private let source: any RowSource
    /// The version of written keys.
    private let version: UInt64
    /// False for point reads, which need not remember their keys.
    private let isBuffered: Bool
    private var positions: RowMap<Int> = .init()
    /// In the order of first access.
    private(set) var keys: [AccessedKey] = []
    /// `nil` until a command has needed the time.
    private(set) var time: UInt64?
    /// The earliest expiry of the live records that were read.
    private(set) var nextExpiry: UInt64?
    /// If set, keys expire by this time at the latest, while new TTLs still count from `now`.
    var scriptTime: UInt64?
    let budget: RequestBudget
    private var elementRows: ElementRows?
    /// `nil` unless keyspace notifications are enabled. That differs between replicas, so it must affect nothing else.
    var events: [KeyspaceEvent]?

    init(_ source: any RowSource, version: UInt64, isBuffered: Bool, _ budget: RequestBudget) {
        (self.source, self.version, self.isBuffered, self.budget) = (source, version, isBuffered, budget)
    }

    /// A view of the same source without this one's writes.
    var blank: RowView { RowView(source, version: version, isBuffered: isBuffered, budget) }

    var elements: ElementRows {
        mutating get {
            let rows: ElementRows = elementRows ?? ElementRows(source, budget)
            elementRows = rows
            return rows
        }
    }

    /// A key that expired after `scriptTime` would be live again, although a client may have seen it absent.
    var revivesKey: Bool {
        guard let scriptTime, let time else { return false }
        return keys.contains { key in
            key.storedExpiry.map { scriptTime < $0 && $0 <= time } == true && key.record?.unlessOver(at: time) != nil
        }
    }

    /// Discards the collections that no key refers to any more, and returns all changed element rows.
    mutating func finishElements() throws -> [(key: [UInt8], value: [UInt8]?)] {
        if let elementRows, !elementRows.dueForMaintenance.isEmpty {
            try budget.maintaining { try maintainCollections(elementRows) }
        }
        var replaced: [[UInt8]] = []
        for key in keys where key.isChanged {
            if let prefix = key.storedElements, prefix != key.record?.elementPrefix { replaced.append(prefix) }
        }
        guard elementRows != nil || !replaced.isEmpty else { return [] }
        return try elements.finish(replaced: replaced) { [keys] in Set(keys.compactMap { $0.record?.elementPrefix }) }
    }

    /// Runs once per transaction, because a scan between its commands would sort the buffered writes again.
    private mutating func maintainCollections(_ elements: ElementRows) throws {
        for index in keys.indices where keys[index].isChanged {
            guard let record = keys[index].record, let added = elements.dueForMaintenance[record.elementPrefix ?? []]
            else { continue }
            let type = record.type == .sortedSet ? SortedSetValue.self : MemberTable.self
            let table = try type.init(keys[index].key, record, in: elements)
            try table.maintain(added: added)
            keys[index].record?.value = table.record?.value ?? record.value
        }
    }

    /// All live keys with a prefix, in order.
    mutating func liveKeys(prefix: [UInt8]) throws -> [[UInt8]] {
        let (lower, now): ([UInt8], UInt64) = (KeyRows.userKey(prefix), try expiryTime())
        let next: RowScan = try elements.scan(from: lower, to: successor(ofPrefix: lower) ?? lower)
        var found: Set<[UInt8]> = []
        while let row = try next() {
            if let expiry = KeyRows.end(ofRecord: row.value) {
                guard expiry > now else { continue }
                nextExpiry = min(nextExpiry ?? .max, expiry)
            }
            try elements.retain(row.key.count)
            found.insert(Array(row.key.dropFirst()))
        }
        for accessed in keys where accessed.key.starts(with: prefix) {
            if accessed.record == nil { found.remove(accessed.key) } else { found.insert(accessed.key) }
        }
        return found.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Visits the live keys with a prefix that follow `start`, in order, until `body` returns false.
    ///
    /// Unlike `liveKeys`, whose charges are frozen, it keeps no stored key in memory.
    mutating func visitKeys(prefix: [UInt8], after start: [UInt8], _ body: ([UInt8], ValueType) throws -> Bool) throws {
        let lower = KeyRows.userKey(start.lexicographicallyPrecedes(prefix) ? prefix : start + [0])
        guard let upper = successor(ofPrefix: KeyRows.userKey(prefix)), lower.lexicographicallyPrecedes(upper)
        else { return }
        let (now, created) = (try expiryTime(), try createdRows(from: lower, to: upper))
        let next: RowScan = overlay(created[...], on: try elements.scan(from: lower, to: upper), reverse: false) { _ in
            []
        }
        while let row = try next() {
            let key = Array(row.key.dropFirst())
            var type: ValueType? = KeyRows.type(ofFlags: row.value.first)
            if let index = keys.first?.key == key ? 0 : positions[key] {
                type = keys[index].record?.type
            } else if let expiry = KeyRows.end(ofRecord: row.value) {
                guard expiry > now else { continue }
                nextExpiry = min(nextExpiry ?? .max, expiry)
            }
            if let type, try !body(key, type) { return }
        }
    }

    /// The row keys in `lower..<upper` that only this transaction has, in order.
    private func createdRows(from lower: [UInt8], to upper: [UInt8]) throws -> [[UInt8]] {
        try budget.charge(work: keys.count / 4)
        var created: [[UInt8]] = []
        for index in keys.indices where !keys[index].isStored && keys[index].isChanged {
            let row = KeyRows.userKey(keys[index].key)
            try budget.charge(work: row.count)
            if !row.lexicographicallyPrecedes(lower), row.lexicographicallyPrecedes(upper) { created.append(row) }
        }
        return created.sorted { $0.lexicographicallyPrecedes($1) }
    }

    mutating func now() throws -> UInt64 {
        let now: UInt64 = try time ?? source.time()
        time = now
        return now
    }

    /// A key that expires at this time or earlier is absent.
    mutating func expiryTime() throws -> UInt64 { min(try now(), scriptTime ?? .max) }

    mutating func record(_ key: [UInt8]) throws -> KeyRecord? {
        guard isBuffered else { return try load(key).record }
        let index: Int = try position(of: key)
        return keys[index].record
    }

    mutating func notify(_ name: String, _ eventClass: NotificationFlags, _ key: [UInt8]) {
        events?.append(KeyspaceEvent(name, eventClass, key: key))
    }

    /// Replaces a record, or deletes the key.
    mutating func store(_ record: KeyRecord?, at key: [UInt8]) throws {
        let index: Int = try position(of: key)
        keys[index].record = record
        markChanged(index)
    }

    /// Changes a record in place. `body` must leave it unchanged if it returns a failure.
    mutating func update(_ key: [UInt8], event: String?, _ body: (inout KeyRecord?) -> CommandResult) throws
        -> CommandResult
    {
        let index: Int = try position(of: key)
        let oldBytes: Int = keys[index].record?.value.count ?? 0
        let isNew = keys[index].record == nil
        let result: CommandResult = body(&keys[index].record)
        if result.succeeded {
            markChanged(index)
            if isNew { notify("new", .newKey, key) }
            if let event { notify(event, .string, key) }
        }
        budget.recordBytes += max(0, (keys[index].record?.value.count ?? 0) - oldBytes)
        return result
    }

    /// Keeps a live key at least until `expiry`, without a new version.
    mutating func renew(_ key: [UInt8], until expiry: UInt64?) throws {
        let index = try position(of: key)
        guard let old = keys[index].record?.end else { return }
        keys[index].record?.end = expiry.map { max($0, old) }
        keys[index].renewedUntil = max(keys[index].renewedUntil ?? 0, expiry ?? .max)
        keys[index].isChanged = true
    }

    /// Removes the key's row if it has expired.
    mutating func purge(_ key: [UInt8]) throws {
        let index: Int = try position(of: key)
        keys[index].isPurged = keys[index].isStored && keys[index].record == nil && !keys[index].isChanged
    }

    /// The first live keys with a prefix in `start..<end`. An empty `end` is unbounded.
    mutating func scan(prefix: [UInt8], from start: [UInt8], to end: [UInt8], limit: Int) throws -> [KvPair] {
        var lower: [UInt8] = start.lexicographicallyPrecedes(prefix) ? prefix : start
        guard var upper = successor(ofPrefix: prefix) else { return [] }
        if !end.isEmpty, end.lexicographicallyPrecedes(upper) { upper = end }
        let costMax: Int = budget.recordBytes + Self.scanBytesMax
        let created = keys.filter { !$0.isStored }.map { $0.key }
        var pairs: [KvPair] = []
        while lower.lexicographicallyPrecedes(upper) {
            let next: RowScan = try source.rows(
                from: KeyRows.userKey(lower), to: KeyRows.userKey(upper), reverse: false, keysOnly: true)
            var stored: [[UInt8]] = []
            while stored.count < Self.scanPageKeys, let row = try next() { stored.append(Array(row.key.dropFirst())) }
            let pageEnd: [UInt8] = stored.count < Self.scanPageKeys ? upper : (stored.last ?? []) + [0]
            let buffered: [[UInt8]] = created.filter {
                !$0.lexicographicallyPrecedes(lower) && $0.lexicographicallyPrecedes(pageEnd)
            }
            let page = buffered.isEmpty ? stored : Set(stored + buffered).sorted { $0.lexicographicallyPrecedes($1) }
            for key in page {
                guard pairs.count < limit, budget.recordBytes < costMax || pairs.isEmpty,
                    budget.recordBytes <= Limits.transactionBytesMax
                else {
                    return pairs
                }
                budget.recordBytes += Self.visitBytes
                if let record = try record(key) {
                    pairs.append(KvPair(key: key, value: record.type == .string ? record.value : []))
                }
            }
            lower = pageEnd
        }
        return pairs
    }

    private mutating func markChanged(_ index: Int) {
        keys[index].record?.version = version
        keys[index].isChanged = true
        keys[index].isWritten = true
    }

    private mutating func position(of key: [UInt8]) throws -> Int {
        // Most transactions have one key, and need no hash table.
        if !keys.isEmpty {
            if keys[0].key == key { return 0 }
            if let index = positions[key] { return index }
            positions.set(key, keys.count)
        }
        keys.append(try load(key))
        return keys.count - 1
    }

    private mutating func load(_ key: [UInt8]) throws -> AccessedKey {
        guard let row = try source.row(KeyRows.userKey(key)) else {
            return AccessedKey(key: key, record: nil, isStored: false, storedExpiry: nil)
        }
        budget.recordBytes += row.count + RequestBudget.cost(ofKey: key)
        let expiry: UInt64? = KeyRows.end(ofRecord: row)
        var isLive: Bool = true
        if let expiry {
            isLive = try expiry > expiryTime()
            if isLive { nextExpiry = min(nextExpiry ?? .max, expiry) }
        }
        return AccessedKey(
            key: key, record: isLive ? KeyRecord(row: row) : nil, isStored: true, storedExpiry: expiry,
            storedElements: KeyRows.elementPrefix(ofRecord: row), wasExpired: !isLive)
    }
}
