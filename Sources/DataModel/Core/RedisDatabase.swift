/// Maps the keys that a Redis client names to stored keys.
///
/// In standalone mode, database `n` stores its keys under the prefix `{dbn}`. That hash tag puts them in one slot.
public struct RedisDatabase: Sendable, Hashable {
    /// Cluster and proxy modes: the whole keyspace, with unchanged keys.
    public static let keyspace: RedisDatabase = RedisDatabase(number: 0, prefix: [])
    public static let standalone: [RedisDatabase] = (0..<16).map {
        RedisDatabase(number: $0, prefix: Array("{db\($0)}".utf8))
    }

    public let number: Int
    public let prefix: [UInt8]

    public var isStandalone: Bool { !prefix.isEmpty }

    /// The standalone database that a stored key belongs to.
    package static func holding(_ key: UnsafeRawBufferPointer) -> RedisDatabase? {
        key.starts(with: "{db".utf8) ? standalone.first { key.starts(with: $0.prefix) } : nil
    }

    public func storedKey(_ key: [UInt8]) -> [UInt8] { isStandalone ? prefix + key : key }
    public func clientKey(_ stored: [UInt8]) -> [UInt8] {
        isStandalone ? Array(stored.dropFirst(prefix.count)) : stored
    }
}
