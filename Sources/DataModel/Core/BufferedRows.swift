internal import Bytes

/// Rows in memory, on top of another source or alone.
public final class BufferedRows: RowSource {
    private let base: (any RowSource)?
    private var writes: RowMap<[UInt8]?> = RowMap()
    public var now: UInt64
    /// The expiry times that the buffered writes have set.
    private(set) var newExpiries: Set<UInt64> = []

    public init(over base: (any RowSource)?, time: UInt64) { (self.base, now) = (base, time) }

    public func time() -> UInt64 { now }

    public func row(_ key: [UInt8]) throws -> [UInt8]? {
        if let written = writes[key] { written } else { try base?.row(key) }
    }

    public func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
        let stored: RowScan = try base?.rows(from: lower, to: upper, reverse: reverse, keysOnly: keysOnly) ?? { nil }
        return overlay(writes.keys(from: lower, to: upper), on: stored, reverse: reverse) { self.writes[$0] ?? nil }
    }

    /// Stores the writes of an `Execution`.
    public func store(_ keys: [AccessedKey], _ rows: [(key: [UInt8], value: [UInt8]?)]) {
        for accessed in keys where accessed.isChanged {
            writes.set(KeyRows.userKey(accessed.key), accessed.record?.row)
            if let expiry = accessed.record?.end, expiry != accessed.storedExpiry { newExpiries.insert(expiry) }
        }
        for row in rows { writes.set(row.key, row.value) }
    }
}
