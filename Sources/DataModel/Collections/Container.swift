internal import Bytes
internal import Keyspace

/// A collection that a command has opened. An absent key opens as an empty collection.
///
/// Its record holds an ID, the element count and the fields of its subclass. Element rows are addressed by the ID, so
/// renaming or deleting the key touches none of them.
class Container {
    class var type: ValueType { .string }

    /// A value of the largest size, and space for its field names.
    static let elementBytesMax: Int = Limits.valueBytesMax + (256 << 10)

    let key: [UInt8]
    let elements: ElementRows
    private let expiry: UInt64?
    /// Empty until the first write.
    @exclusivity(unchecked) private(set) var prefix: [UInt8]
    @exclusivity(unchecked) var count: Int = 0
    @exclusivity(unchecked) var isChanged: Bool = false
    /// Whether the key existed before the command.
    var existed: Bool = false

    required init(_ key: [UInt8], _ record: KeyRecord?, in elements: ElementRows) throws {
        (self.key, self.elements, expiry, prefix) = (key, elements, record?.end, record?.elementPrefix ?? [])
        guard let record else { return }
        existed = true
        var reader: ByteReader = ByteReader(record.value.dropFirst(8), place: "collection metadata")
        count = Int(clamping: try reader.varint())
        try decodeFields(from: &reader)
    }

    func decodeFields(from reader: inout ByteReader) throws {}
    func encodeFields(to writer: inout ByteWriter) {}
    func prepareToSave() throws {}
    /// Whether the command has caused its keyspace event.
    func reports(_ event: String) -> Bool { isChanged }

    var exists: Bool { count > 0 }

    final var record: KeyRecord? {
        guard exists else { return nil }
        var writer: ByteWriter = ByteWriter(reserving: 72)
        writer.bytes += prefix.dropFirst()
        writer.varint(count)
        encodeFields(to: &writer)
        var record: KeyRecord = KeyRecord(value: writer.bytes, end: expiry)
        record.type = Self.type
        return record
    }

    final func beginWrite() throws {
        if prefix.isEmpty { prefix = try elements.allocate() }
        isChanged = true
    }

    /// Every element must fit into one reply.
    static func checkElementSize(_ bytes: Int) throws {
        guard bytes > elementBytesMax else { return }
        throw CommandRefusal(message: "the element has \(bytes) bytes; the limit is \(elementBytesMax)")
    }

    /// Removes all elements in constant time.
    final func clear() { (prefix, count, isChanged) = ([], 0, true) }

    /// Moves all rows to a new ID, unless they exceed `bytesMax`. Returns the bytes read.
    final func relocate(bytesMax: Int) throws -> Int {
        var rows: [(suffix: [UInt8], value: [UInt8])] = []
        var bytes = 0
        try visitRows(from: [], to: [0xff]) { suffix, value in
            rows.append((Array(suffix), value))
            bytes += suffix.count + value.count
            return bytes <= bytesMax
        }
        guard bytes <= bytesMax else { return bytes }
        for row in rows { try setRow(row.suffix, nil) }
        elements.markEmpty(exchange(&prefix, with: []))
        for row in rows { try setRow(row.suffix, row.value) }
        return bytes
    }

    /// `prefix + suffix` with one allocation.
    private func rowKey(_ suffix: [UInt8]) -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(prefix.count + suffix.count)
        key += prefix
        key += suffix
        return key
    }

    final func row(_ suffix: [UInt8]) throws -> [UInt8]? { prefix.isEmpty ? nil : try elements.get(rowKey(suffix)) }

    final func setRow(_ suffix: [UInt8], _ value: [UInt8]?) throws {
        try Self.checkElementSize(value?.count ?? 0)
        try beginWrite()
        try elements.set(rowKey(suffix), value)
    }

    /// Visits the rows with a suffix in `lower..<upper` until `body` returns false.
    final func visitRows(
        from lower: [UInt8], to upper: [UInt8], reverse: Bool = false, keysOnly: Bool = false,
        _ body: (_ suffix: ArraySlice<UInt8>, _ value: [UInt8]) throws -> Bool
    ) throws {
        guard !prefix.isEmpty, lower.lexicographicallyPrecedes(upper) else { return }
        let next: RowScan = try elements.scan(
            from: prefix + lower, to: prefix + upper, reverse: reverse, keysOnly: keysOnly)
        while let row = try next(), try body(row.key.dropFirst(prefix.count), row.value) {}
    }
}
