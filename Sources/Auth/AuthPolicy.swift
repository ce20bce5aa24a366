/// The users and roles of a cluster. The controller owns the policy, and every group stores a copy.
public struct AuthPolicy: Sendable, Equatable {
    package struct User: Sendable, Equatable {
        /// `nil` if the user authenticates only by certificate.
        package var password: PasswordHash?
        package var roles: Set<String>
        package var sessionMask: SessionMask
    }

    package static let builtInRoles: [String: Set<Grant>] = [
        "admin": [.admin], "monitor": [.monitor], "readonly": [.read(prefix: [])],
        "readwrite": [.read(prefix: []), .write(prefix: [])],
    ]

    /// Counts the changes.
    package internal(set) var revision: UInt64 = 0
    package internal(set) var isEnabled: Bool = false
    package internal(set) var users: [String: User] = [:]
    var customRoles: [String: Set<Grant>] = [:]

    package init() {}

    package var roles: [String: Set<Grant>] { Self.builtInRoles.merging(customRoles) { builtIn, _ in builtIn } }

    package func grants(of user: User) -> Set<Grant> {
        user.roles.reduce(into: []) { $0.formUnion(grants(ofRole: $1) ?? []) }
    }

    func grants(ofRole name: String) -> Set<Grant>? { Self.builtInRoles[name] ?? customRoles[name] }
}

/// A password's PBKDF2-HMAC-SHA512 hash.
public struct PasswordHash: Sendable, Hashable, CustomStringConvertible {
    package var rounds: UInt32
    package var salt: [UInt8]
    package var key: [UInt8]

    package init(rounds: UInt32, salt: [UInt8], key: [UInt8]) {
        self.rounds = rounds
        self.salt = salt
        self.key = key
    }

    public var description: String { "(redacted)" }
}

/// A user's random secret, which is XORed into that user's session tokens.
///
/// The same token therefore names different sessions for different users, and nobody can replay another user's token to
/// read the stored responses.
public struct SessionMask: Sendable, Equatable {
    package let high: UInt64
    package let low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Applying the mask twice restores the token.
    package func apply(to token: inout [UInt8]) {
        for index in token.indices {
            token[index] ^= UInt8(truncatingIfNeeded: (index < 8 ? high : low) >> (index % 8 * 8))
        }
    }
}
