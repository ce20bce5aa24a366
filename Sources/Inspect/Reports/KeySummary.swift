internal import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace

/// Totals over the user keys of a store. A shard that is stored twice counts once.
package struct KeySummary: Encodable, Sendable {
    package struct TypeUsage: Encodable, Sendable {
        package let type: String
        package var keys: Int = 0
        package var elements: Int = 0
        package var bytes: Int = 0
    }

    package struct TTLUsage: Encodable, Sendable {
        /// "none", "expired", "under 1 h", "under 1 d", "under 7 d" or "longer".
        package let ttl: String
        package var keys: Int = 0
        package var bytes: Int = 0
    }

    package struct ShardUsage: Encodable, Sendable {
        package let shard: ShardID
        package var keys: Int = 0
        package var bytes: Int = 0
    }

    package struct LargeKey: Encodable, Sendable {
        package let key: [UInt8]
        package let type: String
        package let shard: ShardID
        package let elements: Int?
        package let bytes: Int

        package func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: BytesKey.self)
            try container.encodeBytes(key, "key")
            try container.encode(type, "type")
            try container.encode(shard, "shard")
            try container.encode(elements, "elements")
            try container.encode(bytes, "bytes")
        }
    }

    package var keys: Int = 0
    package var bytes: Int = 0
    package var types: [TypeUsage] = ValueType.allCases.map { TypeUsage(type: $0.name) }
    package var ttls: [TTLUsage] = ["none", "expired", "under 1 h", "under 1 d", "under 7 d", "longer"].map {
        TTLUsage(ttl: $0)
    }
    package var largest: [LargeKey] = []
    /// Includes empty shards.
    package var shards: [ShardUsage] = []
    /// The bytes of the largest shard, relative to the mean.
    package var skew: Double?
    package var keySizes: SizeHistogram = SizeHistogram()
    package var valueSizes: SizeHistogram = SizeHistogram()
    /// Elements of deleted collections that background maintenance has not removed yet.
    package var deletedBytes: Int = 0
    package var watchHistoryBytes: Int = 0
    /// Sessions, the expiry index and other internal rows.
    package var internalBytes: Int = 0

    package var largestShard: ShardUsage? { shards.max { $0.bytes < $1.bytes } }
    var expired: TTLUsage { ttls[1] }
}

/// Builds a `KeySummary` shard by shard.
final class KeySummaryBuilder {
    private static let hour: UInt64 = 3_600_000

    private var summary: KeySummary = KeySummary()
    private var largest: LargestItems<KeySummary.LargeKey> = LargestItems(limit: 20)
    private var time: UInt64 = 0

    /// - Parameter time: the Unix milliseconds from which TTLs count.
    func begin(_ shard: ShardID, at time: UInt64) {
        summary.shards.append(KeySummary.ShardUsage(shard: shard))
        self.time = time
    }

    func add(_ key: UnsafeRawBufferPointer, _ record: UserRecord, valueBytes: Int) {
        let (bytes, elements) = (key.count + valueBytes, record.elementCount)
        let (type, ttl, last) = (Int(record.type.rawValue), ttlIndex(record.end), summary.shards.count - 1)
        summary.types[type].keys += 1
        summary.types[type].elements &+= elements ?? 0
        summary.types[type].bytes += bytes
        summary.ttls[ttl].keys += 1
        summary.ttls[ttl].bytes += bytes
        summary.shards[last].keys += 1
        summary.shards[last].bytes += bytes
        summary.keySizes.add(key.count)
        summary.valueSizes.add(valueBytes)
        summary.deletedBytes -= valueBytes - record.value.count
        let shard = summary.shards[last].shard
        largest.add(
            size: bytes, .init(key: Array(key), type: record.type.name, shard: shard, elements: elements, bytes: bytes))
    }

    func addRow(kind: UInt8?, bytes: Int) {
        switch kind {
        // `add` subtracts the elements that have a key.
        case KeyRows.element: summary.deletedBytes += bytes
        case ShardRows.history, ShardRows.historyState, ShardRows.interest: summary.watchHistoryBytes += bytes
        default: summary.internalBytes += bytes
        }
    }

    /// - Parameter held: all shards of the store, including those without rows.
    func finish(held: Set<ShardID>) -> KeySummary {
        var result = summary
        result.shards += held.subtracting(summary.shards.map(\.shard)).map { KeySummary.ShardUsage(shard: $0) }
        result.shards.sort { $0.shard < $1.shard }
        for type in result.types { (result.keys, result.bytes) = (result.keys + type.keys, result.bytes + type.bytes) }
        result.largest = largest.items
        if result.bytes > 0, let largest = result.largestShard {
            result.skew = (100 * Double(largest.bytes * result.shards.count) / Double(result.bytes)).rounded() / 100
        }
        return result
    }

    private func ttlIndex(_ expiry: UInt64?) -> Int {
        guard let expiry else { return 0 }
        guard expiry > time else { return 1 }
        let hours = (expiry - time) / Self.hour
        return hours < 1 ? 2 : hours < 24 ? 3 : hours < 7 * 24 ? 4 : 5
    }
}
