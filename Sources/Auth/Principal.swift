package import Keyspace

/// Who sent a request. Its rights are looked up for each request, so revocations reach open connections.
package enum Principal: Sendable, Hashable, CustomStringConvertible {
    case anonymous
    case node
    /// Named by a client certificate, or by the node that forwarded the request.
    case user(String)
    /// Logged in with the password that has this salt. Changing the password ends the login.
    case login(String, salt: [UInt8])
    /// Logged in with the node's `--resp-password-file`. Giving the user a password ends the login.
    case sharedLogin(String)

    package init(_ identity: ConnectionIdentity) {
        switch identity {
        case .plaintext, .anonymous: self = .anonymous
        // Strings compare by Unicode equivalence, under which some non-ASCII names equal ASCII ones.
        case .client(let name): self = .user(AuthPolicy.isValid(name: name) ? name : quoted(name))
        case .node: self = .node
        }
    }

    package var userName: String? {
        switch self {
        case .anonymous, .node: nil
        case .user(let name), .login(let name, _), .sharedLogin(let name): name
        }
    }

    /// The parentheses cannot occur in a user name.
    package var description: String { userName ?? (self == .node ? "(node)" : "(anonymous)") }
}

/// What an RPC, an HTTP route or a Redis command requires of its caller.
package enum Permission: String, Sendable {
    case anyone
    /// Any user. Access to keys is checked separately, for each key.
    case authenticated
    case monitor
    case admin
    /// A node certificate.
    case node
}
