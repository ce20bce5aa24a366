public import Bytes
public import Keyspace

// Commands on the keys with a common prefix. They may process fewer keys than their limit; only 0 means that none remain.

/// Returns keys and values in order, beginning at `start`.
public struct ListKeys: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 12
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let start: [UInt8]
    let limit: Int

    public var traits: CommandTraits { [.reads, .returnsValues, .prefix] }
    public var argumentBytes: Int { start.count }
    public var validationError: String? { limitError(limit) }

    public init(_ key: [UInt8], from start: [UInt8], limit: Int) {
        self.key = key
        self.start = start
        self.limit = limit
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, from: try reader.blob(), limit: Int(clamping: try reader.varint()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.blob(start)
        writer.varint(limit)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        .pairs(try rows.scan(prefix: key, from: start, to: [], limit: limit))
    }
}

/// Deletes keys in order and returns their number.
public struct DeletePrefix: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 13
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let limit: Int

    public var traits: CommandTraits { [.writes, .prefix] }
    public var validationError: String? { limitError(limit) }

    public init(_ key: [UInt8], limit: Int) {
        self.key = key
        self.limit = limit
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, limit: Int(clamping: try reader.varint()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.varint(limit)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        try DeleteRange(key, from: [], to: [], limit: limit).execute(on: &rows)
    }
}

/// Deletes the keys in `start..<end` and returns their number. An empty `end` is unbounded.
public struct DeleteRange: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 15
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let start: [UInt8]
    let end: [UInt8]
    let limit: Int

    public var traits: CommandTraits { [.writes, .prefix] }
    public var argumentBytes: Int { start.count + end.count }
    public var validationError: String? {
        let bytesMax: Int = Limits.keyBytesMax + 1
        return max(start.count, end.count) > bytesMax
            ? "range bounds have at most \(bytesMax) bytes" : limitError(limit)
    }

    public init(_ key: [UInt8], from start: [UInt8], to end: [UInt8], limit: Int) {
        self.key = key
        self.start = start
        self.end = end
        self.limit = limit
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, from: try reader.blob(), to: try reader.blob(), limit: Int(clamping: try reader.varint()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        writer.blob(start)
        writer.blob(end)
        writer.varint(limit)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let pairs: [KvPair] = try rows.scan(prefix: key, from: start, to: end, limit: limit)
        for pair in pairs { try rows.store(nil, at: pair.key) }
        return .number(Int64(pairs.count))
    }
}

private func limitError(_ limit: Int) -> String? {
    (1...Limits.transactionKeysMax).contains(limit)
        ? nil : "a step takes 1 to \(Limits.transactionKeysMax) keys, not \(limit)"
}
