internal import Crypto
internal import CryptoExtras
package import FlotillaAuth
internal import FoundationEssentials

/// Hashing takes about 100 ms, so it must not run on the event loop.
extension PasswordHash {
    /// The lowest count that swift-crypto accepts.
    private static let defaultRounds: UInt32 = 210_000
    private static let keyBytes: Int = 32

    /// Checked in place of an unknown user's hash, which then takes equally long.
    static let decoy: PasswordHash = PasswordHash(rounds: defaultRounds, salt: randomSalt(), key: randomSalt())

    package init(password: [UInt8]) throws {
        self.init(rounds: Self.defaultRounds, salt: Self.randomSalt(), key: [])
        key = try derive(password).withUnsafeBytes { Array($0) }
    }

    /// `SymmetricKey` compares in constant time.
    package func matches(_ password: [UInt8]) -> Bool { (try? derive(password)) == SymmetricKey(data: key) }

    private func derive(_ password: [UInt8]) throws -> SymmetricKey {
        try KDF.Insecure.PBKDF2.deriveKey(
            from: password, salt: salt, using: .sha512, outputByteCount: Self.keyBytes, rounds: Int(rounds))
    }

    private static func randomSalt() -> [UInt8] { SymmetricKey(size: .bits128).withUnsafeBytes { Array($0) } }
}
