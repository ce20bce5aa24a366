package import Keyspace

/// A user name and password, as a client sent them.
public struct Credentials: Sendable, Hashable, CustomStringConvertible {
    package static let rejection: KvError = KvError(denial: .unauthenticated, "wrong user name or password")

    package let user: String
    package let password: [UInt8]

    /// Returns `nil` if no user can have this name and password.
    package init?(user: some Collection<UInt8>, password: some Collection<UInt8>) {
        guard user.count <= AuthLimits.nameBytesMax, Self.isValid(password: password) else { return nil }
        self.user = String(decoding: user, as: UTF8.self)
        self.password = Array(password)
        guard AuthPolicy.isValid(name: self.user) else { return nil }
    }

    /// HMAC pads its key with zeros, so a password with trailing zero bytes would match the one without.
    package static func isValid(password: some Collection<UInt8>) -> Bool {
        (1...AuthLimits.passwordBytesMax).contains(password.count) && !password.contains(0)
    }

    public var description: String { user }
}
