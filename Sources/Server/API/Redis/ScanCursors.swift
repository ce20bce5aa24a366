internal import Keyspace

/// Where scans go on. A cursor of Redis is a number, and a position is a key: so the positions are kept here, the last ones.
struct ScanCursors: Sendable {
    struct Position: Sendable, Equatable {
        var shard: ShardID
        /// The last key that was looked at; empty: none in this shard.
        var after: [UInt8]
    }

    static let countMax = 4_096

    private var positions: [UInt64: Position] = [:]
    /// Other nodes, and this one in another life, begin elsewhere: their cursors mean nothing here. All fit into a double.
    private var last = UInt64.random(in: 1 << 32..<1 << 52)

    /// A number that wasn't given before.
    mutating func keep(_ position: Position) -> UInt64 {
        last += 1
        positions[last] = position
        positions[last - UInt64(Self.countMax)] = nil
        return last
    }

    subscript(cursor: UInt64) -> Position? { positions[cursor] }
}
