internal import Bytes
internal import FlotillaCCrypto

/// Cryptographic hashes, computed by the system's libcrypto.
package enum Hashing {
    package static func sha1(_ data: [UInt8]) -> [UInt8] { digest(size: 20) { flotilla_sha1(data, data.count, $0) } }

    package static func sha256(_ data: [UInt8]) -> [UInt8] {
        digest(size: 32) { flotilla_sha256(data, data.count, $0) }
    }

    package static func hmacSHA256(_ data: [UInt8], key: [UInt8]) -> [UInt8] {
        digest(size: 32) { flotilla_hmac_sha256(key, key.count, data, data.count, $0) }
    }

    /// Returns `nil` if a parameter is out of range.
    package static func pbkdf2SHA512(_ password: [UInt8], salt: [UInt8], rounds: UInt32, size: Int) -> [UInt8]? {
        var key = [UInt8](repeating: 0, count: size)
        return flotilla_pbkdf2_sha512(password, password.count, salt, salt.count, rounds, &key, size) ? key : nil
    }

    /// The duration depends only on the lengths.
    package static func constantTimeEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        left.count == right.count && flotilla_constant_time_equal(left, right, left.count)
    }

    /// For salts and keys. Swift's default generator reads the kernel's secure one.
    package static func randomBytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: .min ... .max) } }

    private static func digest(size: Int, _ compute: (UnsafeMutablePointer<UInt8>) -> Bool) -> [UInt8] {
        var output = [UInt8](repeating: 0, count: size)
        let succeeded = compute(&output)
        invariant(succeeded, "libcrypto failed to compute a hash")
        return output
    }
}
