internal import Bytes
package import Keyspace

/// The interests that one shard may have. The leader logs them, because they decide refusals in apply.
package struct InterestLimits: Sendable, Equatable {
    /// Applies to the registrations that state no limits, so it must not change.
    package static let version4: InterestLimits = InterestLimits(keys: 16_384, prefixes: 1_024, bytes: 8 << 20)

    package var keys: Int
    package var prefixes: Int
    package var bytes: Int

    /// The part of a limit that one user without the admin permission may take.
    package static func userShare(of limit: Int) -> Int { limit - limit / 4 }

    var perUser: InterestLimits {
        InterestLimits(
            keys: Self.userShare(of: keys), prefixes: Self.userShare(of: prefixes), bytes: Self.userShare(of: bytes))
    }
}

/// A log command that creates, renews or releases the interest in a target.
public struct WatchRegistration: Sendable, Equatable {
    package enum Change: Sendable, Equatable {
        /// Creates or renews the interest, if necessary in place of unused ones.
        case use(InterestOwner, InterestLimits)
        /// A node's last watcher of the target has left.
        case release
    }

    package let target: WatchTarget
    /// Those that the group does not serve are skipped.
    package let shards: [ShardID]
    let retention: HistoryRetention
    /// `nil` before cluster version 5, which only creates and renews.
    let change: Change?

    package init(_ target: WatchTarget, shards: [ShardID], retention: HistoryRetention, change: Change? = nil) {
        (self.target, self.shards, self.retention, self.change) = (target, shards, retention, change)
    }

    func encode(to writer: inout ByteWriter) {
        target.encode(to: &writer)
        writer.varint(retention.age)
        writer.varint(retention.bytes)
        writer.varint(shards.count)
        for shard in shards { writer.varint(shard.index) }
        if change != nil { writer.byte(change == .release ? 2 : 1) }
        guard case .use(let owner, let limits) = change else { return }
        writer.varint(owner.rawValue)
        for limit in [limits.keys, limits.prefixes, limits.bytes] { writer.varint(limit) }
    }

    init(from reader: inout ByteReader, hasChange: Bool) throws(CodingError) {
        target = try WatchTarget(from: &reader)
        retention = try HistoryRetention(age: reader.varint(), bytes: reader.varint())
        shards = try (0..<reader.count()).map { (_) throws(CodingError) in ShardID(clamping: try reader.varint()) }
        change = hasChange ? try Change(from: &reader) : nil
    }
}

extension WatchRegistration.Change {
    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 1:
            self = try .use(
                InterestOwner(rawValue: reader.varint()),
                InterestLimits(
                    keys: Int(clamping: reader.varint()), prefixes: Int(clamping: reader.varint()),
                    bytes: Int(clamping: reader.varint())))
        case 2: self = .release
        default: throw CodingError("watch registration")
        }
    }
}

/// The user whose share of the limits a watch counts against.
package struct InterestOwner: Sendable, Hashable {
    /// An admin, or any client of a cluster without authentication.
    package static let unrestricted: InterestOwner = InterestOwner(rawValue: 0)

    let rawValue: UInt64
}

extension InterestOwner {
    package init(user: String) { rawValue = max(1, TargetIndex.hash(user.utf8)) }
}
