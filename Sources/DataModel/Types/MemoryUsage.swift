internal import Keyspace

/// `MEMORY USAGE`: the bytes of a key's rows, without the engine's overhead or compression.
enum MemoryUsage {
    static let command: CommandSpec = CommandSpec(
        "memory|usage", -3, .v4, .read, "Estimates the stored size of a key in bytes.", execute)

    private static let defaultSamples: Int = 5

    private static func execute(_ call: Call) throws -> Reply {
        let key = try call.next()
        var samples = defaultSamples
        while call.accept("SAMPLES") {
            samples = try call.integer()
            guard samples >= 0 else { throw ReplyError.syntax }
        }
        try call.finish()
        guard let record = try call.record(key) else { return .null }
        // A key that a script has written has no version yet, but its size must be the same in apply.
        let header = KeyRows.record([], end: record.end, version: 1)
        let recordBytes = KeyRows.userKey(key).count + header.count + record.value.count
        guard record.type != .string else { return .integer(recordBytes) }
        let collection = try Container(key, record, in: call.rows.elements)
        guard samples > 0 else { return .integer(try recordBytes + measure(collection, from: [], rows: .max)) }
        let rows = min(samples, collection.count)
        guard rows > 0 else { return .integer(recordBytes) }
        let sampled = try firstRows(of: key, record.type, call).map { try measure(collection, from: $0, rows: rows) }
        return .integer(
            recordBytes + Int(clamping: Int128(sampled.reduce(0, +)) * Int128(collection.count) / Int128(rows)))
    }

    /// The start of each run of rows that has one row per element.
    private static func firstRows(of key: [UInt8], _ type: ValueType, _ call: Call) throws -> [[UInt8]] {
        switch type {
        case .string: []
        case .hash, .set: [[MemberTable.kind]]
        case .sortedSet: [[MemberTable.kind], SortedSetValue.indexStart]
        case .list: [try (call.open(key) as ListValue).suffix(0)]
        case .stream: [try [StreamValue.entryKind] + (call.open(key) as StreamValue).first.bytes]
        }
    }

    private static func measure(_ collection: Container, from start: [UInt8], rows: Int) throws -> Int {
        var (bytes, rowsLeft) = (0, rows)
        try collection.visitRows(from: start, to: [0xff]) { suffix, value in
            bytes += collection.prefix.count + suffix.count + value.count
            rowsLeft -= 1
            return rowsLeft > 0
        }
        return bytes
    }
}
