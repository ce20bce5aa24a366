internal import Bytes
internal import Keyspace

/// What a user's key has, and what becomes of it.
public struct KeyRecord: Sendable, Equatable {
    public var value: [UInt8]
    /// From then on the key is absent, by its shard's time; `nil`: it doesn't end.
    public var end: UInt64?
    /// `KeyAnswer.value` says what it is; 0: it has none.
    public var version: UInt64
    /// For a collection, `value` holds its metadata.
    public var type: ValueType = .string

    public init(value: [UInt8], end: UInt64? = nil, version: UInt64 = 0) {
        self.value = value
        self.end = end
        self.version = version
    }

    public init(row: [UInt8]) {
        self.init(
            value: KeyRows.value(ofRecord: row), end: KeyRows.end(ofRecord: row),
            version: row.withUnsafeBytes { KeyRows.version(ofRecord: $0) })
        type = KeyRows.type(ofFlags: row.first)
    }

    public var answer: CommandResult {
        type == .string ? .value(value, end: end, version: version) : .wrongType(type, end: end, version: version)
    }

    /// The common prefix of a collection's element rows, or `nil` for a string.
    public var elementPrefix: [UInt8]? { type == .string ? nil : [KeyRows.element] + value.prefix(8) }

    /// The number of elements of a collection. It is `nil` for a string, and for damaged metadata.
    public var elementCount: Int? {
        var reader: ByteReader = ByteReader(value.dropFirst(8), place: "collection")
        return type == .string ? nil : (try? reader.varint()).map { Int(clamping: $0) }
    }

    var row: [UInt8] {
        var row: [UInt8] = []
        KeyRows.appendHead(end: end, version: version, type: type, to: &row)
        return row + value
    }
}

extension KeyRecord {
    public func unlessOver(at now: UInt64) -> KeyRecord? { end.map { $0 <= now } == true ? nil : self }
}

extension KeyCondition {
    func holds(of record: KeyRecord?) -> Bool {
        switch self {
        case .always: true
        case .absent: record == nil
        case .present: record != nil
        case .equal(let value): record?.type == .string && record?.value == value
        case .unchanged(let value, let end):
            record.map { $0.type == .string && $0.value == value && $0.end == end } ?? false
        case .version(let version): record?.version == version
        }
    }
}

extension KeyLifetime {
    func end(now: UInt64, before: UInt64?) -> UInt64? {
        switch self {
        case .endless: nil
        case .kept: before
        case .lasts(let time): now.addingClamped(time)
        case .until(let end): end
        }
    }
}

extension LifetimeCondition {
    func allows(_ end: UInt64?, after before: UInt64?) -> Bool {
        // What doesn't end is as if it ended after everything else.
        let isLater = end.map { end in before.map { end > $0 } ?? false } ?? (before != nil)
        let isEarlier = before.map { before in end.map { $0 < before } ?? false } ?? (end != nil)
        return
            !(contains(.isEndless) && before != nil || contains(.hasEnd) && before == nil
            || contains(.grows) && !isLater || contains(.shrinks) && !isEarlier)
    }
}
