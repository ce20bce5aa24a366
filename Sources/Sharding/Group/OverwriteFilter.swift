internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Finds the puts that need not read the record that they replace, because it has neither a TTL nor elements.
///
/// It holds the hashes of the other keys. Puts fill it by scanning their shard a little at a time, and writes add to it.
/// It is only a cache: a key that it wrongly includes costs a read, and changes no row.
package struct OverwriteFilter: Sendable {
    private enum Coverage: Sendable {
        /// The scan continues at this row.
        case scanning([UInt8])
        case complete
        /// A read has failed, so every put of the shard reads its own record.
        case unreadable
    }

    /// The rows that each put allows to be scanned. They cost about as much as the read that it still needs.
    private static let rowsPerPut: Int = 8
    private static let step: GroupMachine.RowBudget = GroupMachine.RowBudget(rows: 512, bytes: 256 << 10)
    /// The costs of a seek and of values, in rows.
    private static let (seekRows, bytesPerRow): (Int, Int) = (16, 512)

    let capacity: Int
    private var hashes: Set<UInt32> = []
    private var coverage: [ShardID: Coverage] = [:]
    /// In rows. The scan pauses while it is negative.
    private var credit: Int = 0

    /// The default capacity takes 2 MiB.
    package init(capacity: Int = 3 << 17) { self.capacity = capacity }

    /// Call it for every record that is written with a TTL or with elements.
    mutating func insert(_ key: UnsafeRawBufferPointer, in shard: ShardID) {
        guard coverage[shard] != nil else { return }
        hashes.insert(crc32c(key))
        guard hashes.count >= capacity else { return }
        // Starting again removes the keys that have expired. If the live ones do not fit, scanning must stay rare.
        let isScanning = coverage.values.contains { if case .scanning = $0 { true } else { false } }
        (hashes, coverage, credit) = ([], [:], isScanning ? -8 * Self.rowsPerPut * capacity : 0)
    }

    mutating func forget(_ shard: ShardID) { coverage[shard] = nil }

    mutating func giveUp(on shard: ShardID) { coverage[shard] = .unreadable }

    /// Whether a put of the key must read its record.
    ///
    /// - Parameter hasCollections: without any, the expiry index lists all keys of interest.
    mutating func needsRead(
        _ key: UnsafeRawBufferPointer, at place: GroupMachine.Place, hasCollections: Bool, _ context: ApplyContext
    ) throws(EngineError) -> Bool {
        switch coverage[place.shard] {
        case .complete: return hashes.contains(crc32c(key))
        case .unreadable: return true
        case .scanning, nil: break
        }
        credit = min(0, credit + Self.rowsPerPut)
        guard credit == 0 else { return true }
        var start = [hasCollections ? KeyRows.user : KeyRows.keyEnd]
        if case .scanning(let row)? = coverage[place.shard] { start = row }
        try scan(from: start, at: place, context)
        return true
    }

    @inline(never)
    private mutating func scan(from start: [UInt8], at place: GroupMachine.Place, _ context: ApplyContext)
        throws(EngineError)
    {
        let next = try context.storage.rows(
            place.family, lower: start, upper: [start[0] + 1], reverse: false, reading: .pairs)
        let isIndex = start[0] == KeyRows.keyEnd
        var (budget, found, progress) = (Self.step, [[UInt8]](), Coverage.complete)
        while let (row, record) = try next() {
            if isIndex || KeyRows.end(ofRecord: record) != nil || KeyRows.type(ofFlags: record.first) != .string {
                found.append(Array(row.dropFirst(isIndex ? 9 : 1)))
            }
            (budget.rows, budget.bytes) = (budget.rows - 1, budget.bytes - row.count - record.count)
            guard budget.isSpent else { continue }
            progress = .scanning(row + [0])
            break
        }
        credit -= Self.seekRows + Self.step.rows - budget.rows + (Self.step.bytes - budget.bytes) / Self.bytesPerRow
        coverage[place.shard] = .scanning(start)
        for key in found { key.withUnsafeBytes { insert($0, in: place.shard) } }
        // An overflow has removed the entry.
        if coverage[place.shard] != nil { coverage[place.shard] = progress }
    }
}
