internal import Keyspace

enum StringCommands {
    static let all: [CommandSpec] = [
        .translated("get", 2, .v2, .read, flags: [.fast], "The value of a key.") { CommandPlan(try $0.next(), .read) },
        .translated("set", -3, .v2, .add, "Sets a key, with optional conditions and TTL.", set),
        .translated("setnx", 3, .v2, .add, flags: [.fast], "Sets a key that is absent.") {
            try CommandPlan($0.next(), .set(value: $0.next(), if: .absent))
        },
        .translated("setex", 4, .v2, .add, "Sets a key with a TTL in seconds.") { try set($0, expiring: "EX") },
        .translated("psetex", 4, .v2, .add, "Sets a key with a TTL in milliseconds.") { try set($0, expiring: "PX") },
        .translated("getset", 3, .v2, .update, flags: [.fast], "Sets a key and returns its old value.") {
            try get($0.next(), then: .set(value: $0.next()))
        },
        .translated("getdel", 2, .v2, .pop, flags: [.fast], "Deletes a key and returns its value.") {
            get(try $0.next(), then: .delete())
        },
        .translated("getex", -2, .v2, .pop, flags: [.fast], "Returns a value and changes its TTL.", getAndExpire),
        .translated("delifeq", 3, .v2, .pop, flags: [.fast], "Deletes a key that has this value.") {
            try CommandPlan($0.next(), .delete(if: .equal($0.next())))
        },
        .translated("mget", -2, .v2, .read, keys: .all, flags: [.fast, .scatters], "The values of several keys.") {
            CommandPlan(try $0.rest().map { GetString($0) }) { results, _ in
                .array(results.map { $0.isWrongType ? .null : $0.reply })
            }
        },
        .translated("mset", -3, .v2, .add, keys: .pairs, "Sets several keys at once.") {
            CommandPlan(try pairs($0, if: .always), okOrNull)
        },
        .translated("msetnx", -3, .v2, .add, keys: .pairs, "Sets several keys if all of them are absent.") {
            CommandPlan(try pairs($0, if: .absent), isAllOrNothing: true) { results, _ in
                results.last?.reply ?? .integer(0)
            }
        },
        .translated("append", 3, .v2, .add, flags: [.fast], "Appends to a value.") {
            try CommandPlan($0.next(), .append($0.next()))
        },
        .translated("strlen", 2, .v2, .read, flags: [.fast], "Returns a value's length in bytes.") {
            read(try $0.next()) { .integer($0.count) }
        },
        .translated("getrange", 4, .v2, .read, "Part of a value.", range),
        .translated("substr", 4, .v2, .read, "Part of a value; the old name of GETRANGE.", range),
        .translated("setrange", 4, .v2, .add, "Overwrites part of a value at an offset.") { call in
            let (key, offset) = (try call.next(), try call.integer())
            guard offset >= 0 else { throw ReplyError("ERR offset is out of range") }
            return CommandPlan(key, .overwrite(from: offset, try call.next()))
        },
        increment("incr", 2, "Adds 1 to a number.") { _ in 1 },
        increment("decr", 2, "Subtracts 1 from a number.") { _ in -1 },
        increment("incrby", 3, "Adds to a number.") { try $0.integer() },
        increment("decrby", 3, "Subtracts from a number.") { call in
            guard case let amount = try call.integer(), amount != .min else {
                throw ReplyError("ERR decrement would overflow")
            }
            return -amount
        },
        .translated("incrbyfloat", 3, .v2, .update, flags: [.fast], "Adds to a number with decimals.", addDecimal),
    ]

    /// `OK`, or null if a condition failed.
    static let okOrNull: CommandPlan.Formatter = { results, _ in
        if case .done(let isDone)? = results.last { isDone ? .ok : .null } else { results.last?.reply ?? .null }
    }

    private static let expiryOptions: [String] = ["EX", "PX", "EXAT", "PXAT"]

    /// An absent key counts as empty.
    private static func read(_ key: [UInt8], _ reply: @escaping @Sendable ([UInt8]) -> Reply) -> CommandPlan {
        CommandPlan(key, .read) { results, _ in
            results.first?.isWrongType == true ? .wrongType : reply(results.first?.reply.contents ?? [])
        }
    }

    private static func get(_ key: [UInt8], then write: KeyAction) -> CommandPlan {
        CommandPlan([GetString(key, guardsNext: true), KeyStep(key, write)]) { results, _ in
            if case .refused? = results.last { results.last?.reply ?? .null } else { results.first?.reply ?? .null }
        }
    }

    private static func range(_ call: ClientCommand) throws -> CommandPlan {
        let (key, start, end) = (try call.next(), try call.integer(), try call.integer())
        return read(key) { value in
            let range = indexRange(start, max(end, -value.count), count: value.count)
            return .bytes(start < 0 && start > end ? [] : Array(value[range]))
        }
    }

    private static func set(_ call: ClientCommand) throws -> CommandPlan {
        let (key, value) = (try call.next(), try call.next())
        var (condition, lifetime, returnsOld) = (KeyCondition.always, KeyLifetime.endless, false)
        var expiry: (option: String, time: [UInt8])?
        while call.remaining > 0 {
            // An option may be repeated. Syntax errors take precedence over an invalid time.
            switch (try call.keyword(), condition) {
            case ("NX", .always), ("NX", .absent): condition = .absent
            case ("XX", .always), ("XX", .present): condition = .present
            case ("IFEQ", .always), ("IFEQ", .equal): condition = .equal(try call.next())
            case ("GET", _): returnsOld = true
            case ("KEEPTTL", _) where expiry == nil: lifetime = .kept
            case (let option, _) where lifetime != .kept && expiry?.option ?? option == option:
                guard expiryOptions.contains(option) else { throw ReplyError.syntax }
                expiry = (option, try call.next())
            default: throw ReplyError.syntax
            }
        }
        if let expiry { lifetime = try call.lifetime(expiry.option, expiry.time) }
        let write = KeyAction.set(value: value, if: condition, lifetime)
        return returnsOld ? get(key, then: write) : CommandPlan(key, write, okOrNull)
    }

    private static func set(_ call: ClientCommand, expiring option: String) throws -> CommandPlan {
        let (key, lifetime) = (try call.next(), try call.lifetime(option, call.next()))
        return CommandPlan(key, .set(value: try call.next(), lifetime), okOrNull)
    }

    private static func getAndExpire(_ call: ClientCommand) throws -> CommandPlan {
        let key = try call.next()
        guard let option = call.peek()?.uppercasedText else { return CommandPlan(key, .read) }
        guard option == "PERSIST" || expiryOptions.contains(option) else { throw ReplyError.syntax }
        var time: [UInt8]?
        while call.remaining > 0 {
            guard try call.keyword() == option else { throw ReplyError.syntax }
            if option != "PERSIST" { time = try call.next() }
        }
        // Writing a key that has no TTL would abort transactions that watch it.
        guard let time else { return get(key, then: .limit(.endless, if: .hasEnd)) }
        do { return get(key, then: .limit(try call.lifetime(option, time))) } catch let error as ReplyError {
            // Redis looks up the key first.
            return CommandPlan(key, .read) { results, _ in
                if case .value? = results.first { .error(error.text) } else { results.first?.reply ?? .null }
            }
        }
    }

    private static func pairs(_ call: ClientCommand, if condition: KeyCondition) throws -> [any KeyCommand] {
        guard call.remaining % 2 == 0 else { throw call.wrongArity }
        var seen: Set<[UInt8]> = []
        return try (0..<call.remaining / 2).map { _ in
            let key = try call.next()
            // A repeated key exists the second time.
            return KeyStep(key, .set(value: try call.next(), if: seen.insert(key).inserted ? condition : .always))
        }
    }

    private static func increment(
        _ name: String, _ arity: Int, _ summary: String, by amount: @escaping @Sendable (ClientCommand) throws -> Int
    ) -> CommandSpec {
        .translated(name, arity, .v2, .update, flags: [.fast], summary) {
            try CommandPlan($0.next(), .add(Int64(amount($0))))
        }
    }

    private static func addDecimal(_ call: ClientCommand) throws -> CommandPlan {
        let (key, text) = (try call.next(), try call.next())
        let notFinite = ReplyError("ERR increment would produce NaN or Infinity")
        if Double(score: text)?.isInfinite == true { throw notFinite }
        guard let amount = DecimalNumber(text) else { throw ReplyError.notAFloat }
        return CommandPlan(key, .addDecimal(amount.breakingTie?.text ?? text)) { results, _ in
            guard case .refused(let reason)? = results.first else { return results.first?.reply ?? .null }
            return .error((reason == .overflow ? notFinite : .notAFloat).text)
        }
    }
}
