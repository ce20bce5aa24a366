/// A group's number: the controller's is 0, shard groups' are chosen by whoever joins them.
public struct GroupID: RawRepresentable, Hashable, Comparable, Codable, Sendable, CustomStringConvertible,
    ExpressibleByIntegerLiteral
{
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    public init(integerLiteral value: UInt64) { rawValue = value }

    /// Owns the shard map.
    public static let controller: GroupID = 0
    /// Where a row of the shard map names no group: the same number, since the controller never serves a shard.
    public static let none: GroupID = 0
    package static let max = GroupID(UInt64.max)
    /// Of a group that joins: what JavaScript can tell from its neighbours.
    package static let valueMax: UInt64 = 1 << 53 - 1

    public static func < (left: GroupID, right: GroupID) -> Bool { left.rawValue < right.rawValue }
    public var description: String { String(rawValue) }
}
