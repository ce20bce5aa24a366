internal import Bytes

/// The encoding of user keys as rows. The first byte of a row key is its kind.
public enum KeyRows {
    /// End (8 bytes, big-endian), user key -> nothing: which keys end first.
    @inlinable public static var keyEnd: UInt8 { 0x03 }
    /// User key -> `PaddedExpiry`.
    @inlinable public static var padding: UInt8 { 0x04 }
    /// The only row of its kind: `KeySample`.
    @inlinable public static var sample: UInt8 { 0x05 }
    /// The key prefix of deleted elements -> the row at which their removal continues.
    @inlinable public static var garbage: UInt8 { 0x06 }
    /// The only row of its kind: the last collection ID (8 bytes, big-endian).
    @inlinable public static var lastCollection: UInt8 { 0x07 }
    /// Collection ID (8 bytes, big-endian), a suffix that depends on the type -> element.
    @inlinable public static var element: UInt8 { 0x08 }
    /// User key -> nothing: a sorted set whose rank counts may be incomplete.
    @inlinable public static var uncounted: UInt8 { 0x0a }
    /// The only row of its kind: the row at which the search for uncounted sets continues, or nothing at its end.
    @inlinable public static var rankSearch: UInt8 { 0x0b }
    /// User key -> record.
    @inlinable public static var user: UInt8 { 0x10 }

    public static func userKey(_ key: [UInt8]) -> [UInt8] { Self.key(user, key) }

    /// `[kind] + rest`, with one allocation.
    public static func key(_ kind: UInt8, _ rest: [UInt8]) -> [UInt8] {
        // `Array(unsafeUninitializedCapacity:)` would look its type up at run time.
        var key: [UInt8] = []
        key.reserveCapacity(rest.count + 1)
        key.append(kind)
        key += rest
        return key
    }

    /// A record is a byte of flags, its end if it has one and its version if it has one (8 bytes each, big-endian), and the
    /// value. The lower half of the flags is the `ValueType`.
    public static func record(_ value: [UInt8], end: UInt64? = nil, version: UInt64 = 0) -> [UInt8] {
        var record: [UInt8] = []
        record.reserveCapacity(17 + value.count)
        appendHead(end: end, version: version, to: &record)
        record += value
        return record
    }

    /// What a record has before its value.
    public static func appendHead(end: UInt64?, version: UInt64, type: ValueType = .string, to record: inout [UInt8]) {
        record.append(type.rawValue | (end == nil ? 0 : endFlag) | (version == 0 ? 0 : versionFlag))
        if let end { append(end, to: &record) }
        if version != 0 { append(version, to: &record) }
    }

    private static func append(_ number: UInt64, to record: inout [UInt8]) {
        withUnsafeBytes(of: number.bigEndian) { record.append(contentsOf: $0) }
    }

    private static var endFlag: UInt8 { 0x10 }
    private static var versionFlag: UInt8 { 0x20 }

    private static func headerBytes(_ flags: UInt8?) -> Int {
        guard let flags else { return 1 }
        return 1 + (flags & endFlag == 0 ? 0 : 8) + (flags & versionFlag == 0 ? 0 : 8)
    }

    public static func value(ofRecord record: [UInt8]) -> [UInt8] { Array(record.dropFirst(headerBytes(record.first))) }

    /// The value of a record in place.
    public static func value(ofRecord record: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: record.dropFirst(headerBytes(record.first)))
    }

    /// From when on a key is absent, by its shard's time; `nil`: it doesn't end.
    public static func end(ofRecord record: [UInt8]) -> UInt64? {
        guard let flags = record.first, flags & endFlag != 0 else { return nil }
        return record.withUnsafeBytes { end(ofRecord: $0) }
    }

    public static func end(ofRecord record: UnsafeRawBufferPointer) -> UInt64? {
        guard let flags = record.first, flags & endFlag != 0 else { return nil }
        return bigEndianNumber(UnsafeRawBufferPointer(rebasing: record.dropFirst()))
    }

    /// `KeyAnswer.value` says what it is; 0: it has none.
    public static func version(ofRecord record: UnsafeRawBufferPointer) -> UInt64 {
        guard let flags = record.first, flags & versionFlag != 0 else { return 0 }
        return bigEndianNumber(UnsafeRawBufferPointer(rebasing: record.dropFirst(headerBytes(flags) - 8))) ?? 0
    }

    /// Of a record of a key that doesn't end: nearly all are.
    @inlinable
    public static func isEndlessRecord(_ row: UnsafeRawBufferPointer) -> Bool {
        !row.isEmpty && (row[0] == 0x20 && row.count > 8 || row[0] == 0)
    }

    /// Whether a row is what `record` writes.
    public static func isRecord(_ row: UnsafeRawBufferPointer) -> Bool {
        guard let flags = row.first else { return false }
        return ValueType(rawValue: flags & ~(endFlag | versionFlag)) != nil && row.count >= headerBytes(flags)
    }

    public static func type(ofFlags flags: UInt8?) -> ValueType { ValueType(rawValue: (flags ?? 0) & 0x0f) ?? .string }

    /// The common prefix of a collection's element rows, or `nil` for a string.
    public static func elementPrefix(ofRecord record: [UInt8]) -> [UInt8]? {
        type(ofFlags: record.first) == .string ? nil : KeyRecord(row: record).elementPrefix
    }

    public static func keyEndRow(_ end: UInt64, _ key: [UInt8]) -> [UInt8] {
        [keyEnd] + bigEndianBytes(end) + key
    }

}
