internal import FlotillaDataModel
internal import FlotillaInspect

/// A failure of the Redis server that ends an import.
package struct RedisSourceError: Error {
    static let malformed: RedisSourceError = RedisSourceError(
        "the source sent an invalid reply; check that --from names a Redis server, with rediss:// if it uses TLS")
    package static let resharded: RedisSourceError = RedisSourceError(
        "the Redis cluster moved slots or failed over; repeat the import when it is stable", isUnavailable: true)

    package let message: String
    /// A later attempt may succeed.
    package let isUnavailable: Bool

    package init(_ message: String, isUnavailable: Bool = false) {
        (self.message, self.isUnavailable) = (message, isUnavailable)
    }

    init(reply text: String) {
        let cause = "Redis replied \"\(BytesText.escaped(text.utf8.prefix(300)))\""
        switch text.prefix(while: { $0 != " " }) {
        case "MOVED", "ASK": self = .resharded
        case "NOAUTH": self.init("Redis requires a password; give --from-password-file")
        case "NOPERM": self.init("\(cause); the user needs ~* +@read +info +select +cluster|slots")
        case "LOADING", "BUSY", "CLUSTERDOWN", "MASTERDOWN", "TRYAGAIN":
            self.init("\(cause); repeat the import when it is ready", isUnavailable: true)
        default: self.init(cause)
        }
    }
}

/// Accessors that throw for an error reply, or for a reply of another shape.
extension Reply {
    private var unexpected: RedisSourceError {
        if case .error(let text) = self { RedisSourceError(reply: text) } else { .malformed }
    }

    func asBytes() throws -> [UInt8] { if case .bytes(let bytes) = self { bytes } else { throw unexpected } }
    func asInteger() throws -> Int { if case .integer(let number) = self { number } else { throw unexpected } }

    func asText() throws -> String {
        if case .status(let text) = self { text } else { String(decoding: try asBytes(), as: UTF8.self) }
    }

    func asList(atLeast count: Int = 0) throws -> [Reply] {
        guard case .list(_, let items) = self, items.count >= count else { throw unexpected }
        return items
    }

    /// Looks up a name in a list of alternating names and values. Returns `.null` if it is absent.
    func field(_ name: String) throws -> Reply {
        let (items, wanted) = (try asList(), Reply.bytes(Array(name.utf8)))
        return stride(from: 1, to: items.count, by: 2).first { items[$0 - 1] == wanted }.map { items[$0] } ?? .null
    }
}
