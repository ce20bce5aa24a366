internal import Bytes

/// The structured result of a collection command or a script, independent of the Redis protocol version.
public enum Reply: Sendable, Equatable {
    public enum Shape: UInt8, Sendable {
        case array, set
        /// Alternating keys and values, as in the next two.
        case map
        /// Flat in RESP2, and an array of pairs in RESP3.
        case pairs
        /// An array of pairs in RESP2, and a map in RESP3.
        case nestedMap
        /// A null array to the client. It holds the IDs after which a blocked `XREAD` continues.
        case pending
        /// A script's reply, followed by the messages that it published: channel, payload, and 1 if it is sharded.
        case withMessages
    }

    case null, nullArray
    case status(String)
    case error(String)
    case integer(Int)
    case double(Double)
    case boolean(Bool)
    case bytes([UInt8])
    /// A stored key, which a client may know under another name.
    case key([UInt8])
    case list(Shape, [Reply])

    public static let depthMax: Int = 128
    public static let ok: Reply = .status("OK")
    public static let wrongType: Reply = .error(ReplyError.wrongType.text)

    public static func array(_ items: [Reply]) -> Reply { .list(.array, items) }
    static func strings(_ items: [[UInt8]], as shape: Shape = .array) -> Reply {
        .list(shape, items.map { .bytes($0) })
    }
    static func text(_ text: String) -> Reply { .bytes(Array(text.utf8)) }
    static func flag(_ value: Bool) -> Reply { .integer(value ? 1 : 0) }
    static func optional(_ value: [UInt8]?) -> Reply { value.map { .bytes($0) } ?? .null }
    static func fields(_ fields: [(String, Reply)]) -> Reply { .list(.map, fields.flatMap { [.text($0), $1] }) }

    /// The elements of a list; otherwise empty.
    public var items: [Reply] { if case .list(_, let items) = self { items } else { [] } }

    /// The contents of a bulk string; otherwise empty.
    public var contents: [UInt8] {
        switch self {
        case .bytes(let bytes), .key(let bytes): bytes
        default: []
        }
    }

    func encode(to writer: inout ByteWriter) {
        func write(_ tag: UInt8, _ bytes: some Collection<UInt8>) {
            writer.byte(tag)
            writer.blob(bytes)
        }
        switch self {
        case .null: writer.byte(0)
        case .nullArray: writer.byte(1)
        case .status(let text): write(2, text.utf8)
        case .error(let text): write(3, text.utf8)
        case .bytes(let bytes): write(4, bytes)
        case .key(let bytes): write(5, bytes)
        case .boolean(let value): writer.byte(value ? 7 : 6)
        case .integer(let number):
            writer.byte(8)
            writer.varint(UInt64(truncatingIfNeeded: number))
        case .double(let number):
            writer.byte(9)
            writer.fixed64(number.bitPattern)
        case .list(let shape, let items):
            writer.byte(16 + shape.rawValue)
            writer.varint(items.count)
            for item in items { item.encode(to: &writer) }
        }
    }

    init(from reader: inout ByteReader, depth: Int = 0) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .null
        case 1: self = .nullArray
        case 2: self = .status(try reader.string())
        case 3: self = .error(try reader.string())
        case 4: self = .bytes(try reader.blob())
        case 5: self = .key(try reader.blob())
        case 6: self = .boolean(false)
        case 7: self = .boolean(true)
        case 8: self = .integer(Int(truncatingIfNeeded: try reader.varint()))
        case 9: self = .double(Double(bitPattern: try reader.fixed64()))
        case let tag:
            guard let shape = Shape(rawValue: tag &- 16), depth < Self.depthMax else { throw CodingError("reply") }
            var items: [Reply] = []
            for _ in 0..<(try reader.count()) { items.append(try Reply(from: &reader, depth: depth + 1)) }
            self = .list(shape, items)
        }
    }
}

/// Ends one command with an error reply. A command must throw it before its first write.
public struct ReplyError: Error {
    public let text: String

    public init(_ text: String) { self.text = text }

    public static let syntax: ReplyError = ReplyError("ERR syntax error")
    public static let notAnInteger: ReplyError = ReplyError("ERR value is not an integer or out of range")
    static let notAFloat: ReplyError = ReplyError("ERR value is not a valid float")
    static let notPositive: ReplyError = ReplyError("ERR value is out of range, must be positive")
    static let noSuchKey: ReplyError = ReplyError("ERR no such key")
    static let wrongType: ReplyError = ReplyError("WRONGTYPE Operation against a key holding the wrong kind of value")
}
