internal import Bytes

/// Rows: "e", ID -> fields and values; and the rows of `StreamGroup`. A stream exists even when it has no entries.
final class StreamValue: Container {
    override class var type: ValueType { .stream }

    static let entryKind: UInt8 = UInt8(ascii: "e")

    /// Zero if the stream is empty.
    private(set) var first: StreamID = .zero
    var last: StreamID = .zero
    var maxDeleted: StreamID = .zero
    var entriesAdded: Int = 0
    var lastGroupNumber: UInt64 = 0

    override var exists: Bool { !prefix.isEmpty }

    /// The command has created or deleted a consumer.
    var hasChangedConsumers: Bool = false

    override func reports(_ event: String) -> Bool {
        isChanged && (hasChangedConsumers || !event.hasSuffix("consumer"))
    }

    override func decodeFields(from reader: inout ByteReader) throws {
        (first, last, maxDeleted) = (
            try StreamID(from: &reader), try StreamID(from: &reader), try StreamID(from: &reader)
        )
        (entriesAdded, lastGroupNumber) = (Int(clamping: try reader.varint()), try reader.varint())
    }

    override func encodeFields(to writer: inout ByteWriter) {
        for id in [first, last, maxDeleted] { id.encode(to: &writer) }
        writer.varint(entriesAdded)
        writer.varint(lastGroupNumber)
    }

    static func fields(of row: [UInt8]) throws -> [[UInt8]] {
        var reader: ByteReader = ByteReader(row, place: "stream entry")
        return try reader.blobs()
    }

    func entry(_ id: StreamID) throws -> [UInt8]? { try row([Self.entryKind] + id.bytes) }

    /// A deleted entry has null fields.
    func reply(_ id: StreamID, _ row: [UInt8]?) throws -> Reply {
        let fields: [[UInt8]]? = try row.map(Self.fields)
        try elements.retain((row?.count ?? 0) + 32 * (fields?.count ?? 0))
        return .array([id.reply, fields.map { .strings($0) } ?? .nullArray])
    }

    func insert(_ id: StreamID, _ fields: [[UInt8]]) throws {
        try setRow([Self.entryKind] + id.bytes, ByteWriter.bytes { $0.blobs(fields) })
        (first, last) = (count == 0 ? id : min(first, id), max(last, id))
        count += 1
    }

    /// The entries must exist and be distinct.
    func remove(_ ids: [StreamID]) throws {
        for id in ids { try setRow([Self.entryKind] + id.bytes, nil) }
        count -= ids.count
        if count == 0 { first = .zero }
        guard ids.contains(first) else { return }
        try visit { id, _ in
            first = id
            return false
        }
    }

    /// Both ends are inclusive.
    func visit(
        from start: StreamID = .zero, to end: StreamID = .max, reverse: Bool = false,
        _ body: (StreamID, [UInt8]) throws -> Bool
    ) throws {
        guard count > 0 else { return }
        let upper: [UInt8] = [Self.entryKind] + min(end, last).bytes
        try visitRows(from: [Self.entryKind] + max(start, first).bytes, to: upper + [0], reverse: reverse) {
            try body(StreamID(endOf: $0), $1)
        }
    }

    func load(from start: StreamID = .zero, to end: StreamID = .max, reverse: Bool = false, limit: Int) throws -> [(
        id: StreamID, reply: Reply
    )] {
        var found: [(id: StreamID, reply: Reply)] = []
        try visit(from: start, to: end, reverse: reverse) { id, row in
            found.append((id, try reply(id, row)))
            return found.count < limit
        }
        return found
    }

    /// Whether `XDEL` has left a gap at or after an ID.
    func hasGap(from id: StreamID) -> Bool { count > 0 && maxDeleted >= max(first, id) }

    /// The number of entries ever added up to an ID, if it is known without a scan.
    func entriesAdded(through id: StreamID) -> Int? {
        if entriesAdded == 0 { return 0 }
        if id > last { return nil }
        if id == last || count == 0 { return entriesAdded }
        return hasGap(from: .zero) || id > first ? nil : max(0, entriesAdded - count) + (id == first ? 1 : 0)
    }
}
