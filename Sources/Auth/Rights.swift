internal import Bytes
package import Keyspace

/// The combined grants of a user's roles. Checking a key does not allocate.
package final class Rights: Sendable {
    package static let unrestricted: Rights = Rights(user: "", roles: [RoleRights([.admin])])

    package let user: String
    package let isAdmin: Bool
    package let sessionMask: SessionMask?
    /// Shared between users, so memory follows the size of the policy.
    private let roles: [RoleRights]

    init(user: String, roles: [RoleRights], sessionMask: SessionMask? = nil) {
        self.user = user
        self.roles = roles
        self.sessionMask = sessionMask
        isAdmin = roles.contains { $0.grants.contains(.admin) }
    }

    package convenience init(user: String, grants: Set<Grant>) { self.init(user: user, roles: [RoleRights(grants)]) }

    package var grants: Set<Grant> { roles.reduce(into: []) { $0.formUnion($1.grants) } }

    /// It may neither write a key nor publish.
    package var isReadOnly: Bool { !isAdmin && roles.allSatisfy { $0.writable.prefixes.isEmpty } }

    package func has(_ permission: Permission) -> Bool {
        switch permission {
        case .anyone, .authenticated: true
        case .monitor: isAdmin || roles.contains { $0.grants.contains(.monitor) }
        case .admin: isAdmin
        case .node: false
        }
    }

    package func require(_ permission: Permission) throws(KvError) {
        guard has(permission) else { throw denial("needs the \(permission.rawValue) permission") }
    }

    package func canRead(_ key: UnsafeRawBufferPointer) -> Bool {
        isAdmin || roles.contains { $0.readable.prefix(of: key) != nil }
    }

    package func canWrite(_ key: UnsafeRawBufferPointer) -> Bool {
        isAdmin || roles.contains { $0.writable.prefix(of: key) != nil }
    }

    package func canRead(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { canRead($0) } }
    package func canWrite(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { canWrite($0) } }

    /// Whether one readable prefix covers the range. `end` is exclusive; an empty one means no upper bound.
    package func canRead(from start: [UInt8], to end: [UInt8]) -> Bool {
        isAdmin
            || roles.contains { role in
                guard let prefix = start.withUnsafeBytes({ role.readable.prefix(of: $0) }) else { return false }
                guard let limit = successor(ofPrefix: prefix) else { return true }
                return !end.isEmpty && !limit.lexicographicallyPrecedes(end)
            }
    }

    package func denial(_ reason: String) -> KvError {
        KvError(denial: .permissionDenied, "user \(quoted(user)) \(reason)")
    }
}

struct RoleRights: Sendable {
    let grants: Set<Grant>
    let readable: PrefixSet
    let writable: PrefixSet

    init(_ grants: Set<Grant>) {
        self.grants = grants
        readable = PrefixSet(grants.compactMap { if case .read(let prefix) = $0 { prefix } else { nil } })
        writable = PrefixSet(grants.compactMap { if case .write(let prefix) = $0 { prefix } else { nil } })
    }
}

struct PrefixSet: Sendable {
    /// Sorted, and none starts with another. Only the last one that is not above a key can therefore match it.
    private(set) var prefixes: [[UInt8]] = []

    init(_ all: [[UInt8]]) {
        for prefix in all.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            if let last = prefixes.last, prefix.starts(with: last) { continue }
            prefixes.append(prefix)
        }
    }

    func prefix(of key: UnsafeRawBufferPointer) -> [UInt8]? {
        var (low, high): (Int, Int) = (0, prefixes.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if key.lexicographicallyPrecedes(prefixes[middle]) { high = middle } else { low = middle + 1 }
        }
        return low > 0 && key.starts(with: prefixes[low - 1]) ? prefixes[low - 1] : nil
    }
}
