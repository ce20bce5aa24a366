/// A shard's number, 0..<shardCount: a contiguous run of hash slots (`Slot`).
///
/// A number from outside may name no shard of the cluster; whoever looks into a map with it asks `ShardMap.row(_:)`.
public struct ShardID: RawRepresentable, Hashable, Comparable, Codable, Sendable, CustomStringConvertible,
    ExpressibleByIntegerLiteral
{
    public let rawValue: UInt32

    public init(rawValue: UInt32) { self.rawValue = rawValue }
    public init(_ rawValue: UInt32) { self.rawValue = rawValue }
    public init(integerLiteral value: UInt32) { rawValue = value }

    /// What is no shard's number stays none: it becomes one that every map refuses.
    public init(clamping number: some BinaryInteger) { rawValue = UInt32(exactly: number) ?? UInt32.max }

    /// No cluster has so many.
    package static let max = ShardID(UInt32.max)

    /// The place of its row in a map.
    public var index: Int { Int(rawValue) }

    public static func < (left: ShardID, right: ShardID) -> Bool { left.rawValue < right.rawValue }
    public var description: String { String(rawValue) }
}

/// A shard under an epoch: the key of every step of a move. Every move of a shard has a higher epoch than the last.
public struct ShardEpoch: Sendable, Hashable, CustomStringConvertible {
    public var shard: ShardID
    public var epoch: UInt64

    public init(shard: ShardID, epoch: UInt64) {
        self.shard = shard
        self.epoch = epoch
    }

    public var description: String { "shard \(shard) under epoch \(epoch)" }
}
