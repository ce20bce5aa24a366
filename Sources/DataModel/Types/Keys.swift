internal import Keyspace

/// Commands on keys of any type.
enum KeyCommands {
    static let all: [CommandSpec] = [
        count("del", .delete(), flags: []), count("unlink", .delete()), count("exists", .read), count("touch", .read),
        expire("expire", like: "EX", "Sets a key's TTL in seconds."),
        expire("pexpire", like: "PX", "Sets a key's TTL in milliseconds."),
        expire("expireat", like: "EXAT", "Sets a key's expiry time in Unix seconds."),
        expire("pexpireat", like: "PXAT", "Sets a key's expiry time in Unix milliseconds."),
        expiry("ttl", unit: 1_000, isRelative: true, "Returns a key's TTL in seconds."),
        expiry("pttl", unit: 1, isRelative: true, "Returns a key's TTL in milliseconds."),
        expiry("expiretime", unit: 1_000, isRelative: false, "Returns a key's expiry time in Unix seconds."),
        expiry("pexpiretime", unit: 1, isRelative: false, "Returns a key's expiry time in Unix milliseconds."),
        .translated("persist", 2, .v2, .remove, flags: [.fast], "Removes a key's TTL.") {
            CommandPlan(try $0.next(), .limit(.endless, if: .hasEnd))
        },
        .translated("type", 2, .v2, .read, flags: [.fast], "The type of a key's value.") {
            CommandPlan(try $0.next(), .read) { results, _ in .status(results.first?.header?.type.name ?? "none") }
        },
        .translated("rename", 3, .v2, .remove, keys: .two, access: [[.reads, .writes], .writes], "Renames a key.") {
            try CommandPlan($0.next(), .rename(to: $0.next(), replaces: true), StringCommands.okOrNull)
        },
        .translated(
            "renamenx", 3, .v2, .remove, keys: .two, access: [[.reads, .writes], .writes], flags: [.fast],
            "Renames a key if the new name does not exist."
        ) { try CommandPlan($0.next(), .rename(to: $0.next(), replaces: false)) },
        .translated(
            "copy", -3, .v2, .add, keys: .two, access: [.reads, .writes], "Copies a value to another key.", copy),
        .translated("object|encoding", 3, .v2, .read, "Returns the encoding that Redis would use.", encoding),
    ]

    private static func count(_ name: String, _ action: KeyAction, flags: [CommandSpec.Flag] = [.fast]) -> CommandSpec {
        let (effect, summary): (CommandSpec.Effect, String) =
            action == .read ? (.read, "Counts the given keys that exist.") : (.remove, "Deletes keys.")
        return .translated(name, -2, .v2, effect, keys: .all, flags: flags + [.scatters], summary) { call in
            CommandPlan(try call.rest().map { KeyStep($0, action).command }) { results, _ in
                .integer(results.count { $0 == .done(true) || $0.header != nil })
            }
        }
    }

    private static func expire(_ name: String, like option: String, _ summary: String) -> CommandSpec {
        let conditions: [String: LifetimeCondition] = ["NX": .isEndless, "XX": .hasEnd, "GT": .grows, "LT": .shrinks]
        return .translated(name, -3, .v2, .remove, flags: [.fast], summary) { call in
            let (key, time) = (try call.next(), try call.next())
            let condition: LifetimeCondition = try call.rest().reduce([]) { all, word in
                guard let one = conditions[word.uppercasedText] else {
                    throw ReplyError("ERR Unsupported option \(word.excerpt)")
                }
                return all.union(one)
            }
            if condition.contains(.isEndless), condition != .isEndless {
                throw ReplyError("ERR NX and XX, GT or LT options at the same time are not compatible")
            }
            if condition.isSuperset(of: [.grows, .shrinks]) {
                throw ReplyError("ERR GT and LT options at the same time are not compatible")
            }
            return CommandPlan(key, .limit(try call.lifetime(option, time, allowsPast: true), if: condition))
        }
    }

    private static func expiry(_ name: String, unit: UInt64, isRelative: Bool, _ summary: String) -> CommandSpec {
        .translated(name, 2, .v2, .read, flags: [.fast, .revealsExpiry], summary) { call in
            CommandPlan(try call.next(), .read) { results, now in
                guard let header = results.first?.header else { return .integer(-2) }
                guard let time = header.expiry.map({ isRelative ? $0 - min($0, now) : $0 }) else { return .integer(-1) }
                return .integer(Int(clamping: time / unit + (time % unit + unit / 2) / unit))
            }
        }
    }

    private static func copy(_ call: ClientCommand) throws -> CommandPlan {
        let (key, target) = (try call.next(), try call.next())
        var replaces = false
        while call.remaining > 0 {
            if try call.choose("REPLACE", or: "DB") {
                replaces = true
            } else if try call.integer() != call.database.number {
                throw ReplyError(
                    call.database.isStandalone
                        ? "ERR COPY works only within the selected database" : "ERR DB index is out of range")
            }
        }
        guard key != target else { throw ReplyError("ERR source and destination objects are the same") }
        return CommandPlan(key, .copy(to: target, replaces: replaces))
    }

    private static func encoding(_ call: ClientCommand) throws -> CommandPlan {
        CommandPlan(try call.next(), .read) { results, _ in
            guard case .value(let value, _, _)? = results.first else {
                let encodings: [ValueType: String] = [.list: "quicklist", .sortedSet: "skiplist", .stream: "stream"]
                return results.first?.header.map { .text(encodings[$0.type] ?? "hashtable") } ?? .null
            }
            return .text(value.count > 44 ? "raw" : Int64(decimal: value) == nil ? "embstr" : "int")
        }
    }
}

extension ClientCommand {
    /// Parses the time of `EX`, `PX`, `EXAT` or `PXAT`. With `allowsPast`, a time of 0 or less deletes the key.
    func lifetime(_ option: String, _ text: [UInt8], allowsPast: Bool = false) throws -> KeyLifetime {
        guard let number = Int64(decimal: text) else { throw ReplyError.notAnInteger }
        let (time, overflows) = number.multipliedReportingOverflow(by: option.hasPrefix("P") ? 1 : 1_000)
        // Adding the current time to a TTL must not overflow either.
        guard time > 0 || allowsPast, !overflows, option.hasSuffix("AT") || time < Int64.max / 2 else {
            throw ReplyError("ERR invalid expire time in '\(spec.name)' command")
        }
        return time <= 0 ? .until(0) : option.hasSuffix("AT") ? .until(UInt64(time)) : .lasts(UInt64(time))
    }
}
