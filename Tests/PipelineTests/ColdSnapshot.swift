import Engines

/// A snapshot whose cursors become costly to keep, as RocksDB's do when their blocks exceed the cache.
final class ColdSnapshot: ReadSnapshot, @unchecked Sendable {
    final class Disk {
        let rowsPerRead: Int
        var (rows, costlyCursors, costlyCursorsMax) = (0, 0, 0)

        init(rowsPerRead: Int) { self.rowsPerRead = rowsPerRead }
    }

    private final class ColdCursor: Cursor {
        let (base, disk): (any Cursor, Disk)
        var isCostlyToKeep = false
        var valueBytesRead: Int { base.valueBytesRead }

        init(_ base: any Cursor, _ disk: Disk) { (self.base, self.disk) = (base, disk) }

        deinit { if isCostlyToKeep { disk.costlyCursors -= 1 } }

        func next<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result) throws(EngineError)
            -> Result?
        {
            disk.rows += 1
            if disk.rows % disk.rowsPerRead == 0, !exchange(&isCostlyToKeep, with: true) { disk.costlyCursors += 1 }
            disk.costlyCursorsMax = max(disk.costlyCursorsMax, disk.costlyCursors)
            return try base.next(body)
        }
    }

    private let (base, disk): (any ReadSnapshot, Disk)

    init(_ base: any ReadSnapshot, _ disk: Disk) { (self.base, self.disk) = (base, disk) }

    func close() { base.close() }
    func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? { try base.get(family, key: key) }

    func cursor(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents)
        throws(EngineError) -> any Cursor
    {
        ColdCursor(try base.cursor(family, lower: lower, upper: upper, reverse: reverse, reading: reading), disk)
    }
}
