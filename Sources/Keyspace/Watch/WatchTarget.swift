package import Bytes

/// The keys that a watch covers.
public struct WatchTarget: Sendable, Hashable {
    public let bytes: [UInt8]
    public let isPrefix: Bool

    package init(_ bytes: [UInt8], isPrefix: Bool) { (self.bytes, self.isPrefix) = (bytes, isPrefix) }

    public static func key(_ key: [UInt8]) -> WatchTarget { WatchTarget(key, isPrefix: false) }
    public static func key(_ key: String) -> WatchTarget { .key(Array(key.utf8)) }
    /// The empty prefix covers all keys.
    public static func prefix(_ prefix: [UInt8]) -> WatchTarget { WatchTarget(prefix, isPrefix: true) }
    public static func prefix(_ prefix: String) -> WatchTarget { .prefix(Array(prefix.utf8)) }

    package func covers(_ key: UnsafeRawBufferPointer) -> Bool {
        (isPrefix || key.count == bytes.count) && key.starts(with: bytes)
    }

    package func covers(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { covers($0) } }

    /// The indexes of the shards that can hold its keys.
    package func shards(of shardCount: Int) -> Range<Int> {
        if isPrefix, !Slot.isFixed(byPrefix: bytes) { return 0..<shardCount }
        let index = Slot.shard(of: bytes, shardCount: shardCount).index
        return index..<index + 1
    }

    package var validationError: String? {
        if isPrefix, bytes.isEmpty { return nil }
        do { try Limits.check(key: bytes) } catch { return error.description }
        return nil
    }

    package func encode(to writer: inout ByteWriter) {
        writer.byte(isPrefix ? 1 : 0)
        writer.blob(bytes)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        (isPrefix, bytes) = try (reader.byte() != 0, reader.blob())
        guard validationError == nil else { throw CodingError("watch target") }
    }
}
