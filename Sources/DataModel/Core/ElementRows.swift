internal import Bytes
internal import Keyspace

/// The element rows of all collections, as one transaction sees them. Writes are buffered.
final class ElementRows {
    /// A deleted collection with more rows is removed in the background.
    private static let inlineRowsMax: Int = 32
    private static let inlineCollectionsMax: Int = 64

    private let source: any RowSource
    let budget: RequestBudget
    @exclusivity(unchecked) private var writes: RowMap<[UInt8]?> = RowMap()
    private var created: [[UInt8]] = []
    /// The IDs of the created collections are consecutive.
    private var firstCreatedID: UInt64 = 0
    private var emptied: Set<[UInt8]> = []
    /// The prefixes of the collections that `RowView` maintains at the end of the transaction, with their new members.
    var dueForMaintenance: [[UInt8]: Int] = [:]
    /// All writes, and those since the last scan, which the next one must sort in.
    @exclusivity(unchecked) private var writeCount: Int = 0
    @exclusivity(unchecked) private var unsortedCount: Int = 0

    init(_ source: any RowSource, _ budget: RequestBudget) { (self.source, self.budget) = (source, budget) }

    func charge(_ bytes: Int) throws { try budget.charge(work: bytes) }

    /// Accounts for an element that stays in memory.
    func retain(_ bytes: Int) throws { try budget.charge(memory: bytes) }

    /// Makes space for so many more writes.
    func reserve(_ count: Int) { writes.reserve(count) }

    func get(_ key: [UInt8]) throws -> [UInt8]? {
        let value: [UInt8]? =
            if let written = writes[key] { written } else if isCreated(key) { nil } else { try source.row(key) }
        try charge(key.count + (value?.count ?? 0))
        return value
    }

    /// Whether the key belongs to a collection that this transaction has created, of which the source has no rows.
    private func isCreated(_ key: [UInt8]) -> Bool {
        guard !created.isEmpty, key.count > 8, key[0] == KeyRows.element else { return false }
        return key.dropFirst().leadingNumber &- firstCreatedID < UInt64(created.count)
    }

    func set(_ key: [UInt8], _ value: [UInt8]?) throws {
        try charge(key.count + (value?.count ?? 0))
        try retain(key.count + (value?.count ?? 0))
        writes.set(key, value)
        (writeCount, unsortedCount) = (writeCount + 1, unsortedCount + 1)
    }

    func scan(from lower: [UInt8], to upper: [UInt8], reverse: Bool = false, keysOnly: Bool = false) throws -> RowScan {
        try charge(32 * RequestBudget.rowOverhead + writeCount * min(exchange(&unsortedCount, with: 0), 256) / 128)
        let next: RowScan = try merged(from: lower, to: upper, reverse: reverse, keysOnly: keysOnly)
        return {
            guard let row = try next() else { return nil }
            try self.charge(row.key.count + (keysOnly ? 0 : row.value.count))
            return row
        }
    }

    private func merged(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
        let stored: RowScan =
            isCreated(lower) && upper.starts(with: lower.prefix(9))
            ? { nil } : try source.rows(from: lower, to: upper, reverse: reverse, keysOnly: keysOnly)
        let written = writes.positions(from: lower, to: upper)
        guard !written.isEmpty else { return stored }
        let charged: RowScan = { [budget] in
            guard let row = try stored() else { return nil }
            try budget.charge(merged: row.key.count + (keysOnly ? 0 : row.value.count))
            return row
        }
        return overlay(written, on: charged, reverse: reverse) { position in
            self.writes.key(at: position)
        } value: { position in
            // Skipping the transaction's own deletes is work too.
            self.budget.work += 4 * RequestBudget.rowOverhead
            return self.writes.value(at: position)
        }
    }

    // MARK: - Collection lifecycle

    /// Returns an element prefix that the shard has never used.
    func allocate() throws -> [UInt8] {
        let id: [UInt8] = bigEndianBytes((try get([KeyRows.lastCollection])?.leadingNumber ?? 0) &+ 1)
        try set([KeyRows.lastCollection], id)
        if created.isEmpty { firstCreatedID = id.leadingNumber }
        created.append([KeyRows.element] + id)
        return [KeyRows.element] + id
    }

    /// Returns the copy's prefix.
    func copyCollection(at prefix: [UInt8]) throws -> [UInt8] {
        let copy: [UInt8] = try allocate()
        let next: RowScan = try scan(from: prefix, to: successor(ofPrefix: prefix) ?? prefix)
        while let row = try next() { try set(copy + row.key.dropFirst(prefix.count), row.value) }
        return copy
    }

    /// The collection has no rows left.
    func markEmpty(_ prefix: [UInt8]) { emptied.insert(prefix) }

    /// Schedules the removal of all rows with a prefix, which must not be used again.
    func discard(_ prefix: [UInt8]) { writes.set(KeyRows.key(KeyRows.garbage, prefix), prefix) }

    /// Discards the created and replaced collections that are not `live`, and hands over all writes.
    func finish(replaced: [[UInt8]], live: () -> Set<[UInt8]>) throws -> [(key: [UInt8], value: [UInt8]?)] {
        if !replaced.isEmpty || !created.isEmpty {
            let kept: Set<[UInt8]> = live().union(emptied)
            for (index, prefix) in (replaced + created).filter({ !kept.contains($0) }).enumerated() {
                if index < Self.inlineCollectionsMax, let keys = try fewKeys(at: prefix) {
                    for key in keys { writes.set(key, nil) }
                } else {
                    discard(prefix)
                }
            }
        }
        return writes.takeRows()
    }

    private func fewKeys(at prefix: [UInt8]) throws -> [[UInt8]]? {
        let next: RowScan = try merged(
            from: prefix, to: successor(ofPrefix: prefix) ?? prefix, reverse: false, keysOnly: true)
        var keys: [[UInt8]] = []
        while let row = try next() {
            guard keys.count < Self.inlineRowsMax else { return nil }
            keys.append(row.key)
        }
        return keys
    }
}
