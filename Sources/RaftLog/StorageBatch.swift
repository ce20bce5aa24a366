package import Bytes
public import Engines

/// A batch under construction, and the state that it will make: the engine's snapshot overlaid with the
/// batch's own writes. Shared by all groups whose work goes into one engine write.
public struct StorageBatch {
    /// A batch that has more is written before the next entry is applied: a few bytes of log may make millions of effects.
    static let bytesMax = 32 << 20

    private(set) var view: any ReadView
    public private(set) var batch = WriteBatch()
    /// `nil`: nothing was written that could be read back.
    private var overlay: WrittenRows?
    /// Families that hold nothing in `view` because they are younger than it.
    private var fresh: Set<FamilyID> = []
    /// Families that are no longer mapped once the batch is on disk.
    public internal(set) var unmapped: [FamilyID] = []
    /// Families were made for the batch.
    public private(set) var tookFamilies = false
    /// Everything in the batch must be on disk before anyone hears of it.
    public internal(set) var mustSync = false
    /// What is put or deleted as logged must be. The rest are effects of the log, here or in earlier batches, and may
    /// lag behind it (decision 0018).
    var mustLog = false
    public var durability: Durability { mustSync ? .synced : mustLog ? .logged : .buffered }
    /// A known defect that is put back, for the simulator to find.
    var plant: RaftCore.Plant?
    /// Gives a new, empty family that exists in the engine.
    private let newFamily: () throws(EngineError) -> FamilyID
    /// Writes what the batch has so far, and gives a view that includes it; `nil`: all of it goes into one write.
    public var writeOut: ((StorageBatch) throws(EngineError) -> any ReadView)?
    /// Called when the engine holds exactly the state after a checkpoint entry. Needs `writeOut`.
    package var didReachCheckpoint: ((LogIndex) -> Void)?

    /// Exists from the first savepoint on. It is a class because reads do not mutate the batch.
    private(set) var lastRead: LastRead?

    final class LastRead { var family: FamilyID? }

    /// Valid until the batch is written.
    struct Savepoint {
        fileprivate let operations: Int
        fileprivate let unmapped: Int
        fileprivate let fresh: Set<FamilyID>
    }

    public init(view: any ReadView, newFamily: @escaping () throws(EngineError) -> FamilyID) {
        self.view = view
        self.newFamily = newFamily
        batch.mayLag = true
    }

    /// One that is only read.
    init(reading view: any ReadView) {
        self.init(view: view) { () throws(EngineError) in throw .unsupported("creating families while reading") }
    }

    /// Makes room for what the requests are likely to write: a row for each entry, and two for each command.
    public mutating func reserve(for requests: ArraySlice<WriteRequest>) {
        let rows = requests.reduce(2) { $0 + 2 * $1.commands.count }
        if rows > 2 { ownOverlay().reserve(rows) }
        batch.reserve(
            operations: requests.reduce(rows) { $0 + $1.entries.count }, bytes: requests.reduce(64) { $0 + $1.bytes })
    }

    mutating func reserve(rows: Int, bytes: Int) {
        batch.reserve(operations: batch.count + rows, bytes: batch.byteCount + bytes)
    }

    /// Makes it as new, over the same view, with the room that it has.
    public mutating func recycle() {
        batch.recycle()
        if isKnownUniquelyReferenced(&overlay) { overlay?.recycle() } else { overlay = nil }
        (fresh, unmapped) = ([], [])
        (tookFamilies, mustSync, mustLog) = (false, false, false)
    }

    /// Removes effects that the batch has read back and overwritten, such as the record of a busy list.
    /// Afterwards it can only be written and recycled.
    package mutating func seal() {
        guard let overwritten = overlay?.overwritten, !overwritten.isEmpty else { return }
        batch.removeLagging(at: overwritten)
        overlay = nil
    }

    var isFull: Bool { writeOut != nil && batch.byteCount > Self.bytesMax }

    /// What there is so far holds by itself: it is written, and the rest begins on top of it.
    mutating func beginAnew() throws(EngineError) {
        guard let writeOut else { return }
        view = try writeOut(self)
        batch = WriteBatch()
        batch.mayLag = true
        overlay = nil
        fresh = []
    }

    mutating func savepoint() -> Savepoint {
        if lastRead == nil { lastRead = LastRead() }
        return Savepoint(operations: batch.count, unmapped: unmapped.count, fresh: fresh)
    }

    /// Discards the writes since the savepoint. Families that were created since then are dropped.
    mutating func rollBack(to savepoint: Savepoint) {
        batch.truncate(to: savepoint.operations)
        unmapped = unmapped.prefix(savepoint.unmapped) + fresh.subtracting(savepoint.fresh).sorted()
        let rows = WrittenRows()
        for operation in batch.pointOperations { rows.add(operation: operation) }
        for family in unmapped { rows.forget(family, of: batch) }
        overlay = rows
    }

    private mutating func ownOverlay() -> WrittenRows {
        if isKnownUniquelyReferenced(&overlay), let overlay { return overlay }
        let own = overlay?.copy() ?? WrittenRows()
        overlay = own
        return own
    }

    /// What was added last may be read back.
    private mutating func noteWritten() { ownOverlay().add(operation: batch.count - 1) }

    package func get(_ family: FamilyID, _ key: [UInt8]) throws(EngineError) -> [UInt8]? {
        lastRead?.family = family
        if let overlay, let written = overlay.find(family, key, in: batch) { return written }
        if fresh.contains(family) { return nil }
        return try view.get(family, key: key)
    }

    package mutating func put(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]) {
        batch.put(family, key: key, value: value)
        noteWritten()
    }

    mutating func put(_ family: FamilyID, key: ByteWriter.Appending, value: ByteWriter.Appending) {
        batch.put(family, key: key, value: value)
        noteWritten()
    }

    mutating func delete(_ family: FamilyID, _ key: [UInt8]) {
        batch.delete(family, key: key)
        noteWritten()
    }

    /// Writes of the log, and what Raft promises besides: durable before the effects, if not together with them.
    private mutating func logged(_ write: (inout WriteBatch) -> Void) {
        batch.mayLag = false
        write(&batch)
        batch.mayLag = true
    }

    mutating func putLogged(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]) {
        logged { $0.put(family, key: key, value: value) }
        noteWritten()
    }

    /// An entry of the log, which nothing in this batch reads back.
    mutating func putLoggedUnseen(_ family: FamilyID, _ key: UnsafeRawBufferPointer, _ head: [UInt8], _ tail: [UInt8]) {
        logged { $0.put(family, key: key, head: head, tail: tail) }
    }

    mutating func deleteRangeLoggedUnseen(_ family: FamilyID, from lower: [UInt8], to upper: [UInt8]?) {
        logged { $0.deleteRange(family, from: lower, to: upper) }
    }

    mutating func deleteRangeUnseen(_ family: FamilyID, from lower: [UInt8], to upper: [UInt8]?) {
        batch.deleteRange(family, from: lower, to: upper)
    }

    mutating func createFamily() throws(EngineError) -> FamilyID {
        let family = try newFamily()
        fresh.insert(family)
        tookFamilies = true
        return family
    }

    mutating func unmap(_ family: FamilyID) {
        unmapped.append(family)
        ownOverlay().forget(family, of: batch)
        // An engine family is dropped only after the batch that forgets it is on disk.
        if plant != .dropsBeforeDurable { mustSync = true }
    }

    /// Pairs of `lower..<upper` in order, at most `limit`, as the batch will leave them.
    package func scan(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, limit: Int, reading contents: CursorContents = .pairs
    ) throws(EngineError) -> [(key: [UInt8], value: [UInt8])] {
        var found: [(key: [UInt8], value: [UInt8])] = []
        let next: RowIterator<EngineError> = try rows(
            family, lower: lower, upper: upper, reverse: false, reading: contents)
        while found.count < limit, let row = try next() { found.append(row) }
        return found
    }

    /// Iterates over `lower..<upper`. Release the iterator before the next write, which would otherwise copy the batch.
    package func rows(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading contents: CursorContents
    ) throws(EngineError) -> RowIterator<EngineError> {
        lastRead?.family = family
        let cursor: (any Cursor)? =
            fresh.contains(family)
            ? nil : try view.cursor(family, lower: lower, upper: upper, reverse: reverse, reading: contents)
        let stored: RowIterator<EngineError> = { () throws(EngineError) in try cursor?.next { (Array($0), Array($1)) } }
        guard let written = overlay else { return stored }
        return Bytes.overlay(written.keys(family, lower: lower, upper: upper, in: batch), on: stored, reverse: reverse)
        { [batch] in
            written.find(family, $0, in: batch, reading: contents) ?? nil
        }
    }
}
