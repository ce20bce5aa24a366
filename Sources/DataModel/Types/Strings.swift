public import Bytes
public import Keyspace

/// Returns a key's value, expiry and version.
public struct GetString: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 0
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]

    public var traits: CommandTraits { [.reads, .returnsValues, .returnsRecord] }

    public init(_ key: [UInt8]) {
        self.key = key
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        try rows.record(key)?.answer ?? .absent
    }
}

/// The read of a command that also writes the key, such as `GETDEL`. The write is skipped if the key is a collection.
public struct GetBeforeWrite: KeyCommand, DecodableCommand {
    static let tags: [UInt8] = [32]
    public let key: [UInt8]

    public var traits: CommandTraits { [.reads, .returnsValues, .guardsNext] }

    public init(_ key: [UInt8]) { self.key = key }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) { self.init(key) }

    public func encode(to writer: inout ByteWriter) { writer.byte(Self.tags[0]) }

    public func execute(on rows: inout RowView) throws -> KeyAnswer { try GetString(key).execute(on: &rows) }
}

/// Sets a value if a condition holds.
public struct SetString: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 1
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let value: [UInt8]
    public let condition: KeyCondition
    private(set) var lifetime: KeyLifetime

    public var traits: CommandTraits { condition.traits.union([.writes, .addsData]) }
    public var argumentBytes: Int { value.count + condition.operandBytes }
    public var expiry: KeyLifetime? {
        get { lifetime == .endless || lifetime == .kept ? nil : lifetime }
        set { lifetime = newValue ?? lifetime }
    }
    public var blindWrite: [UInt8]? {
        guard case .always = condition, case .endless = lifetime, value.count <= Limits.valueBytesMax else {
            return nil
        }
        return value
    }

    public init(
        _ key: [UInt8], value: [UInt8], if condition: KeyCondition = .always, _ lifetime: KeyLifetime = .endless
    ) {
        self.key = key
        self.value = value
        self.condition = condition
        self.lifetime = lifetime
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, value: try reader.blob(), if: try KeyCondition(from: &reader), try KeyLifetime(from: &reader))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.blob(value)
        condition.encode(to: &writer)
        lifetime.encode(to: &writer)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let now: UInt64 = try rows.now()
        return try rows.update(key) { record in
            guard condition.holds(of: record) else { return .done(false) }
            guard value.count <= Limits.valueBytesMax else { return .refused(.tooLong) }
            record = KeyRecord(value: value, end: lifetime.end(now: now, before: record?.end)).unlessOver(at: now)
            return .done(true)
        }
    }
}

/// Appends to a value and returns its new length. An absent key counts as empty.
public struct AppendString: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 3
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let suffix: [UInt8]

    public var traits: CommandTraits { [.writes, .addsData, .needsString] }
    public var argumentBytes: Int { suffix.count }

    public init(_ key: [UInt8], _ suffix: [UInt8]) {
        self.key = key
        self.suffix = suffix
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, try reader.blob())
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.blob(suffix)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        try rows.update(key) { overwrite(&$0, at: $0?.value.count ?? 0, with: suffix) }
    }
}

/// Overwrites part of a value and returns its new length. A gap is filled with zeros.
public struct SetRange: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 4
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let offset: Int
    let bytes: [UInt8]

    public var traits: CommandTraits { [.writes, .addsData, .needsString] }
    public var argumentBytes: Int { bytes.count }

    public init(_ key: [UInt8], offset: Int, _ bytes: [UInt8]) {
        self.key = key
        self.offset = offset
        self.bytes = bytes
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, offset: Int(clamping: try reader.varint()), try reader.blob())
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.varint(UInt64(clamping: offset))
        writer.blob(bytes)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        guard !bytes.isEmpty else { return .length(try rows.record(key)?.value.count ?? 0) }
        return try rows.update(key) { overwrite(&$0, at: offset, with: bytes) }
    }
}

/// Adds to a 64-bit integer and returns the sum. An absent key counts as 0.
public struct Increment: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 5
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let amount: Int64

    public var traits: CommandTraits { [.reads, .writes, .addsData, .needsString] }

    public init(_ key: [UInt8], by amount: Int64) {
        self.key = key
        self.amount = amount
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, by: Int64(bitPattern: try reader.fixed64()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.fixed64(UInt64(bitPattern: amount))
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        try rows.update(key) { record in
            guard let old = record.map({ Int64(decimal: $0.value) }) ?? 0 else { return .refused(.notANumber) }
            let (sum, overflows): (Int64, Bool) = old.addingReportingOverflow(amount)
            guard !overflows else { return .refused(.overflow) }
            record = KeyRecord(value: Array(String(sum).utf8), end: record?.end)
            return .number(sum)
        }
    }
}

/// Adds to a decimal number and returns the new record. An absent key counts as 0.
public struct IncrementDecimal: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 11
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let amount: [UInt8]

    public var traits: CommandTraits { [.reads, .writes, .addsData, .returnsValues, .needsString] }
    public var argumentBytes: Int { amount.count }

    public init(_ key: [UInt8], by amount: [UInt8]) {
        self.key = key
        self.amount = amount
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, by: try reader.blob())
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.blob(amount)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let result: KeyAnswer = try rows.update(key) { record in
            guard let old = DecimalNumber(record?.value ?? [UInt8(ascii: "0")]), let amount = DecimalNumber(amount)
            else { return .refused(.notANumber) }
            guard let sum = old.adding(amount) else { return .refused(.overflow) }
            record = KeyRecord(value: sum.text, end: record?.end)
            return .done(true)
        }
        return result.cameAbout ? try GetString(key).execute(on: &rows) : result
    }
}

private func overwrite(_ record: inout KeyRecord?, at offset: Int, with bytes: [UInt8]) -> KeyAnswer {
    guard offset >= 0, offset <= Limits.valueBytesMax - bytes.count else { return .refused(.tooLong) }
    var changed: KeyRecord = record.take() ?? KeyRecord(value: [])
    changed.value += repeatElement(0, count: max(0, offset - changed.value.count))
    changed.value.replaceSubrange(offset..<min(offset + bytes.count, changed.value.count), with: bytes)
    record = changed
    return .length(changed.value.count)
}
