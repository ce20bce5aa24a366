/// The type of a key's value. The raw value is the lower half of a record's flags.
public enum ValueType: UInt8, Sendable, CaseIterable {
    case string, hash, list, set, sortedSet, stream

    /// As Redis reports it.
    public var name: String {
        switch self {
        case .string: "string"
        case .hash: "hash"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .stream: "stream"
        }
    }

    public init?(name: String) {
        guard let type = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = type
    }

    /// The error of a native request that needs a string.
    public var nativeError: String {
        "WRONGTYPE the key holds a \(name), not a string; use a Redis client to access it"
    }
}
