internal import Bytes

/// Every command that a log entry can hold. A new one needs an unused tag and a new cluster version.
enum CommandTable {
    private static let commands: [any DecodableCommand.Type] = [
        GetString.self, SetString.self, AppendString.self, SetRange.self, Increment.self, IncrementDecimal.self,
        DeleteKey.self, ExpireKey.self, RenameKey.self, CopyKey.self, CheckKey.self,
        ListKeys.self, DeletePrefix.self, DeleteRange.self, GetBeforeWrite.self, TypedCommand.self, ScriptCall.self,
        ScriptEffects.self,
    ]

    private static let byTag: [(any DecodableCommand.Type)?] = (0...UInt8.max).map { tag in
        let matches: [any DecodableCommand.Type] = commands.filter { $0.tags.contains(tag) }
        invariant(matches.count <= 1, "command tag \(tag) is used twice")
        return matches.first
    }

    static func decode(from reader: inout ByteReader, isNested: Bool = false) throws(CodingError) -> any KeyCommand {
        let key: [UInt8] = try reader.blob()
        let tag: UInt8 = try reader.byte()
        guard let type = byTag[Int(tag)] else { throw CodingError("transaction") }
        if isNested, type == ScriptEffects.self || type == ScriptCall.self { throw CodingError("script effects") }
        return try type.init(tag: tag, key: key, from: &reader)
    }
}

extension CommandSpec {
    /// By Redis's command group.
    public static let groups: [(name: String, commands: [CommandSpec])] = [
        ("hash", HashCommands.all), ("list", ListCommands.all), ("set", SetCommands.all),
        ("sorted-set", SortedSetCommands.all + SortedSetRanges.all + SetAlgebra.sortedSetCommands),
        ("stream", StreamCommands.all + StreamGroupCommands.all + StreamInfo.all), ("bitmap", BitCommands.all),
        ("generic", SortCommands.all),
    ]

    /// `KEYS` in a script. Its argument is a prefix.
    public static let listKeys: CommandSpec = CommandSpec("keys", 2, .read, adding: .prefix, "Lists keys.") {
        .array(try $0.rows.liveKeys(prefix: $0.command.key).map { .key($0) })
    }

    private static let byName: [String: CommandSpec] = Dictionary(
        uniqueKeysWithValues: (groups.flatMap { $0.commands } + CollectionPage.specs + [listKeys]).map { ($0.name, $0) }
    )

    public static func named(_ name: String) -> CommandSpec? { byName[name] }
}

extension TypedCommand: DecodableCommand {
    convenience init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        guard let spec = CommandSpec.named(try reader.string()) else { throw CodingError("command name") }
        self.init(
            spec, try reader.blobs(), keyPrefixLength: Int(try reader.byte()), seed: try reader.varint(),
            time: try reader.varint())
    }
}
