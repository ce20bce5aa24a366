public import Bytes
public import Keyspace

// Commands on keys of any type.

/// Deletes a key if a condition holds. It fails for an absent key.
public struct DeleteKey: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 2
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let condition: KeyCondition

    public var traits: CommandTraits {
        condition == .always ? [.writes, .neverAborts] : condition.traits.union(.writes)
    }
    public var argumentBytes: Int { condition.operandBytes }

    public init(_ key: [UInt8], if condition: KeyCondition = .always) {
        self.key = key
        self.condition = condition
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, if: try KeyCondition(from: &reader))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        condition.encode(to: &writer)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        guard let record = try rows.record(key), condition.holds(of: record) else { return .done(false) }
        try rows.store(nil, at: key)
        return .done(true)
    }
}

/// Sets or removes a key's expiry. A time in the past deletes the key.
public struct ExpireKey: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 6
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    private(set) var lifetime: KeyLifetime
    let condition: LifetimeCondition

    public var traits: CommandTraits { .writes }
    public var expiry: KeyLifetime? {
        get { lifetime == .endless || lifetime == .kept ? nil : lifetime }
        set { lifetime = newValue ?? lifetime }
    }

    public init(_ key: [UInt8], _ lifetime: KeyLifetime, if condition: LifetimeCondition = []) {
        self.key = key
        self.lifetime = lifetime
        self.condition = condition
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, try KeyLifetime(from: &reader), if: LifetimeCondition(rawValue: try reader.byte()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        lifetime.encode(to: &writer)
        writer.byte(condition.rawValue)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        guard var record = try rows.record(key) else { return .done(false) }
        let now: UInt64 = try rows.now()
        let expiry: UInt64? = lifetime.end(now: now, before: record.end)
        guard condition.allows(expiry, after: record.end) else { return .done(false) }
        record.end = expiry
        try rows.store(record.unlessOver(at: now), at: key)
        return .done(true)
    }
}

/// Moves a value and its expiry to another key.
public struct RenameKey: KeyCommand, DecodableCommand {
    static let tags: [UInt8] = [7, 8]
    public let key: [UInt8]
    let target: [UInt8]
    let replaces: Bool

    public var traits: CommandTraits { [.reads, .writes] }
    public var destination: [UInt8]? { target }
    public var argumentBytes: Int { target.count }

    public init(_ key: [UInt8], to target: [UInt8], replaces: Bool) {
        self.key = key
        self.target = target
        self.replaces = replaces
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, to: try reader.blob(), replaces: tag == 8)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(replaces ? 8 : 7)
        writer.blob(target)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let result: KeyAnswer = try CopyKey(key, to: target, replaces: replaces).copyRecord(on: &rows)
        guard try rows.record(key) != nil else { return .refused(.noSuchKey) }
        guard key != target else { return .done(replaces) }
        if result.cameAbout { try rows.store(nil, at: key) }
        return result
    }
}

/// Copies a value and its expiry to another key.
public struct CopyKey: KeyCommand, DecodableCommand {
    static let tags: [UInt8] = [9, 10]
    public let key: [UInt8]
    let target: [UInt8]
    let replaces: Bool

    public var traits: CommandTraits { [.reads, .logged, .addsData] }
    public var destination: [UInt8]? { target }
    public var argumentBytes: Int { target.count }

    public init(_ key: [UInt8], to target: [UInt8], replaces: Bool) {
        self.key = key
        self.target = target
        self.replaces = replaces
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, to: try reader.blob(), replaces: tag == 10)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(replaces ? 10 : 9)
        writer.blob(target)
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let result: KeyAnswer = try copyRecord(on: &rows)
        if result.cameAbout, var record = try rows.record(target), let prefix = record.elementPrefix {
            record.value = try rows.elements.copyCollection(at: prefix).dropFirst() + Array(record.value.dropFirst(8))
            try rows.store(record, at: target)
        }
        return result
    }

    /// Afterwards, both keys of a collection refer to the same elements.
    fileprivate func copyRecord(on rows: inout RowView) throws -> KeyAnswer {
        let (record, old): (KeyRecord?, KeyRecord?) = (try rows.record(key), try rows.record(target))
        let copies: Bool = record != nil && key != target && (replaces || old == nil)
        if copies { try rows.store(record, at: target) }
        rows.cost += (copies ? record : old)?.value.count ?? 0
        return .done(copies)
    }
}

/// Tests a condition, and skips the following commands if it does not hold.
public struct CheckKey: KeyCommand, DecodableCommand {
    static let tag: UInt8 = 14
    static let tags: [UInt8] = [tag]
    public let key: [UInt8]
    let condition: KeyCondition
    let skipped: Int

    public var traits: CommandTraits { condition.traits.union(.logged) }
    public var argumentBytes: Int { condition.operandBytes }
    public var skipsOnFailure: Int { skipped }

    public init(_ key: [UInt8], _ condition: KeyCondition, orSkip skipped: Int) {
        self.key = key
        self.condition = condition
        self.skipped = skipped
    }

    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        self.init(key, try KeyCondition(from: &reader), orSkip: Int(clamping: try reader.varint()))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tag)
        condition.encode(to: &writer)
        writer.varint(UInt64(clamping: skipped))
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        .done(condition.holds(of: try rows.record(key)))
    }
}
