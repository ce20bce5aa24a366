internal import FlotillaCChecksum

/// Recently read rows, for readers of any age. Each gets exactly the row that its own snapshot has, or nothing. Pure.
///
/// Writes are numbered, and run one at a time. A key belongs to a set of a few rows, which records the last write that
/// has begun to change one of its keys. A reader passes the last write that had ended when it began. If the set's write
/// is no later, the key has had one value since then, so the reader may use or store the row.
///
/// Every operation takes constant time: the table doubles by splitting one set per stored row, and clearing only starts a
/// new generation.
package struct RowCache: Sendable {
    /// Of key and value. A longer row costs more to send than to find.
    package static let rowBytesMax: Int = 2 << 10
    private static let ways: Int = 16
    /// The average number of rows per set at which the table starts to double.
    private static let loadMax: Int = 6
    /// The memory of two arrays besides their bytes.
    private static let rowOverhead: Int = 80
    /// Readers wait while the cache goes through a batch, so a longer one invalidates all rows instead.
    private static let operationsMax: Int = 32_768

    private struct Row: Sendable {
        var family: FamilyID
        var key: [UInt8]
        var value: [UInt8]?

        var bytes: Int { key.count + (value?.count ?? 0) + RowCache.rowOverhead }
    }

    private struct RowSet: Sendable {
        var changedBy: UInt64 = 0
        /// The rows are valid only in the current generation.
        var generation: UInt64 = 0
        /// A part of each row's hash, or 0 for a free slot. No tag occurs twice.
        var tags: SIMD16<UInt16> = .zero
    }

    private let bytesMax: Int
    private let seed: UInt64
    /// The initial size, doubled a whole number of times.
    private let setsMax: Int
    /// Empty until the first `keep`, so that writes cost nothing on a replica without reads.
    private var sets: [RowSet] = []
    private var rows: [Row?] = []
    /// The number of sets before the current doubling.
    private var base: Int
    private var rowCount: Int = 0
    /// The slot of the last eviction.
    private var hand: Int = 0
    private var generation: UInt64 = 0
    private var begun: UInt64 = 0
    /// The sets have not seen the writes up to this one, so it counts as having changed all of them.
    private var clearedAt: UInt64 = 0
    /// The last write that has ended. A reader must get it before it takes its snapshot.
    package private(set) var written: UInt64 = 0
    package private(set) var bytes: Int = 0

    /// - Parameters:
    ///   - bytesMax: of rows. The table takes up to an eighth as much again.
    ///   - setsMin: a write blocks its whole set, so even a few hot keys need many sets.
    package init(bytesMax: Int, seed: UInt64, setsMin: Int = 8_192) {
        (self.bytesMax, self.seed) = (bytesMax, seed)
        let wanted = max(1, bytesMax / 200 / Self.ways)
        let doublings = max(0, Int.bitWidth - 1 - (wanted / setsMin).leadingZeroBitCount)
        base = wanted >> doublings
        setsMax = base << doublings
    }

    private func place(_ family: FamilyID, _ key: UnsafeRawBufferPointer) -> (set: Int, tag: UInt16) {
        let hash = flotilla_hash128(key.baseAddress, key.count, seed &+ family.rawValue)
        let set = Int(hash.low % UInt64(2 * base))
        return (set < sets.count ? set : set - base, max(1, UInt16(truncatingIfNeeded: hash.high)))
    }

    private func slot(_ set: Int, _ tag: UInt16) -> Int? {
        let tags = sets[set].tags
        return withUnsafeBytes(of: tags) { $0.assumingMemoryBound(to: UInt16.self).firstIndex(of: tag) }
            .map { set * Self.ways + $0 }
    }

    // MARK: - Readers

    /// Returns `nil` for a miss, and `.some(nil)` if the key is absent.
    package func find(_ family: FamilyID, _ key: [UInt8], asOf write: UInt64) -> [UInt8]?? {
        guard !sets.isEmpty, clearedAt <= write else { return nil }
        let (set, tag) = key.withUnsafeBytes { place(family, $0) }
        guard sets[set].changedBy <= write, sets[set].generation == generation, let slot = slot(set, tag),
            let row = rows[slot], row.family == family, row.key == key
        else { return nil }
        return .some(row.value)
    }

    /// Offers a row that a snapshot has returned.
    package mutating func keep(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?, asOf write: UInt64) {
        let row = Row(family: family, key: key, value: value)
        guard row.bytes <= min(bytesMax, Self.rowBytesMax + Self.rowOverhead) else { return }
        if sets.isEmpty { createTable() }
        guard clearedAt <= write else { return }
        if sets.count < setsMax, sets.count > base || rowCount > Self.loadMax * base { splitNextSet() }
        let (set, tag) = key.withUnsafeBytes { place(family, $0) }
        guard sets[set].changedBy <= write else { return }
        if sets[set].generation != generation {
            for slot in set * Self.ways..<(set + 1) * Self.ways { remove(slot) }
            sets[set].generation = generation
        }
        while bytes + row.bytes > bytesMax { remove(advanceHand()) }
        let slot = slot(set, tag) ?? slot(set, 0) ?? set * Self.ways + advanceHand() % Self.ways
        remove(slot)
        store(row, tag, at: slot)
    }

    /// The reserved memory is not resident until sets use it.
    private mutating func createTable() {
        sets.reserveCapacity(setsMax)
        rows.reserveCapacity(setsMax * Self.ways)
        for _ in 0..<base { appendSet(RowSet()) }
        removeAll()
    }

    private mutating func appendSet(_ set: RowSet) {
        sets.append(set)
        rows.append(contentsOf: repeatElement(nil, count: Self.ways))
    }

    private mutating func splitNextSet() {
        let (old, new) = (sets.count - base, sets.count)
        appendSet(RowSet(changedBy: sets[old].changedBy, generation: sets[old].generation))
        for way in 0..<Self.ways {
            guard let row = rows[old * Self.ways + way],
                case (new, let tag) = row.key.withUnsafeBytes({ place(row.family, $0) })
            else { continue }
            remove(old * Self.ways + way)
            store(row, tag, at: new * Self.ways + way)
        }
        if sets.count == 2 * base { base = sets.count }
    }

    private mutating func advanceHand() -> Int {
        hand = (hand + 1) % rows.count
        return hand
    }

    private mutating func store(_ row: Row, _ tag: UInt16, at slot: Int) {
        rows[slot] = row
        sets[slot / Self.ways].tags[slot % Self.ways] = tag
        (bytes, rowCount) = (bytes + row.bytes, rowCount + 1)
    }

    private mutating func remove(_ slot: Int) {
        guard let row = rows[slot].take() else { return }
        sets[slot / Self.ways].tags[slot % Self.ways] = 0
        (bytes, rowCount) = (bytes - row.bytes, rowCount - 1)
    }

    // MARK: - The writer

    /// Invalidates all rows. Their memory is freed as new rows replace them.
    package mutating func removeAll() { (generation, clearedAt) = (generation + 1, begun) }

    /// Call it before the engine gets the batch.
    ///
    /// - Parameter unread: a family whose rows are never kept.
    package mutating func beginWrite(_ batch: WriteBatch, but unread: FamilyID) {
        begun += 1
        guard !sets.isEmpty else { return }
        guard batch.count <= Self.operationsMax else { return removeAll() }
        batch.forEachOperation { (operation, key, _) throws(Never) in
            guard operation.family != unread else { return }
            guard operation.isPointwise else { return removeAll() }
            let (set, tag) = place(operation.family, key)
            sets[set].changedBy = begun
            if let slot = slot(set, tag) { remove(slot) }
        }
    }

    /// Call it when the engine has returned, with or without an error.
    package mutating func endWrite() { written = begun }
}
