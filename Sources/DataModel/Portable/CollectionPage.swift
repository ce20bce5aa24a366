internal import Bytes
internal import Keyspace

/// Part of a collection in a form that is independent of the row format, for export, restore and inspection.
///
/// An item is a list of strings:
///
///     hash        field, value
///     list, set   element
///     zset        member, score
///     stream      "state", last ID, highest deleted ID, entries added
///                 "entry", ID, field, value, ...
///                 "group", name, last delivered ID, entries read or -1
///                 "consumer", group, name, seen time
///                 "pending", group, consumer, ID, delivery time, deliveries
public struct CollectionPage: Sendable, Equatable {
    public typealias Item = [[UInt8]]

    /// A page has more bytes only if it holds a single element.
    private static let bytesMax: Int = 512 << 10

    public let type: ValueType
    public let version: UInt64
    public let expiry: UInt64?
    /// The number of elements in the whole collection.
    public let count: Int
    public let items: [Item]
    /// The cursor of the next page, or `nil` after the last one.
    public let next: [UInt8]?

    static let specs: [CommandSpec] = [
        CommandSpec("flotilla.page", 4, .v3, .read, "Returns a page of a collection.", read),
        CommandSpec("flotilla.load", -3, .v3, .add, event: "restore", "Adds items to a collection.", load),
    ]

    /// The command that reads a page. The first page has an empty cursor.
    public static func command(reading key: [UInt8], from cursor: [UInt8] = [], limit: Int) -> TypedCommand {
        TypedCommand(specs[0], [key, cursor, Array(String(limit).utf8)])
    }

    /// The command that adds items in page order. A malformed item or another type refuses its whole transaction.
    public static func command(adding items: [Item], to key: [UInt8], as type: ValueType) -> TypedCommand {
        TypedCommand(specs[1], [key, Array(type.name.utf8)] + items.flatMap { [Array(String($0.count).utf8)] + $0 })
    }

    /// Returns `nil` if the key is absent or holds a string.
    public init?(_ answer: CommandResult) {
        let parts: [Reply] = answer.reply.items
        guard parts.count == 3, case let record = KeyRecord(row: parts[0].contents), let count = record.elementCount
        else { return nil }
        (type, version, expiry, self.count) = (record.type, record.version, record.end, count)
        next = parts[1] == .null ? nil : parts[1].contents
        items = parts[2].items.map { $0.items.map { $0.contents } }
    }

    private static func open(_ key: [UInt8], as type: ValueType?, _ call: Call) throws -> (any Container & Portable)? {
        switch type {
        case .hash: try call.open(key) as HashValue
        case .list: try call.open(key) as ListValue
        case .set: try call.open(key) as SetValue
        case .sortedSet: try call.open(key) as SortedSetValue
        case .stream: try call.open(key) as StreamValue
        case .string, nil: nil
        }
    }

    private static func read(_ call: Call) throws -> Reply {
        let (key, cursor, limit): ([UInt8], [UInt8], Int) = (try call.next(), try call.next(), try call.integer())
        guard cursor.count <= Limits.shortKeyBytesMax, let record = try call.record(key),
            let value = try open(key, as: record.type, call)
        else { return .null }
        var items: [Item] = cursor.isEmpty ? (value as? StreamValue).map { [$0.stateItem] } ?? [] : []
        var (bytes, next): (Int, [UInt8]?) = (0, nil)
        let decode: ItemDecoder = try value.itemDecoder()
        try value.visitRows(
            from: cursor.lexicographicallyPrecedes(value.firstItemRow) ? value.firstItemRow : cursor, to: [0xff]
        ) { suffix, row in
            guard let item = try decode(suffix, row) else { return true }
            bytes = item.reduce(bytes) { $0 + $1.count + 8 }
            if !items.isEmpty, items.count >= limit || bytes > bytesMax {
                next = Array(suffix)
            } else {
                items.append(item)
            }
            return next == nil
        }
        return .array([.bytes(record.row), .optional(next), .array(items.map { .strings($0) })])
    }

    private static func load(_ call: Call) throws -> Reply {
        let (key, name): ([UInt8], String) = (try call.next(), try call.next().excerpt)
        do {
            guard let value = try open(key, as: ValueType(name: name), call) else { throw ReplyError("unknown type") }
            while call.remaining > 0 { try value.add(item: try call.take(try call.integer(atLeast: 1))) }
            return .integer(value.count)
        } catch let error as ReplyError {
            throw CommandRefusal(message: "cannot add an item to the \(name): \(error.text)")
        }
    }
}
