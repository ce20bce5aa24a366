package import Keyspace

/// `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, or `rediss://` for TLS.
package struct RedisURL: Sendable {
    package let usesTLS: Bool
    package let address: Address
    package private(set) var database: Int?
    package private(set) var user: [UInt8]?
    package private(set) var password: [UInt8]?

    package static func scheme(of text: String) -> String? {
        ["redis://", "rediss://"].first { text.lowercased().hasPrefix($0) }
    }

    /// The error never quotes the text, which may hold a password.
    package init(_ text: String) throws(ImportError) {
        let malformed = ImportError("--from must be redis://HOST[:PORT][/DATABASE], or rediss://… for TLS.")
        guard let scheme = Self.scheme(of: text) else { throw malformed }
        usesTLS = scheme == "rediss://"
        var rest = text.dropFirst(scheme.count)
        if let end = rest.lastIndex(of: "@") {
            // As in redis-cli, a single part is the password.
            let parts = rest[..<end].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            if parts.count == 2 { user = try Self.unescaped(parts[0]) }
            password = try Self.unescaped(parts[parts.count - 1])
            rest = rest[end...].dropFirst()
        }
        let host = String(rest.prefix { $0 != "/" })
        guard let address = Address(toCall: host) ?? Address(toCall: host + ":6379") else { throw malformed }
        self.address = address
        let path = rest.dropFirst(host.count + 1)
        guard !path.isEmpty else { return }
        guard let number = UInt32(path) else { throw malformed }
        database = Int(number)
    }

    /// Returns `nil` for an empty text.
    private static func unescaped(_ text: Substring) throws(ImportError) -> [UInt8]? {
        let parts = text.utf8.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        var bytes = Array(parts[0])
        for part in parts.dropFirst() {
            let digits = part.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            guard digits.count == 2 else { throw ImportError("--from has an invalid escape; write % as %25.") }
            bytes.append(UInt8(16 * digits[0] + digits[1]))
            bytes += part.dropFirst(2)
        }
        return bytes.isEmpty ? nil : bytes
    }
}
