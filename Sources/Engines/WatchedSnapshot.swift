/// A snapshot whose cursors ask now and then whether they may go on: for exports, which fill a disk that others write to as well.
package final class WatchedSnapshot: ReadSnapshot {
    package typealias Check = @Sendable (_ slice: Duration, _ bytes: Int) throws(EngineError) -> Void

    private let base: any ReadSnapshot
    private let sliceBytes: Int
    private let check: Check

    /// - Parameter check: called after each slice that a cursor has read, with its CPU time and its size.
    package init(_ base: any ReadSnapshot, sliceBytes: Int = 1 << 20, check: @escaping Check) {
        self.sliceBytes = sliceBytes
        self.base = base
        self.check = check
    }

    package func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
        try base.get(family, key: key)
    }

    package func cursor(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents
    ) throws(EngineError) -> any Cursor {
        let cursor = try base.cursor(family, lower: lower, upper: upper, reverse: reverse, reading: reading)
        return WatchedCursor(cursor, sliceBytes, check)
    }

    package func close() { base.close() }
}

private final class WatchedCursor: Cursor {
    private let base: any Cursor
    private let sliceBytes: Int
    private let check: WatchedSnapshot.Check
    private var uncheckedBytes = 0
    private var checkedAt = SliceRest.threadTime

    init(_ base: any Cursor, _ sliceBytes: Int, _ check: @escaping WatchedSnapshot.Check) {
        self.sliceBytes = sliceBytes
        self.base = base
        self.check = check
    }

    var valueBytesRead: Int { base.valueBytesRead }

    func next<Result>(
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result
    ) throws(EngineError) -> Result? {
        if uncheckedBytes >= sliceBytes {
            try check(max(.zero, SliceRest.threadTime - checkedAt), exchange(&uncheckedBytes, with: 0))
            checkedAt = SliceRest.threadTime
        }
        return try base.next { key, value in
            uncheckedBytes += key.count + value.count
            return body(key, value)
        }
    }
}
