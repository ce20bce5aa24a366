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

    package let policy: AuthPolicy
    /// Caches `policy.row`.
    package let row: [UInt8]?
    /// Whether a leader has confirmed the policy since the node started. Until then it may be missing or outdated.
    package let isConfirmed: Bool
    package let listener: Listener
    private let users: [String: (rights: Rights, salt: [UInt8]?)]

    package init(_ policy: AuthPolicy, isConfirmed: Bool, listener: Listener) {
        self.policy = policy
        self.isConfirmed = isConfirmed
        self.listener = listener
        row = policy.row
        let roles: [String: RoleRights] = policy.roles.mapValues(RoleRights.init)
        users = policy.users.reduce(into: [:]) { users, entry in
            // Masks also apply while authentication is off, so a retry across `auth enable` finds its session.
            let names: Set<String> = policy.isEnabled ? entry.value.roles : ["admin"]
            let rights: Rights = Rights(
                user: entry.key, roles: names.compactMap { roles[$0] }, sessionMask: entry.value.sessionMask)
            users[entry.key] = (rights, entry.value.password?.salt)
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
        case .user(let name): if let user = users[name] { return user.rights }
        case .login(let name, let salt): if let user = users[name], user.salt == salt { return user.rights }
        case .anonymous: break
        }
        guard isConfirmed else { throw Self.unconfirmed }
        if !policy.isEnabled {
            if listener.allowsAnonymous { return .unrestricted }
            if case .user = principal { return .unrestricted }
        }
        let reason: String =
            switch principal {
            case .user(let name): "user \(quoted(name)) does not exist; add it with `flotilla user add`"
            case .login(let name, _): "user \(quoted(name)) was removed or has a new password; log in again"
            case .anonymous, .node: "no credentials; give a user and password, or a client certificate"
            }
        throw KvError(denial: .unauthenticated, reason)
    }

    /// Keys are served only under a confirmed policy.
    package func keyRights(of principal: Principal) throws(KvError) -> Rights {
        guard isConfirmed else { throw Self.unconfirmed }
        return try rights(of: principal)
    }
}
