package import FlotillaAuth
internal import FlotillaHashing
internal import Keyspace

/// Hashing takes about 100 ms, so it must not run on the event loop.
extension PasswordHash {
    /// Also the minimum: a stored hash with fewer rounds matches no password.
    private static let defaultRounds: UInt32 = 210_000
    private static let keyBytes: Int = 32

    /// Checked in place of an unknown user's hash, which then takes equally long.
    static let decoy: PasswordHash = PasswordHash(rounds: defaultRounds, salt: randomSalt(), key: randomSalt())

    package init(password: [UInt8]) throws {
        self.init(rounds: Self.defaultRounds, salt: Self.randomSalt(), key: [])
        guard let key = derive(password) else { throw KvError(.invalidArgument, "the password can't be hashed") }
        self.key = key
    }

    package func matches(_ password: [UInt8]) -> Bool {
        derive(password).map { Hashing.constantTimeEqual($0, key) } ?? false
    }

    private func derive(_ password: [UInt8]) -> [UInt8]? {
        guard rounds >= Self.defaultRounds else { return nil }
        return Hashing.pbkdf2SHA512(password, salt: salt, rounds: rounds, size: Self.keyBytes)
    }

    private static func randomSalt() -> [UInt8] { Hashing.randomBytes(16) }
}
