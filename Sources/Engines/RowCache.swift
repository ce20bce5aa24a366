internal import FlotillaCChecksum

/// Rows that were read lately, for readers of any age: each gets exactly what its own snapshot would show, or nothing
/// (decision 0042). Pure.
///
/// Writes are numbered, one at a time. A key belongs to a set of a few rows, which knows the last write that has begun to change
/// any key of it. A reader brings the last write that had ended when it began. If the set's is no later, the key has had one
/// value from then until now: the reader may take it from here, or leave it here.
package struct RowCache: Sendable {
    /// Of key and value. What is longer costs more to send than to find.
    package static let rowBytesMax = 2 << 10
    private static let ways = 16
    /// What two arrays take beside their bytes.
    private static let rowOverhead = 80

    fileprivate struct Row: Sendable {
        var family: FamilyID
        var key: [UInt8]
        var value: [UInt8]?

        var bytes: Int { key.count + (value?.count ?? 0) + RowCache.rowOverhead }
    }

    fileprivate struct RowSet: Sendable {
        var changedBy: UInt64 = 0
        /// Part of each row's hash, so that other rows needn't be looked at; 0: there is none.
        var tags = SIMD16<UInt16>.zero
    }

    /// The cache's memory. Building or freeing it takes milliseconds, so its owner does both without holding a lock.
    package struct Table: Sendable {
        fileprivate var sets: [RowSet] = []
        fileprivate var rows: [Row?] = []

        fileprivate init() {}

        package init(bytesMax: Int) {
            sets = Array(repeating: RowSet(), count: max(1, bytesMax / 200 / RowCache.ways))
            rows = Array(repeating: nil, count: sets.count * RowCache.ways)
        }
    }

    private let bytesMax: Int
    private let seed: UInt64
    /// Empty until a reader installs a table, so that writes cost nothing on a replica without reads.
    private var sets: [RowSet] = []
    private var rows: [Row?] = []
    /// Goes round, and takes rows out where room is needed.
    private var hand = 0
    private var begun: UInt64 = 0
    /// The table has not seen the writes up to this one, so it counts as having changed every set.
    private var installedAt: UInt64 = 0
    /// The last write that has ended: what a reader brings. It asks before it takes its snapshot.
    package private(set) var written: UInt64 = 0
    package private(set) var bytes = 0

    /// - Parameter bytesMax: of rows; the table takes an eighth as much again.
    package init(bytesMax: Int, seed: UInt64) {
        self.bytesMax = bytesMax
        self.seed = seed
    }

    private func place(_ family: FamilyID, _ key: UnsafeRawBufferPointer) -> (set: Int, tag: UInt16) {
        let hash = flotilla_hash128(key.baseAddress, key.count, seed &+ family.rawValue)
        let set = hash.low.multipliedFullWidth(by: UInt64(sets.count)).high
        return (Int(set), max(1, UInt16(truncatingIfNeeded: hash.high)))
    }

    /// A set has a tag once.
    private func slot(_ set: Int, _ tag: UInt16) -> Int? {
        let tags = sets[set].tags
        return withUnsafeBytes(of: tags) { $0.assumingMemoryBound(to: UInt16.self).firstIndex(of: tag) }
            .map { set * Self.ways + $0 }
    }

    // MARK: - Readers

    /// `nil`: it isn't known. `.some(nil)`: the key is absent.
    package func find(_ family: FamilyID, _ key: [UInt8], asOf write: UInt64) -> [UInt8]?? {
        guard !sets.isEmpty, installedAt <= write else { return nil }
        let (set, tag) = key.withUnsafeBytes { place(family, $0) }
        guard sets[set].changedBy <= write, let slot = slot(set, tag), let row = rows[slot], row.family == family,
            row.key == key
        else { return nil }
        return .some(row.value)
    }

    /// Offers what a snapshot has shown.
    package mutating func keep(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?, asOf write: UInt64) {
        let row = Row(family: family, key: key, value: value)
        guard row.bytes <= min(bytesMax, Self.rowBytesMax + Self.rowOverhead) else { return }
        guard !sets.isEmpty, installedAt <= write else { return }
        let (set, tag) = key.withUnsafeBytes { place(family, $0) }
        guard sets[set].changedBy <= write else { return }
        while bytes + row.bytes > bytesMax { remove(advanceHand()) }
        let slot = slot(set, tag) ?? slot(set, 0) ?? set * Self.ways + advanceHand() % Self.ways
        remove(slot)
        rows[slot] = row
        sets[set].tags[slot % Self.ways] = tag
        bytes += row.bytes
    }

    private mutating func advanceHand() -> Int {
        hand = (hand + 1) % rows.count
        return hand
    }

    private mutating func remove(_ slot: Int) {
        bytes -= rows[slot]?.bytes ?? 0
        rows[slot] = nil
        sets[slot / Self.ways].tags[slot % Self.ways] = 0
    }

    package var hasTable: Bool { !sets.isEmpty }

    /// Exchanges the cache's table with a new one. The cache keeps no rows without a table.
    package mutating func install(_ table: inout Table) {
        swap(&sets, &table.sets)
        swap(&rows, &table.rows)
        (installedAt, bytes) = (begun, 0)
    }

    package mutating func removeTable() -> Table {
        var table = Table()
        install(&table)
        return table
    }

    // MARK: - The writer

    /// Before the engine is given the batch.
    ///
    /// - Parameter unread: a family of which nothing is ever kept.
    /// - Returns: the table, if the batch invalidates all of it.
    package mutating func beginWrite(_ batch: WriteBatch, but unread: FamilyID) -> Table? {
        begun += 1
        guard !sets.isEmpty else { return nil }
        var removed: Table?
        batch.forEachOperation { (operation, key, _) throws(Never) in
            guard operation.family != unread, !sets.isEmpty else { return }
            guard operation.kind == .put || operation.kind == .delete else {
                removed = removeTable()
                return
            }
            let (set, tag) = place(operation.family, key)
            sets[set].changedBy = begun
            if let slot = slot(set, tag) { remove(slot) }
        }
        return removed
    }

    /// The engine has returned, with or without an error.
    package mutating func endWrite() { written = begun }
}
