package import Keyspace

/// A node's `ScanCursors`, for use on any thread.
package protocol ScanCursorStore: AnyObject, Sendable {
    func keep(_ position: ScanCursors.Position) -> UInt64
    func resume(_ cursor: UInt64) -> ScanCursors.Position?
}

/// Maps the numeric cursors of `SCAN` to positions.
///
/// A scan in progress holds one entry, however long it is. A cursor also names its shard, so one whose entry was evicted
/// resumes at the start of that shard: `SCAN` may repeat keys, but must not miss any.
package struct ScanCursors: Sendable {
    package struct Position: Sendable, Equatable {
        package var shard: ShardID
        /// The last visited key, or empty at the start of the shard.
        package var after: [UInt8]

        package init(shard: ShardID, after: [UInt8]) { (self.shard, self.after) = (shard, after) }
    }

    package static let countMax: Int = 16_384
    private static let usedMax: Int = 4_096
    private static let shardBits: UInt64 = 11

    private var unused: [UInt64: [UInt8]] = [:]
    /// Kept for clients that repeat a call.
    private var used: [UInt64: [UInt8]] = [:]
    private var serials: Range<UInt64>

    /// - Parameter seed: tells this process's cursors from those of others. All cursors fit into a double.
    package init(seed: UInt64) {
        let first: UInt64 = (seed >> 23) + (1 << 32)
        serials = first..<first
    }

    package mutating func keep(_ position: Position) -> UInt64 {
        let cursor: UInt64 = serials.upperBound << Self.shardBits | UInt64(position.shard.index)
        serials = serials.lowerBound..<serials.upperBound + 1
        Self.evict(from: &unused, limit: Self.countMax, for: position.after)
        unused[cursor] = position.after
        return cursor
    }

    /// Returns `nil` for a cursor that this process did not issue.
    package mutating func resume(_ cursor: UInt64) -> Position? {
        guard serials.contains(cursor >> Self.shardBits) else { return nil }
        if let key = unused.removeValue(forKey: cursor) {
            Self.evict(from: &used, limit: Self.usedMax, for: key)
            used[cursor] = key
        }
        return Position(shard: ShardID(clamping: Int(cursor % (1 << Self.shardBits))), after: used[cursor] ?? [])
    }

    private static func evict(from table: inout [UInt64: [UInt8]], limit: Int, for key: [UInt8]) {
        // Keeps the table's size in bytes about the same with long keys.
        let limit = limit / (1 + key.count / 512)
        guard table.count >= limit else { return }
        for cursor in table.keys.sorted().prefix(limit / 4) { table[cursor] = nil }
    }
}
