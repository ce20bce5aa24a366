internal import ArgumentParser
internal import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

struct FormatOption: ParsableArguments {
    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
    var format: OutputFormat = .table

    var isJSON: Bool { format == .json }
}

/// Which records.
struct SelectionOptions: ParsableArguments {
    @Option(help: "Only keys with this prefix (\\xNN escapes a byte).") var prefix: String?
    @Option(help: "Only this shard.") var shard: ShardID?
    @Option(help: "Only this group.") var group: GroupID?

    func selection(_ hex: HexOption, in database: RedisDatabase) throws -> RecordSelection {
        var selection = RecordSelection()
        selection.prefix = database.storedKey(try hex.parse(prefix ?? "", "--prefix"))
        selection.shard = shard
        selection.gid = group
        return selection
    }
}

struct PathArgument: ParsableArguments {
    @Argument(
        help: "A snapshot, a backup, or the directory of a stopped node or a copy of one; a path or an s3:// URL.",
        transform: LocalArchive.argument)
    var path: String
    @OptionGroup var time: RestorePointOption
}
