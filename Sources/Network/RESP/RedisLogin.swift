internal import Bytes
package import FlotillaAuth
package import Keyspace

/// The identity of a Redis connection, and its rights under the current policy.
package struct RedisLogin: Sendable {
    /// The user of `AUTH password` and of `--resp-password-file`.
    package static let defaultUser: String = "default"

    static let wrongPassword: RESPValue = .error("WRONGPASS invalid username-password pair or user is disabled.")

    package private(set) var principal: Principal = .anonymous
    /// `nil` until the connection has authenticated, and after a revocation.
    package private(set) var rights: Rights?
    private var identity: ConnectionIdentity = .plaintext
    private var authorizer: Authorizer = .open
    private var hasLoggedIn: Bool = false
    private let sharedPassword: [UInt8]?

    init(sharedPassword: [UInt8]?) {
        invariant(sharedPassword?.isEmpty != true, "the password is empty")
        self.sharedPassword = sharedPassword
        refresh()
    }

    package var userName: String { principal == .anonymous ? Self.defaultUser : principal.description }

    package mutating func connect(as identity: ConnectionIdentity) {
        self.identity = identity
        reset()
    }

    package mutating func update(_ current: Authorizer) {
        guard current !== authorizer else { return }
        authorizer = current
        refresh()
    }

    mutating func reset() {
        (principal, hasLoggedIn) = (Principal(identity), false)
        refresh()
    }

    mutating func logIn(as user: Principal) {
        (principal, hasLoggedIn) = (user, true)
        refresh()
    }

    private mutating func refresh() {
        let awaitsPassword: Bool = sharedPassword != nil && !hasLoggedIn && !authorizer.policy.isEnabled
        rights = awaitsPassword ? nil : try? authorizer.rights(of: principal)
    }

    /// The error for a command that this connection may not run.
    func refusal(of command: @autoclosure () -> String, needing permission: Permission) -> String? {
        if permission == .anyone { return nil }
        guard let rights else {
            return authorizer.isConfirmed ? "NOAUTH Authentication required." : "LOADING \(Authorizer.unconfirmed)"
        }
        if rights.has(permission) { return nil }
        return "NOPERM this user has no permissions to run the '\(command())' command"
    }

    /// Whether passwords go to the node's rate-limited verifier instead of `checkSharedPassword`.
    var usesVerifier: Bool {
        !authorizer.isConfirmed || !authorizer.policy.users.isEmpty || identity != .plaintext && sharedPassword != nil
    }

    /// Returns the error, if any.
    mutating func checkSharedPassword(_ user: [UInt8]?, _ given: [UInt8]) -> RESPValue? {
        guard user?.elementsEqual(Self.defaultUser.utf8) ?? true else { return Self.wrongPassword }
        guard let sharedPassword else {
            guard user == nil else { return rights == nil ? Self.wrongPassword : nil }
            return .error(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
                    + "configuration is correct?")
        }
        // The time does not depend on where the passwords differ.
        var difference: Int = sharedPassword.count ^ given.count
        for index in given.indices { difference |= Int(given[index] ^ sharedPassword[index % sharedPassword.count]) }
        guard difference == 0 else { return Self.wrongPassword }
        logIn(as: .sharedLogin(Self.defaultUser))
        return nil
    }

    func hasUser(_ name: String) -> Bool { name == Self.defaultUser || authorizer.policy.users[name] != nil }

    /// `ACL USERS`, or `ACL LIST` with the rules. Password hashes are left out.
    func users(withRules: Bool) -> RESPValue {
        let policy: AuthPolicy = authorizer.policy
        guard policy.isEnabled else {
            return .array([.string(withRules ? "user default on ~* +@all" : Self.defaultUser)])
        }
        return .array(
            policy.users.sorted { $0.key < $1.key }.map { name, user in
                guard withRules else { return .string(name) }
                return .string(
                    (["user", name, "on"] + policy.grants(of: user).sorted().map(Self.rule)).joined(separator: " "))
            })
    }

    private static func rule(_ grant: Grant) -> String {
        func pattern(_ prefix: [UInt8]) -> String {
            prefix.map { byte -> String in
                guard (0x21...0x7E).contains(byte) else { return "\\x" + [byte].hexadecimal }
                return ("*?[]\\".utf8.contains(byte) ? "\\" : "") + String(Unicode.Scalar(byte))
            }.joined() + "*"
        }
        return switch grant {
        case .admin: "~* +@all"
        case .monitor: "+dbsize +client|list +slowlog|len"
        case .read(let prefix): "%R~" + pattern(prefix)
        case .write(let prefix): "%W~" + pattern(prefix)
        }
    }
}
