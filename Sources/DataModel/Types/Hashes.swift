internal import Keyspace

/// The members are the fields, and their payloads are the values.
final class HashValue: MemberTable {
    override class var type: ValueType { .hash }
    override func reply(for payload: [UInt8]) -> Reply? { .bytes(payload) }
}

enum HashCommands {
    static let all: [CommandSpec] = [
        CommandSpec("hset", -4, .v3, .add, flags: [.fast], "Sets fields of a hash.", set),
        CommandSpec("hmset", -4, .v3, .add, flags: [.fast], event: "hset", "Sets fields of a hash.") { call in
            _ = try set(call)
            return .ok
        },
        CommandSpec("hsetnx", 4, .v3, .add, flags: [.fast], event: "hset", "Sets a field that does not exist.") {
            call in
            let hash: HashValue = try call.open()
            return .flag(try hash.update(try call.next()) { try $0 ?? call.next() } == nil)
        },
        CommandSpec("hget", 3, .v3, .read, flags: [.fast], "Returns a field's value.") { .optional(try value($0)) },
        CommandSpec("hexists", 3, .v3, .read, flags: [.fast], "Tests whether a field exists.") {
            .flag(try value($0) != nil)
        },
        CommandSpec("hstrlen", 3, .v3, .read, "Returns the length of a field's value.") {
            .integer(try value($0)?.count ?? 0)
        },
        CommandSpec("hmget", -3, .v3, .read, "Returns the values of several fields.", values),
        CommandSpec("hdel", -3, .v3, .remove, flags: [.fast], "Deletes fields.") { try HashValue.removeMembers($0) },
        CommandSpec("hlen", 2, .v3, .read, flags: [.fast], "Returns the number of fields.") {
            try HashValue.length($0)
        },
        CommandSpec("hkeys", 2, .v3, .read, "Returns all fields.") { .strings(try entries($0).map { $0.member }) },
        CommandSpec("hvals", 2, .v3, .read, "Returns all values.") { .strings(try entries($0).map { $0.payload }) },
        CommandSpec("hgetall", 2, .v3, .read, "Returns all fields and values.") {
            .strings(try entries($0).flatMap { [$0.member, $0.payload] }, as: .map)
        },
        CommandSpec("hincrby", 4, .v3, .update, flags: [.fast], "Adds to an integer field.", increment),
        CommandSpec("hincrbyfloat", 4, .v3, .update, "Adds to a decimal field.", incrementDecimal),
        CommandSpec("hrandfield", -2, .v3, .read, flags: [.random], "Returns random fields.") {
            try HashValue.randomMembers($0, payloadOption: "WITHVALUES")
        },
        CommandSpec("hscan", -3, .v3, .read, "Iterates over a hash.") { try HashValue.scan($0) },
    ]

    private static func entries(_ call: Call) throws -> [MemberTable.Entry] { try (call.open() as HashValue).all() }
    private static func value(_ call: Call) throws -> [UInt8]? {
        try (call.open() as HashValue).payload(of: call.next())
    }

    private static func values(_ call: Call) throws -> Reply {
        let hash: HashValue = try call.open()
        return .array(
            try call.rest().map { field in
                let value: [UInt8]? = try hash.payload(of: field)
                try hash.elements.retain(value?.count ?? 0)
                return .optional(value)
            })
    }

    private static func set(_ call: Call) throws -> Reply {
        guard call.remaining % 2 == 1 else { throw call.wrongArity }
        let hash: HashValue = try call.open()
        let before: Int = hash.count
        // Setting the same value is still a write for WATCH.
        try hash.beginWrite()
        while call.remaining > 0 { try hash.insert(try call.next(), try call.next()) }
        return .integer(hash.count - before)
    }

    private static func increment(_ call: Call) throws -> Reply {
        let (key, field): ([UInt8], [UInt8]) = (try call.next(), try call.next())
        var sum: Int = try call.integer()
        try (call.open(key) as HashValue).update(field) { text in
            guard let old = Int64(decimal: text ?? [0x30]) else { throw ReplyError("ERR hash value is not an integer") }
            guard !sum.addingReportingOverflow(Int(old)).overflow else {
                throw ReplyError("ERR increment or decrement would overflow")
            }
            sum += Int(old)
            return Array(String(sum).utf8)
        }
        return .integer(sum)
    }

    private static func incrementDecimal(_ call: Call) throws -> Reply {
        let (key, field, text): ([UInt8], [UInt8], [UInt8]) = (try call.next(), try call.next(), try call.next())
        if Double(score: text)?.isInfinite == true { throw ReplyError("ERR value is NaN or Infinity") }
        guard let amount = DecimalNumber(text).map({ $0.breakingTie ?? $0 }) else { throw ReplyError.notAFloat }
        var result: [UInt8] = []
        try (call.open(key) as HashValue).update(field) { text in
            guard let old = DecimalNumber(text ?? [0x30]) else { throw ReplyError("ERR hash value is not a float") }
            guard let sum = old.adding(amount) else { throw ReplyError("ERR increment would produce NaN or Infinity") }
            result = sum.text
            return result
        }
        return .bytes(result)
    }
}
