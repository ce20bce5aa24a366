internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import RaftLog

/// What one full read of a shard's family finds in it.
public struct ShardContents: Encodable, Sendable {
    /// A key and the size of its value, including elements.
    public struct Sized: Encodable, Sendable, Equatable {
        public var key: [UInt8]
        public var bytes: Int

        public func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: BytesKey.self)
            try container.encodeBytes(key, "key")
            try container.encode(bytes, "bytes")
        }
    }

    /// User keys, and the bytes of them and their values.
    public var keys: UInt64 = 0
    public var bytes: UInt64 = 0
    /// `ContentHash.description` of the keys and collection elements. It is equal on every engine, and in `group status`.
    public var contentHash = ""
    public var sessions: UInt64 = 0
    public var sessionHash = ""
    public var minKey: [UInt8]?
    public var maxKey: [UInt8]?
    /// Largest first.
    public var biggest: [Sized] = []

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: BytesKey.self)
        try container.encode(keys, "keys")
        try container.encode(bytes, "bytes")
        try container.encode(contentHash, "contentHash")
        try container.encode(sessions, "sessions")
        try container.encode(sessionHash, "sessionHash")
        try container.encodeBytes(minKey, "minKey")
        try container.encodeBytes(maxKey, "maxKey")
        try container.encode(biggest, "biggest")
    }

    /// Reads the whole family, and adds its rows to `summary`.
    static func read(
        _ family: InspectedGroup.ShardFamily, of group: InspectedGroup, biggest: Int, summary: KeySummaryBuilder?,
        _ progress: ReadProgress
    ) throws(EngineError) -> ShardContents {
        let tally = Tally(biggest: biggest, summary)
        try group.scan(family.family, family.name, progress) { key, value in
            tally.add(key, value)
            return true
        }
        return tally.contents
    }

    /// One for all records of a scan, so that nothing is made for each.
    private final class Tally {
        private var content: ContentHash = ContentHash()
        private var internalRows: ContentHash = ContentHash()
        private var keys: UInt64 = 0
        private var bytes: UInt64 = 0
        private var sessions: UInt64 = 0
        private var minKey: [UInt8]?
        private let last = KeyBuffer()
        private var biggest: LargestItems<Sized>
        private var elements: ElementSizes = ElementSizes()
        private let summary: KeySummaryBuilder?

        init(biggest: Int, _ summary: KeySummaryBuilder?) {
            (self.biggest, self.summary) = (LargestItems(limit: biggest), summary)
        }

        func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
            guard key.first == KeyRows.user else {
                if key.first == KeyRows.element {
                    bytes += UInt64(key.count + value.count)
                    content.add(key: key, value: value)
                    elements.add(row: key, valueBytes: value.count)
                }
                summary?.addRow(kind: key.first, bytes: key.count + value.count)
                if key.first == ShardRows.session { sessions += 1 }
                internalRows.add(key: key, value: value)
                return
            }
            content.add(key: key, value: value)
            if minKey == nil { minKey = Array(key.dropFirst()) }
            _ = last.advance(to: key)
            keys += 1
            let (name, record) = (UnsafeRawBufferPointer(rebasing: key.dropFirst()), UserRecord(bytes: value))
            let valueBytes = elements.valueBytes(of: record)
            bytes += UInt64(name.count + record.value.count)
            biggest.add(size: valueBytes, Sized(key: Array(name), bytes: valueBytes))
            summary?.add(name, record, valueBytes: valueBytes)
        }

        var contents: ShardContents {
            ShardContents(
                keys: keys, bytes: bytes, contentHash: content.description, sessions: sessions,
                sessionHash: internalRows.description, minKey: minKey,
                maxKey: last.bytes.map { Array($0.dropFirst()) },
                biggest: biggest.items)
        }
    }
}
