internal import FlotillaDataModel

/// An answer to a client of Redis.
public enum RESPValue: Sendable, Equatable {
    case text(String)
    /// A code in capitals, a space and a sentence.
    case error(String)
    case integer(Int64)
    case bytes([UInt8])
    case null
    /// What a transaction answers that wasn't carried out.
    case nullArray
    case array([RESPValue])
    /// In no order.
    case set([RESPValue])
    /// Keys and values in turn.
    case map([RESPValue])
    /// Lines for people.
    case lines(String)
    case double(Double)
    case boolean(Bool)
    /// Alternating members and values: flat in RESP2, and an array of pairs in RESP3.
    case pairs([RESPValue])
    /// Alternating keys and values: an array of pairs in RESP2, and a map in RESP3.
    case nestedMap([RESPValue])
    /// Consecutive pub/sub frames.
    case push([[RESPValue]])
    /// A reply in the wire format of its connection; see `preencoded`.
    case encoded([UInt8])

    public static let ok = RESPValue.text("OK")
    public static func string(_ text: String) -> RESPValue { .bytes(Array(text.utf8)) }
    public static func integer(_ number: Int) -> RESPValue { .integer(Int64(number)) }
    public static func flag(_ value: Bool) -> RESPValue { .integer(value ? 1 : 0) }

    /// It sends the client to another node.
    public var isRedirection: Bool { if case .error(let text) = self { text.hasPrefix("MOVED ") } else { false } }

    /// - Parameter version: of the protocol, 2 or 3.
    public func encode(to bytes: inout [UInt8], version: Int) {
        switch self {
        case .text(let text): Self.line("+", text, to: &bytes)
        case .error(let text): Self.line("-", text, to: &bytes)
        case .integer(let number): Self.line(":", "\(number)", to: &bytes)
        case .bytes(let value): Self.block("$", value, to: &bytes)
        case .encoded(let reply): bytes += reply
        case .null: bytes.append(contentsOf: (version < 3 ? "$-1\r\n" : "_\r\n").utf8)
        case .nullArray: bytes.append(contentsOf: (version < 3 ? "*-1\r\n" : "_\r\n").utf8)
        case .array(let values):
            Self.line("*", "\(values.count)", to: &bytes)
            for value in values { value.encode(to: &bytes, version: version) }
        case .set(let values):
            Self.line(version < 3 ? "*" : "~", "\(values.count)", to: &bytes)
            for value in values { value.encode(to: &bytes, version: version) }
        case .map(let values):
            Self.line(version < 3 ? "*" : "%", "\(version < 3 ? values.count : values.count / 2)", to: &bytes)
            for value in values { value.encode(to: &bytes, version: version) }
        case .double(let number) where version >= 3: Self.line(",", number.replyText, to: &bytes)
        case .boolean(let value) where version >= 3: Self.line("#", value ? "t" : "f", to: &bytes)
        case .double, .boolean, .pairs, .nestedMap: shaped(for: version).encode(to: &bytes, version: version)
        case .push(let frames):
            for values in frames {
                Self.line(version < 3 ? "*" : ">", "\(values.count)", to: &bytes)
                for value in values { value.encode(to: &bytes, version: version) }
            }
        case .lines(let text):
            if version < 3 {
                Self.block("$", Array(text.utf8), to: &bytes)
            } else {
                Self.block("=", Array("txt:\(text)".utf8), to: &bytes)
            }
        }
    }

    /// Encodes an aggregate now, so that the event loop only copies its bytes.
    package func preencoded(version: Int) -> RESPValue {
        switch self {
        case .array, .set, .map, .pairs, .nestedMap:
            var bytes: [UInt8] = []
            encode(to: &bytes, version: version)
            return .encoded(bytes)
        default: return self
        }
    }

    /// Whatever is in the text, it stays one line: nobody's data can make an answer of its own.
    private static func line(_ kind: Unicode.Scalar, _ text: String, to bytes: inout [UInt8]) {
        bytes.append(UInt8(ascii: kind))
        for byte in text.utf8 { bytes.append(byte == 0x0D || byte == 0x0A ? 0x20 : byte) }
        bytes.append(0x0D)
        bytes.append(0x0A)
    }

    /// Without a string in between.
    private static func append(_ length: Int, to bytes: inout [UInt8]) {
        if length >= 10 { append(length / 10, to: &bytes) }
        bytes.append(0x30 + UInt8(length % 10))
    }

    private static func block(_ kind: Unicode.Scalar, _ value: [UInt8], to bytes: inout [UInt8]) {
        bytes.append(UInt8(ascii: kind))
        append(value.count, to: &bytes)
        bytes.append(0x0D)
        bytes.append(0x0A)
        bytes.append(contentsOf: value)
        bytes.append(0x0D)
        bytes.append(0x0A)
    }

    /// About how long it becomes: what queues are bounded by.
    public var payloadBytes: Int {
        switch self {
        case .text(let text), .error(let text), .lines(let text): text.utf8.count + 16
        case .integer, .null, .nullArray, .double, .boolean: 16
        case .bytes(let value), .encoded(let value): value.count + 16
        case .push(let frames): frames.joined().reduce(16) { $0 + $1.payloadBytes }
        case .array(let values), .set(let values), .map(let values), .pairs(let values), .nestedMap(let values):
            values.reduce(16) { $0 + $1.payloadBytes }
        }
    }
}
