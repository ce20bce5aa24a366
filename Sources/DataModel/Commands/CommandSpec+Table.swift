internal import Keyspace

extension CommandSpec {
    /// Every command on keys, by Redis's command group.
    public static let groups: [(name: String, commands: [CommandSpec])] = [
        ("string", StringCommands.all + [CommonSubsequence.command]), ("generic", KeyCommands.all + SortCommands.all),
        ("hash", HashCommands.all), ("list", ListCommands.all), ("set", SetCommands.all),
        ("sorted-set", SortedSetCommands.all + SortedSetRanges.all + SetAlgebra.sortedSetCommands),
        ("stream", StreamCommands.all + StreamGroupCommands.all + StreamInfo.all), ("bitmap", BitCommands.all),
        ("geo", GeoCommands.all), ("hyperloglog", HyperLogLogCommands.all), ("server", [MemoryUsage.command]),
        ("scripting", ScriptCommands.all),
    ]

    /// `KEYS` in a script. Its argument is a prefix.
    public static let listKeys: CommandSpec = CommandSpec("keys", 2, .v3, .read, adding: .prefix, "Lists keys.") {
        .array(try $0.rows.liveKeys(prefix: $0.command.key).map { .key($0) })
    }

    /// One key of a forwarded `FLUSHDB`. Unlike `DEL`, it causes no keyspace event.
    package static let flushKey: CommandSpec = CommandSpec("flotilla.flush", 2, .v4, .remove, "Deletes a key.") {
        call in
        if try call.record(call.command.key) != nil { try call.rows.store(nil, at: call.command.key) }
        return .ok
    }

    /// Rows that a Redis client cannot name.
    private static let hidden: [CommandSpec] =
        CollectionPage.specs + SortCommands.withPatterns + [listKeys, scanKeys, countKeys, flushKey]

    private static let byName: [String: CommandSpec] = Dictionary(
        uniqueKeysWithValues: (groups.flatMap { $0.commands } + hidden).map { ($0.name, $0) })

    public static func named(_ name: String) -> CommandSpec? { byName[name] }
}
