/// One permission that a role gives to its users.
public enum Grant: Sendable, Hashable, Comparable, CustomStringConvertible {
    /// Every operation on every key, except the calls between nodes.
    case admin
    /// Node status and metrics.
    case monitor
    /// The empty prefix covers all keys.
    case read(prefix: [UInt8])
    case write(prefix: [UInt8])

    package static func set(admin: Bool, monitor: Bool, read: [[UInt8]], write: [[UInt8]]) -> Set<Grant> {
        var grants: Set<Grant> = Set(read.map(Grant.read)).union(write.map(Grant.write))
        if admin { grants.insert(.admin) }
        if monitor { grants.insert(.monitor) }
        return grants
    }

    package var prefix: [UInt8]? {
        switch self {
        case .admin, .monitor: nil
        case .read(let prefix), .write(let prefix): prefix
        }
    }

    package var name: String {
        switch self {
        case .admin: "admin"
        case .monitor: "monitor"
        case .read: "read"
        case .write: "write"
        }
    }

    public var description: String { prefix.map { "\(name) \(quoted($0))" } ?? name }

    public static func < (left: Grant, right: Grant) -> Bool {
        left.name == right.name
            ? (left.prefix ?? []).lexicographicallyPrecedes(right.prefix ?? []) : left.name < right.name
    }
}
