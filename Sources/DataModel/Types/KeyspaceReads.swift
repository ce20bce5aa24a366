internal import Keyspace

/// `SCAN`, `KEYS` and `DBSIZE` inside a transaction. Their key is the prefix that they read.
extension CommandSpec {
    /// Arguments: prefix, the key after which it starts, count, pattern, and optionally a type.
    ///
    /// It returns the last visited key, or null at the end, and the keys that match.
    package static let scanKeys: CommandSpec = CommandSpec(
        "flotilla.scan", -5, .v4, .read, adding: .prefix,
        newerOption: { _ in ("SCAN or KEYS in MULTI or a script", .v4) }, "Returns a page of keys."
    ) { call in
        let (prefix, start, count) = (try call.next(), try call.next(), try call.integer(atLeast: 1))
        let (source, wantedType) = (try call.pattern(), call.remaining > 0 ? try call.text() : nil)
        let (pattern, budget, hiddenBytes) = (Glob(source), call.rows.budget, call.command.keyPrefixLength)
        // Only the part after the literal prefix can make the match backtrack.
        let costPerByte = (source.count - pattern.prefix.count) / 4
        var (found, visited, last) = ([Reply](), 0, start)
        try call.rows.visitKeys(prefix: prefix, after: start) { key, type in
            visited += 1
            guard visited <= count else { return false }
            last = key
            try budget.charge(work: key.count * costPerByte)
            if wantedType == nil || wantedType == type.name, pattern.matches(Array(key.dropFirst(hiddenBytes))) {
                try budget.charge(memory: key.count)
                found.append(.key(key))
            }
            return true
        }
        return .array([visited > count ? .bytes(last) : .null, .array(found)])
    }

    package static let countKeys: CommandSpec = CommandSpec(
        "flotilla.dbsize", 2, .v4, .read, adding: .prefix, newerOption: { _ in ("DBSIZE in MULTI or a script", .v4) },
        "Counts keys."
    ) { call in
        var count = 0
        try call.rows.visitKeys(prefix: call.command.key, after: []) { _, _ in
            count += 1
            return true
        }
        return .integer(count)
    }
}

extension KeyCommand {
    /// Whether it is `DBSIZE`. Counting a longer prefix would reveal the names of keys.
    package var countsDatabase: Bool {
        traits.contains(.prefix) && (self as? TypedCommand)?.spec === CommandSpec.countKeys
            && RedisDatabase.standalone.contains { $0.prefix == key }
    }
}
