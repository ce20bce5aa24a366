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
    private static let firstSerial: UInt64 = 1 << 32
    private static let adoptedMax: Int = 512

    private var unused: Table = Table()
    /// Kept for clients that repeat a call.
    private var used: Table = Table()
    /// Cursors of other nodes, in two generations.
    private var adopted: (new: [UInt64: [UInt8]], old: [UInt64: [UInt8]]) = ([:], [:])
    private var serials: Range<UInt64>

    /// - Parameter seed: tells this process's cursors from those of others. All cursors fit into a double.
    package init(seed: UInt64) {
        let first: UInt64 = (seed >> 23) + Self.firstSerial
        serials = first..<first
    }

    package mutating func keep(_ position: Position) -> UInt64 {
        let cursor: UInt64 = serials.upperBound << Self.shardBits | UInt64(position.shard.index)
        serials = serials.lowerBound..<serials.upperBound + 1
        unused.insert(position.after, for: cursor, countMax: Self.countMax)
        return cursor
    }

    /// Whether any node could have issued the cursor.
    package static func isWellFormed(_ cursor: UInt64) -> Bool { (firstSerial << shardBits..<1 << 53).contains(cursor) }

    /// Equal for millions of consecutive cursors of one process, and rarely for those of two.
    package static func series(of cursor: UInt64) -> UInt64 { cursor >> (shardBits + 24) }

    /// Stores the position of another node's cursor.
    package mutating func adopt(_ cursor: UInt64, after key: [UInt8]) {
        if adopted.new.count >= Self.adoptedMax { adopted = ([:], adopted.new) }
        adopted.new[cursor] = key
    }

    /// Returns `nil` for a cursor that this process has neither issued nor adopted.
    package mutating func resume(_ cursor: UInt64) -> Position? {
        resumeIssued(cursor) ?? (adopted.new[cursor] ?? adopted.old[cursor]).map { Self.position(cursor, after: $0) }
    }

    package mutating func resumeIssued(_ cursor: UInt64) -> Position? {
        guard serials.contains(cursor >> Self.shardBits) else { return nil }
        if let key = unused.remove(cursor) { used.insert(key, for: cursor, countMax: Self.usedMax) }
        return Self.position(cursor, after: used.keys[cursor] ?? [])
    }

    private static func position(_ cursor: UInt64, after key: [UInt8]) -> Position {
        Position(shard: ShardID(clamping: Int(cursor % (1 << shardBits))), after: key)
    }

    private struct Table: Sendable {
        private static let bytesMax: Int = 8 << 20

        private(set) var keys: [UInt64: [UInt8]] = [:]
        private var bytes: Int = 0

        /// A full table loses its oldest quarter.
        mutating func insert(_ key: [UInt8], for cursor: UInt64, countMax: Int) {
            if keys.count >= countMax || bytes >= Self.bytesMax {
                for old in keys.keys.sorted().prefix(keys.count / 4) { _ = remove(old) }
            }
            keys[cursor] = key
            bytes += key.count
        }

        mutating func remove(_ cursor: UInt64) -> [UInt8]? {
            let key = keys.removeValue(forKey: cursor)
            bytes -= key?.count ?? 0
            return key
        }
    }
}
