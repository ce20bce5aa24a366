package import Keyspace

/// A change of the policy, as the controller's log stores it. Its description contains no secret.
public enum AuthChange: Sendable, Equatable, CustomStringConvertible {
    case addUser(String, PasswordHash?, roles: Set<String>, SessionMask)
    case setPassword(user: String, PasswordHash?)
    case removeUser(String)
    case grantRoles(user: String, Set<String>)
    case revokeRoles(user: String, Set<String>)
    case addRole(String, Set<Grant>)
    /// Also takes the role from its users.
    case removeRole(String)
    case grant(role: String, Set<Grant>)
    case revoke(role: String, Set<Grant>)
    case setEnabled(Bool)

    public var description: String {
        func list(_ roles: Set<String>) -> String { roles.sorted().map { " " + quoted($0) }.joined() }
        func list(_ grants: Set<Grant>) -> String { grants.sorted().map { " \($0)" }.joined() }
        return switch self {
        case .addUser(let name, _, let roles, _): "user add \(quoted(name))\(list(roles))"
        case .setPassword(let name, _): "user passwd \(quoted(name))"
        case .removeUser(let name): "user remove \(quoted(name))"
        case .grantRoles(let name, let roles): "user grant \(quoted(name))\(list(roles))"
        case .revokeRoles(let name, let roles): "user revoke \(quoted(name))\(list(roles))"
        case .addRole(let name, let grants): "role add \(quoted(name))\(list(grants))"
        case .removeRole(let name): "role remove \(quoted(name))"
        case .grant(let name, let grants): "role grant \(quoted(name))\(list(grants))"
        case .revoke(let name, let grants): "role revoke \(quoted(name))\(list(grants))"
        case .setEnabled(let isEnabled): isEnabled ? "auth enable" : "auth disable"
        }
    }
}

extension AuthPolicy {
    /// Returns the policy after the change. The revision increases only if something changed.
    package func applying(_ change: AuthChange) throws(KvError) -> AuthPolicy {
        var next: AuthPolicy = self
        try next.apply(change)
        guard next != self else { return self }
        guard !next.isEnabled || next.hasAdmin else {
            throw KvError(
                .failedPrecondition,
                isEnabled
                    ? "this change would remove the last admin; grant the role admin to another user first"
                    : "authentication needs an admin; run `flotilla user add NAME --role admin` first")
        }
        next.revision += 1
        guard next.encoded.count <= AuthLimits.policyBytesMax else {
            throw KvError(
                .failedPrecondition,
                "users and roles would exceed \(AuthLimits.policyBytesMax >> 10) KiB; remove unused ones")
        }
        return next
    }

    private var hasAdmin: Bool {
        users.values.contains { $0.roles.contains { grants(ofRole: $0)?.contains(.admin) == true } }
    }

    private mutating func apply(_ change: AuthChange) throws(KvError) {
        switch change {
        case .addUser(let name, let password, let roles, let mask):
            try Self.validate(name: name)
            guard name != "flotilla-node" else {
                throw KvError(
                    .invalidArgument, "the name flotilla-node is reserved for node certificates; choose another")
            }
            guard users[name] == nil else { throw KvError(.failedPrecondition, "user \(quoted(name)) already exists") }
            users[name] = User(password: password, roles: [], sessionMask: mask)
            try apply(.grantRoles(user: name, roles))
        case .setPassword(let name, let password):
            _ = try user(name)
            users[name]?.password = password
        case .removeUser(let name):
            _ = try user(name)
            users[name] = nil
        case .grantRoles(let name, let added):
            for role in added.sorted() { try Self.validate(name: role) }
            let all: Set<String> = try user(name).roles.union(added)
            guard all.count <= AuthLimits.rolesPerUserMax else {
                throw KvError(.invalidArgument, "a user has at most \(AuthLimits.rolesPerUserMax) roles")
            }
            if let unknown = added.filter({ grants(ofRole: $0) == nil }).min() { throw Self.unknown("role", unknown) }
            users[name]?.roles = all
        case .revokeRoles(let name, let removed):
            if let missing = removed.subtracting(try user(name).roles).min() {
                throw KvError(
                    .notFound, "user \(quoted(name)) lacks the role \(quoted(missing)); see `flotilla user list`")
            }
            users[name]?.roles.subtract(removed)
        case .addRole(let name, let added):
            try Self.validate(name: name)
            guard grants(ofRole: name) == nil else {
                throw KvError(.failedPrecondition, "role \(quoted(name)) already exists")
            }
            customRoles[name] = []
            try apply(.grant(role: name, added))
        case .removeRole(let name):
            _ = try customRole(name)
            customRoles[name] = nil
            for user in Array(users.keys) { users[user]?.roles.remove(name) }
        case .grant(let name, let added):
            let all: Set<Grant> = try customRole(name).union(added)
            guard all.count <= AuthLimits.grantsPerRoleMax else {
                throw KvError(.invalidArgument, "a role has at most \(AuthLimits.grantsPerRoleMax) permissions")
            }
            guard added.allSatisfy({ $0.prefix?.count ?? 0 <= AuthLimits.prefixBytesMax }) else {
                throw KvError(.invalidArgument, "a key prefix has at most \(AuthLimits.prefixBytesMax) bytes")
            }
            customRoles[name] = all
        case .revoke(let name, let removed):
            if let missing = removed.subtracting(try customRole(name)).min() {
                throw KvError(
                    .notFound, "role \(quoted(name)) lacks the permission \(missing); see `flotilla role list`")
            }
            customRoles[name]?.subtract(removed)
        case .setEnabled(let value): isEnabled = value
        }
    }

    private func user(_ name: String) throws(KvError) -> User {
        guard let user = users[name] else { throw Self.unknown("user", name) }
        return user
    }

    private func customRole(_ name: String) throws(KvError) -> Set<Grant> {
        guard Self.builtInRoles[name] == nil else {
            throw KvError(
                .failedPrecondition, "role \(quoted(name)) is built in; create your own with `flotilla role add`")
        }
        guard let grants = customRoles[name] else { throw Self.unknown("role", name) }
        return grants
    }

    private static func unknown(_ kind: String, _ name: String) -> KvError {
        KvError(.notFound, "\(kind) \(quoted(name)) does not exist; see `flotilla \(kind) list`")
    }

    private static func validate(name: String) throws(KvError) {
        guard !isValid(name: name) else { return }
        throw KvError(
            .invalidArgument,
            "\(quoted(name)) is not a valid name; use 1 to \(AuthLimits.nameBytesMax) ASCII letters, digits and _ . @ -"
        )
    }

    package static func isValid(name: String) -> Bool {
        (1...AuthLimits.nameBytesMax).contains(name.utf8.count)
            && name.utf8.allSatisfy {
                switch Unicode.Scalar($0) {
                case "a"..."z", "A"..."Z", "0"..."9", "_", ".", "@", "-": true
                default: false
                }
            }
    }
}
