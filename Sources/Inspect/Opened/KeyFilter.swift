package import Engines
package import FlotillaDataModel
internal import Keyspace

/// Selects user keys. A key must meet every condition.
package struct KeyFilter {
    private let range: ScanRange
    private let types: [ValueType]
    private let pattern: Glob?
    private let hasTTL: Bool?

    /// An empty `end` or `types` selects all. `end` is exclusive.
    package init(
        prefix: [UInt8] = [], start: [UInt8] = [], end: [UInt8] = [], types: [ValueType] = [], pattern: Glob? = nil,
        hasTTL: Bool? = nil
    ) {
        range = ScanRange(start: start, end: end, prefix: prefix).narrowed(to: pattern)
        (self.types, self.pattern, self.hasTTL) = (types, pattern, hasTTL)
    }

    fileprivate var lowerRow: [UInt8] { KeyRows.userKey(range.start) }
    fileprivate var upperRow: [UInt8] { range.end.isEmpty ? [KeyRows.user + 1] : KeyRows.userKey(range.end) }

    fileprivate func accepts(_ key: UnsafeRawBufferPointer, _ record: UserRecord) -> Bool {
        (types.isEmpty || types.contains(record.type)) && hasTTL != (record.end == nil)
            && pattern?.matches(Array(key)) != false
    }
}

extension UserShard {
    /// Visits the selected keys in order until `body` returns false. Only `afterRow` may read the store.
    package func scan(
        _ filter: KeyFilter, _ progress: ReadProgress, afterRow: () -> Bool = { true },
        body: (_ key: UnsafeRawBufferPointer, _ record: UserRecord) -> Bool
    ) throws(EngineError) {
        try group.scan(
            family.family, family.name, lower: filter.lowerRow, upper: filter.upperRow, progress, afterRow: afterRow
        ) { row, value in
            let (key, record) = (UnsafeRawBufferPointer(rebasing: row.dropFirst()), UserRecord(bytes: value))
            return !filter.accepts(key, record) || body(key, record)
        }
    }

    /// Like `scan`, with the size of each value including its elements. Reads all elements of the shard first.
    package func scanSizes(
        _ filter: KeyFilter, _ progress: ReadProgress,
        body: (_ key: UnsafeRawBufferPointer, _ record: UserRecord, _ valueBytes: Int) -> Bool
    ) throws(EngineError) {
        let sizes = try elementSizes(progress)
        try scan(filter, progress) { body($0, $1, sizes.valueBytes(of: $1)) }
    }
}
