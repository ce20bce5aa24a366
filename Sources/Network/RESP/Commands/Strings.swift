internal import FlotillaDataModel
internal import Keyspace

extension Command {
    private static let write = ["write", "denyoom", "fast"]
    private static let slowWrite = ["write", "denyoom"]
    private static let read = ["readonly", "fast"]

    // MARK: - Answers

    /// A value, or none.
    static let value: Reading = { answers, _ in value(answers.first) }

    static func value(_ answer: KeyAnswer?) -> RESPValue {
        switch answer {
        case .value(let value, _, _): .bytes(value)
        case .refused(let obstacle): refusal(obstacle)
        default: answer?.isWrongType == true ? .wrongType : .null
        }
    }

    static func refusal(_ obstacle: KeyObstacle) -> RESPValue {
        switch obstacle {
        case .notANumber: .error(CommandError.notAnInteger.text)
        case .overflow: .error("ERR increment or decrement would overflow")
        case .tooLong: .error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
        case .noSuchKey: .error("ERR no such key")
        }
    }

    /// A number, or whether something came about.
    static let number: Reading = { answers, _ in
        switch answers.first {
        case .number(let number): .integer(number)
        case .length(let length): .integer(length)
        case .done(let isDone): .flag(isDone)
        case .refused(let obstacle): refusal(obstacle)
        default: answers.first?.isWrongType == true ? .wrongType : .integer(0)
        }
    }

    /// `OK`, or nothing if a condition doesn't hold.
    static let okOrNull: Reading = { answers, _ in
        if case .refused(let obstacle) = answers.last { return refusal(obstacle) }
        if answers.last?.isWrongType == true { return .wrongType }
        return answers.last?.cameAbout == true ? .ok : .null
    }

    /// Of how many keys something can be said.
    static let count: Reading = { answers, _ in
        .integer(
            answers.count { answer in
                switch answer {
                case .value, .done(true): true
                default: answer.isWrongType
                }
            })
    }

    // MARK: - Commands

    static let strings = [
        Command("get", 2, .one, read, "The value of a key.") { words throws(CommandError) in
            .take([GetString(try words.next())], value)
        },
        Command("set", -3, .one, slowWrite, "Sets a key, with optional conditions and TTL.", make: set),
        Command("setnx", 3, .one, write, "Sets a key that is absent.") { words throws(CommandError) in
            .take([SetString(try words.next(), value: try words.next(), if: .absent)], number)
        },
        Command("setex", 4, .one, slowWrite, "Sets a key with a TTL in seconds.") { words throws(CommandError) in
            try setFor(&words, unit: 1_000, "setex")
        },
        Command("psetex", 4, .one, slowWrite, "Sets a key with a TTL in milliseconds.") { words throws(CommandError) in
            try setFor(&words, unit: 1, "psetex")
        },
        Command("getset", 3, .one, write, "Sets a key and returns its old value.") { words throws(CommandError) in
            let key = try words.next()
            return .take([GetBeforeWrite(key), SetString(key, value: try words.next())], afterReading)
        },
        Command("getdel", 2, .one, write, "Deletes a key and returns its value.") { words throws(CommandError) in
            let key = try words.next()
            return .take([GetBeforeWrite(key), DeleteKey(key)], value)
        },
        Command("getex", -2, .one, write, "Returns a value and changes its TTL.", make: getAndLimit),
        Command("mget", -2, .all, read, "The values of several keys.") { words throws(CommandError) in
            .take(words.rest().map { GetString($0) }) { answers, _ in
                .array(answers.map { $0.isWrongType ? .null : value($0) })
            }
        }.scattering,
        Command("mset", -3, .pairs, slowWrite, "Sets several keys at once.") { words throws(CommandError) in
            .take(try pairs(&words, "mset", if: .always), okOrNull)
        },
        Command("msetnx", -3, .pairs, slowWrite, "Sets several keys if all of them are absent.") {
            words throws(CommandError) in
            let steps = try pairs(&words, "msetnx", if: .absent)
            return .take(steps, isAllOrNothing: true) { answers, _ in
                if case .refused(let obstacle) = answers.last { return refusal(obstacle) }
                return .flag(answers.last?.cameAbout == true)
            }
        },
        Command("append", 3, .one, write, "Appends to a value.") { words throws(CommandError) in
            .take([AppendString(try words.next(), try words.next())], number)
        },
        Command("strlen", 2, .one, read, "Returns a value's length in bytes.") { words throws(CommandError) in
            .take([GetString(try words.next())]) { answers, _ in
                if answers.first?.isWrongType == true { return .wrongType }
                guard case .value(let value, _, _) = answers.first else { return .integer(0) }
                return .integer(value.count)
            }
        },
        Command("getrange", 4, .one, ["readonly"], "Part of a value.", make: range),
        Command("substr", 4, .one, ["readonly"], "Part of a value; the old name of GETRANGE.", make: range),
        Command("setrange", 4, .one, slowWrite, "Overwrites part of a value at an offset.") {
            words throws(CommandError) in
            let (key, place, value) = (try words.next(), try words.integer(), try words.next())
            guard place >= 0 else { throw CommandError("ERR offset is out of range") }
            return .take([SetRange(key, offset: Int(place), value)], number)
        },
    ]

    static let numbers = [
        Command("incr", 2, .one, write, "Adds 1 to a number.") { words throws(CommandError) in
            .take([Increment(try words.next(), by: 1)], number)
        },
        Command("decr", 2, .one, write, "Subtracts 1 from a number.") { words throws(CommandError) in
            .take([Increment(try words.next(), by: -1)], number)
        },
        Command("incrby", 3, .one, write, "Adds to a number.") { words throws(CommandError) in
            .take([Increment(try words.next(), by: try words.integer())], number)
        },
        Command("decrby", 3, .one, write, "Subtracts from a number.") { words throws(CommandError) in
            let (key, amount) = (try words.next(), try words.integer())
            guard amount != .min else { throw CommandError("ERR decrement would overflow") }
            return .take([Increment(key, by: -amount)], number)
        },
        Command("incrbyfloat", 3, .one, write, "Adds to a number with decimals.") { words throws(CommandError) in
            let (key, amount) = (try words.next(), try words.next())
            guard !Self.isEndless(amount) else { throw notFinite }
            guard let number = DecimalNumber(amount) else { throw notDecimal }
            return .take([IncrementDecimal(key, by: number.breakingTie?.text ?? amount)]) { answers, _ in
                switch answers.first {
                case .refused(.notANumber): .error(notDecimal.text)
                case .refused(.overflow): .error(notFinite.text)
                default: value(answers.first)
                }
            }
        },
    ]

    private static let notDecimal = CommandError("ERR value is not a valid float")
    private static let notFinite = CommandError("ERR increment would produce NaN or Infinity")

    /// What C reads as infinite.
    private static func isEndless(_ text: [UInt8]) -> Bool {
        let word = Arguments.word(text.first == 0x2B || text.first == 0x2D ? Array(text.dropFirst()) : text)
        return word == "INF" || word == "INFINITY"
    }

    /// What was read, unless the write that follows was refused.
    private static let afterReading: Reading = { answers, _ in
        if case .refused(let obstacle) = answers.last { return refusal(obstacle) }
        return value(answers.first)
    }

    private static func set(_ words: inout Arguments) throws(CommandError) -> Request {
        let (key, new) = (try words.next(), try words.next())
        var condition = KeyCondition.always
        var keepsLifetime = false
        // Its number is read once all options are known to be some.
        var end: (option: String, number: [UInt8])?
        var answersOld = false
        while !words.isAtEnd {
            // An option may be said twice, and the last time counts.
            switch (try words.word(), condition) {
            case ("NX", .always), ("NX", .absent): condition = .absent
            case ("XX", .always), ("XX", .present): condition = .present
            case ("IFEQ", .always), ("IFEQ", .equal): condition = .equal(try words.next())
            case ("GET", _): answersOld = true
            case ("KEEPTTL", _) where end == nil: keepsLifetime = true
            case (let option, _):
                guard !keepsLifetime, end == nil || option == end?.option, isEnd(option) else { throw .syntax }
                end = (option, try words.next())
            }
        }
        var lifetime = keepsLifetime ? KeyLifetime.kept : .endless
        if let end { lifetime = try self.lifetime(end.option, end.number, "set") }
        let write = SetString(key, value: new, if: condition, lifetime)
        return answersOld ? .take([GetBeforeWrite(key), write], afterReading) : .take([write], okOrNull)
    }

    private static func isEnd(_ option: String) -> Bool { ["EX", "PX", "EXAT", "PXAT"].contains(option) }

    /// One of those options with its number.
    private static func lifetime(
        _ option: String, _ number: [UInt8], _ command: String
    ) throws(CommandError) -> KeyLifetime {
        let (unit, isAbsolute): (Int64, _) = (option.hasPrefix("P") ? 1 : 1_000, option.hasSuffix("AT"))
        guard let number = Arguments.integer(number) else { throw .notAnInteger }
        let time = try milliseconds(number, unit: unit, isAbsolute: isAbsolute, command)
        return isAbsolute ? .until(time) : .lasts(time)
    }

    private static func milliseconds(
        _ time: Int64, unit: Int64, isAbsolute: Bool = false, _ command: String
    ) throws(CommandError) -> UInt64 {
        let (product, overflows) = time.multipliedReportingOverflow(by: unit)
        // With room for the present time.
        guard time > 0, !overflows, isAbsolute || product < Int64.max / 2 else {
            throw CommandError("ERR invalid expire time in '\(command)' command")
        }
        return UInt64(product)
    }

    private static func setFor(
        _ words: inout Arguments, unit: Int64, _ command: String
    ) throws(CommandError) -> Request {
        let (key, time) = (try words.next(), try words.integer())
        let lifetime = KeyLifetime.lasts(try milliseconds(time, unit: unit, command))
        return .take([SetString(key, value: try words.next(), lifetime)], okOrNull)
    }

    private static func getAndLimit(_ words: inout Arguments) throws(CommandError) -> Request {
        let key = try words.next()
        guard !words.isAtEnd else { return .take([GetString(key)], value) }
        let option = try words.word()
        guard option == "PERSIST" || isEnd(option) else { throw .syntax }
        var number: [UInt8]?
        if option != "PERSIST" { number = try words.next() }
        while !words.isAtEnd {
            guard try words.word() == option else { throw .syntax }
            if option != "PERSIST" { number = try words.next() }
        }
        var found = KeyLifetime.endless
        do throws(CommandError) {
            if let number { found = try lifetime(option, number, "getex") }
        } catch {
            // Redis looks for the key first.
            return .take([GetString(key)]) { answers, _ in
                if case .value = answers.first { .error(error.text) } else { value(answers.first) }
            }
        }
        // One that is there for ever already isn't written to: somebody may watch it.
        return .take([GetBeforeWrite(key), ExpireKey(key, found, if: option == "PERSIST" ? .hasEnd : [])], value)
    }

    private static func pairs(
        _ words: inout Arguments, _ command: String, if condition: KeyCondition
    ) throws(CommandError) -> [any KeyCommand] {
        guard words.left % 2 == 0 else {
            throw CommandError("ERR wrong number of arguments for '\(command)' command")
        }
        var steps: [any KeyCommand] = []
        steps.reserveCapacity(words.left / 2)
        var seen: Set<[UInt8]> = []
        while !words.isAtEnd {
            let key = try words.next()
            // One that is named twice is there the second time.
            let own = seen.insert(key).inserted ? condition : .always
            steps.append(SetString(key, value: try words.next(), if: own))
        }
        return steps
    }

    /// Both ends count; negative ones from the end of the value.
    private static func range(_ words: inout Arguments) throws(CommandError) -> Request {
        let (key, first, last) = (try words.next(), try words.integer(), try words.integer())
        return .take([GetString(key)]) { answers, _ in
            if answers.first?.isWrongType == true { return .wrongType }
            guard case .value(let value, _, _) = answers.first else { return .bytes([]) }
            let count = Int64(value.count)
            if first < 0, last < 0, first > last { return .bytes([]) }
            let start = max(0, first < 0 ? first.addingReportingOverflow(count).partialValue : first)
            let end = min(count - 1, max(0, last < 0 ? last.addingReportingOverflow(count).partialValue : last))
            return .bytes(start > end || count == 0 ? [] : Array(value[Int(start)...Int(end)]))
        }
    }
}
