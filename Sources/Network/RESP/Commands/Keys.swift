internal import FlotillaDataModel
internal import Keyspace

extension Command {
    private static let read = ["readonly", "fast"]

    static let lifetimes = [
        limit("expire", unit: 1_000, isAbsolute: false, "Sets a key's TTL in seconds."),
        limit("pexpire", unit: 1, isAbsolute: false, "Sets a key's TTL in milliseconds."),
        limit("expireat", unit: 1_000, isAbsolute: true, "Sets a key's expiry time in Unix seconds."),
        limit("pexpireat", unit: 1, isAbsolute: true, "Sets a key's expiry time in Unix milliseconds."),
        left("ttl", "Returns a key's TTL in seconds.") { end, now in seconds(end - min(end, now)) },
        left("pttl", "Returns a key's TTL in milliseconds.") { end, now in end - min(end, now) },
        left("expiretime", "Returns a key's expiry time in Unix seconds.") { end, _ in seconds(end) },
        left("pexpiretime", "Returns a key's expiry time in Unix milliseconds.") { end, _ in end },
        Command("persist", 2, .one, ["write", "fast"], group: "generic", "Removes a key's TTL.") {
            words throws(CommandError) in
            .take([ExpireKey(try words.next(), .endless, if: .hasEnd)], number)
        },
    ]

    /// Of milliseconds, to the nearest one.
    private static func seconds(_ time: UInt64) -> UInt64 { time / 1_000 + (time % 1_000 + 500) / 1_000 }

    private static func limit(_ name: String, unit: Int64, isAbsolute: Bool, _ summary: String) -> Command {
        Command(name, -3, .one, ["write", "fast"], group: "generic", summary) { words throws(CommandError) in
            let (key, text) = (try words.next(), try words.next())
            var condition: LifetimeCondition = []
            while !words.isAtEnd {
                let option = try words.text()
                switch Arguments.word(Array(option.utf8)) {
                case "NX": condition.insert(.isEndless)
                case "XX": condition.insert(.hasEnd)
                case "GT": condition.insert(.grows)
                case "LT": condition.insert(.shrinks)
                default: throw CommandError("ERR Unsupported option \(option)")
                }
            }
            if condition.contains(.isEndless), condition != .isEndless {
                throw CommandError("ERR NX and XX, GT or LT options at the same time are not compatible")
            }
            if condition.isSuperset(of: [.grows, .shrinks]) {
                throw CommandError("ERR GT and LT options at the same time are not compatible")
            }
            guard let time = Arguments.integer(text) else { throw .notAnInteger }
            let (product, overflows) = time.multipliedReportingOverflow(by: unit)
            // With room for the present time.
            guard !overflows, isAbsolute || product < Int64.max / 2 else {
                throw CommandError("ERR invalid expire time in '\(name)' command")
            }
            // What lies in the past deletes the key.
            let lifetime: KeyLifetime =
                product <= 0 ? .until(0) : isAbsolute ? .until(UInt64(product)) : .lasts(UInt64(product))
            return .take([ExpireKey(key, lifetime, if: condition)], number)
        }
    }

    private static func left(
        _ name: String, _ summary: String, _ time: @escaping @Sendable (_ end: UInt64, _ now: UInt64) -> UInt64
    ) -> Command {
        Command(name, 2, .one, read, group: "generic", summary) { words throws(CommandError) in
            .take([GetString(try words.next())]) { answers, now in
                guard let header = answers.first?.header else { return .integer(-2) }
                return .integer(header.expiry.map { Int64(clamping: time($0, now)) } ?? -1)
            }
        }
    }

    static let keysAlone = [
        Command("del", -2, .all, ["write"], group: "generic", "Deletes keys.", make: delete).scattering,
        Command("unlink", -2, .all, ["write", "fast"], group: "generic", "Deletes keys.", make: delete).scattering,
        Command("delifeq", 3, .one, ["write", "fast"], "Deletes a key that has this value.") {
            words throws(CommandError) in
            .take([DeleteKey(try words.next(), if: .equal(try words.next()))], number)
        },
        Command("exists", -2, .all, read, group: "generic", "Counts the given keys that exist.", make: present)
            .scattering,
        Command("touch", -2, .all, read, group: "generic", "Counts the given keys that exist.", make: present)
            .scattering,
        Command("type", 2, .one, read, group: "generic", "The type of a key's value.") { words throws(CommandError) in
            .take([GetString(try words.next())]) { answers, _ in
                .text(answers.first?.header?.type.name ?? "none")
            }
        },
        Command("rename", 3, .two, ["write"], group: "generic", "Renames a key.") {
            words throws(CommandError) in
            .take([RenameKey(try words.next(), to: try words.next(), replaces: true)], okOrNull)
        },
        Command(
            "renamenx", 3, .two, ["write", "fast"], group: "generic", "Renames a key if the new name does not exist."
        ) {
            words throws(CommandError) in
            .take([RenameKey(try words.next(), to: try words.next(), replaces: false)], number)
        },
        Command(
            "copy", -3, .two, ["write", "denyoom"], group: "generic", "Copies a value to another key.", make: copy),
        Command("object", -2, [], group: "generic", "Inspects a value.") { _ throws(CommandError) in
            throw .syntax
        }.with([
            Command(
                "object|encoding", 3, Keys(first: 2, last: 2, step: 1), ["readonly"], group: "generic",
                "Returns the encoding that Redis would use."
            ) { words throws(CommandError) in
                .take([GetString(try words.next())]) { answers, _ in
                    guard case .value(let value, _, _) = answers.first else {
                        let encodings: [ValueType: String] = [
                            .list: "quicklist", .sortedSet: "skiplist", .stream: "stream",
                        ]
                        return answers.first?.header.map { .string(encodings[$0.type] ?? "hashtable") } ?? .null
                    }
                    return .string(value.count <= 44 ? Arguments.integer(value) == nil ? "embstr" : "int" : "raw")
                }
            }
        ]),
        Command("keys", 2, ["readonly"], group: "generic", "The keys of this node that match a pattern.") {
            words throws(CommandError) in .ask(.keys(pattern: try words.pattern()))
        },
        Command("scan", -2, ["readonly"], group: "generic", "Iterates over this node's keys.", make: scan),
        Command("dbsize", 1, read, group: "server", "How many keys this node serves.") { _ in .ask(.size) },
        Command("randomkey", 1, ["readonly"], group: "generic", "Returns a random key of this node.") { _ in
            .ask(.randomKey)
        },
    ]

    private static func delete(_ words: inout Arguments) throws(CommandError) -> Request {
        .take(words.rest().map { DeleteKey($0) }, count)
    }

    private static func present(_ words: inout Arguments) throws(CommandError) -> Request {
        .take(words.rest().map { GetString($0) }, count)
    }

    private static func copy(_ words: inout Arguments) throws(CommandError) -> Request {
        let (key, other) = (try words.next(), try words.next())
        var replaces = false
        while !words.isAtEnd {
            switch try words.word() {
            case "REPLACE": replaces = true
            case "DB":
                guard try words.integer() == words.database.number else {
                    throw CommandError(
                        words.database.isStandalone
                            ? "ERR COPY works only within the selected database" : "ERR DB index is out of range")
                }
            default: throw .syntax
            }
        }
        guard key != other else { throw CommandError("ERR source and destination objects are the same") }
        return .take([CopyKey(key, to: other, replaces: replaces)], number)
    }

    private static func scan(_ words: inout Arguments) throws(CommandError) -> Request {
        guard let cursor = UInt64(String(decoding: try words.next(), as: UTF8.self)) else {
            throw CommandError("ERR invalid cursor")
        }
        var (pattern, count, type): ([UInt8]?, Int64, String?) = (nil, 10, nil)
        while !words.isAtEnd {
            switch try words.word() {
            case "MATCH": pattern = try words.pattern()
            case "COUNT":
                count = try words.integer()
                guard count > 0 else { throw .syntax }
            case "TYPE": type = try words.word().lowercased()
            default: throw .syntax
            }
        }
        return .ask(.scan(cursor: cursor, pattern: pattern, count: Int(min(count, 100_000)), type: type))
    }
}
