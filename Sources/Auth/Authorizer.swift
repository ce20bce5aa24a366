package import Keyspace

/// Decides what each principal may do on one node, under one revision of the policy.
package final class Authorizer: Sendable {
    /// The node's settings that apply while authentication is off.
    package struct Listener: Sendable {
        let requiresTLS: Bool
        let allowsAnonymous: Bool

        /// - Parameter allowsAnonymous: the node listens on loopback, or was started with `--insecure`.
        package init(requiresTLS: Bool, allowsAnonymous: Bool) {
            self.requiresTLS = requiresTLS
            self.allowsAnonymous = allowsAnonymous || !requiresTLS
        }
    }

    private struct User {
        let rights: Rights
        /// Admin rights while authentication is off.
        let certificateRights: Rights
        let salt: [UInt8]?
    }

    /// Marks a forwarded user whose roles apply although authentication is off. No user name contains a colon.
    private static let restrictedPrefix: String = "password:"

    package let policy: AuthPolicy
    /// Caches `policy.row`.
    package let row: [UInt8]?
    /// Whether a leader has confirmed the policy since the node started. Until then it may be missing or outdated.
    package let isConfirmed: Bool
    package let listener: Listener
    private let users: [String: User]

    package init(_ policy: AuthPolicy, isConfirmed: Bool, listener: Listener) {
        self.policy = policy
        self.isConfirmed = isConfirmed
        self.listener = listener
        row = policy.row
        let roles: [String: RoleRights] = policy.roles.mapValues(RoleRights.init)
        users = policy.users.reduce(into: [:]) { users, entry in
            // Masks also apply while authentication is off, so a retry across `auth enable` finds its session.
            func rights(_ names: Set<String>) -> Rights {
                Rights(user: entry.key, roles: names.compactMap { roles[$0] }, sessionMask: entry.value.sessionMask)
            }
            let own = rights(entry.value.roles)
            users[entry.key] = User(
                rights: own, certificateRights: policy.isEnabled ? own : rights(["admin"]),
                salt: entry.value.password?.salt)
        }
    }

    /// For a node without TLS.
    package static let open: Authorizer = Authorizer(
        AuthPolicy(), isConfirmed: true, listener: Listener(requiresTLS: false, allowsAnonymous: true))

    package static let needsNodeCertificate: KvError = KvError(
        denial: .permissionDenied, "this call needs a node certificate")
    package static let unconfirmed: KvError = KvError(
        .unavailable, "the node has not loaded the users and roles yet; it needs the controller or its group's leader",
        retryAfterMilliseconds: 50)

    package func require(_ permission: Permission, of principal: Principal) throws(KvError) {
        if case .node = principal { return }
        switch permission {
        case .anyone: return
        case .node:
            guard listener.requiresTLS || policy.isEnabled else { return }
            throw Self.needsNodeCertificate
        case .authenticated, .monitor, .admin: try rights(of: principal).require(permission)
        }
    }

    /// An unconfirmed policy counts only if it is enabled. Operators can then inspect a node that has no quorum.
    package func rights(of principal: Principal) throws(KvError) -> Rights {
        switch principal {
        case .node: return .unrestricted
        case _ where !isConfirmed && !policy.isEnabled: break
        case .user(let name):
            if let user = users[name] { return user.certificateRights }
            if name.hasPrefix(Self.restrictedPrefix) {
                if let user = users[String(name.dropFirst(Self.restrictedPrefix.count))] { return user.rights }
            } else if !policy.isEnabled {
                return .unrestricted
            }
        case .login(let name, let salt): if let user = users[name], user.salt == salt { return user.rights }
        case .sharedLogin(let name):
            if let user = users[name], user.salt == nil { return user.rights }
            if users[name] == nil, !policy.isEnabled { return .unrestricted }
        case .anonymous: if !policy.isEnabled, listener.allowsAnonymous { return .unrestricted }
        }
        guard isConfirmed else { throw Self.unconfirmed }
        let reason: String =
            switch principal {
            case .sharedLogin(let name) where users[name] != nil:
                "user \(quoted(name)) has a new password; log in again"
            case .user(let name), .sharedLogin(let name):
                "user \(quoted(name)) does not exist; add it with `flotilla user add`"
            case .login(let name, _): "user \(quoted(name)) was removed or has a new password; log in again"
            case .anonymous, .node: "no credentials; give a user and password, or a client certificate"
            }
        throw KvError(denial: .unauthenticated, reason)
    }

    /// The name under which a shard's owner gives a forwarded request the rights that it has here.
    package func forwardedName(of principal: Principal) -> String {
        guard !policy.isEnabled, let name = principal.userName, (try? rights(of: principal))?.isAdmin != true else {
            return principal.description
        }
        return Self.restrictedPrefix + name
    }

    /// Keys are served only under a confirmed policy.
    package func keyRights(of principal: Principal) throws(KvError) -> Rights {
        guard isConfirmed else { throw Self.unconfirmed }
        return try rights(of: principal)
    }
}
