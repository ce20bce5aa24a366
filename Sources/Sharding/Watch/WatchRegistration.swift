internal import Bytes
package import Keyspace

/// A log command that creates or renews the interest in a target.
public struct WatchRegistration: Sendable, Equatable {
    /// The interests of one shard. These limits decide refusals in apply, so they change only with a cluster version.
    package static let keysMax: Int = 16_384
    package static let prefixesMax: Int = 1_024
    package static let bytesMax: Int = 8 << 20

    package let target: WatchTarget
    /// Those that the group does not serve are skipped.
    package let shards: [ShardID]
    let retention: HistoryRetention

    package init(_ target: WatchTarget, shards: [ShardID], retention: HistoryRetention) {
        (self.target, self.shards, self.retention) = (target, shards, retention)
    }

    func encode(to writer: inout ByteWriter) {
        target.encode(to: &writer)
        writer.varint(retention.age)
        writer.varint(retention.bytes)
        writer.varint(shards.count)
        for shard in shards { writer.varint(shard.index) }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        target = try WatchTarget(from: &reader)
        retention = try HistoryRetention(age: reader.varint(), bytes: reader.varint())
        shards = try (0..<reader.count()).map { (_) throws(CodingError) in ShardID(clamping: try reader.varint()) }
    }
}
