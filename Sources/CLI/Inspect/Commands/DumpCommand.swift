public import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect

/// The forms of `flotilla snapshot dump`.
enum DumpFormat: String, ExpressibleByArgument, CaseIterable {
    case json, csv, resp
}

/// `flotilla snapshot dump`.
public struct DumpCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "dump", abstract: "Export all records as JSON Lines, CSV or Redis commands.",
        discussion: """
            json: one object per line. csv: key, value, shard, type, endMs and encoding, with special bytes as \\xNN. \
            `kv import` reads both. resp: commands for `redis-cli --pipe`. All formats include expiry times. With \
            --redis-db, the commands select each key's database; --redis-db all needs --format resp.

            Example: flotilla snapshot dump monday --format resp --redis-db all | redis-cli --pipe
            """)

    @OptionGroup var place: PathArgument
    @Option(help: "json, csv or resp.") var format: DumpFormat = .json
    @Flag(help: "Also export quarantined shards, whose keys may be missing or wrong.") var acceptDamage: Bool = false
    @OptionGroup var selected: SelectionOptions
    @OptionGroup var redis: RedisDatabasesOption
    @OptionGroup var hex: HexOption
    @OptionGroup var limits: ReadingLimits

    public init() {}

    public func validate() throws {
        _ = try selected.selection(hex, in: redis.database)
        guard !redis.isAll || format == .resp else {
            throw ValidationError(
                "--redis-db all needs --format resp; for JSON and CSV, give one database, or omit it to dump all keys.")
        }
    }

    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let selection = try selected.selection(hex, in: redis.database)
        let store = try worker.open(place)
        for group in try store.groups(selection.gid) where !acceptDamage {
            guard let quarantine = try group.quarantine(), quarantine.affects(selection.shard) else { continue }
            throw quarantine.refusal(
                for: store.path, remedy: "use another replica, choose an intact --shard, or give --accept-damage")
        }
        let shards: [UserShard] = try worker.shards(of: store, selection)
        var databases = DatabaseSelector(isStandalone: redis.isGiven, writesSelect: format == .resp)
        try worker.output.write(recordFormat.header)
        for shard in shards {
            var writer = RecordWriter(recordFormat, shard: shard.shard)
            try shard.show(KeyFilter(prefix: selection.prefix), worker) { key, record, buffer in
                if let name = databases.select(key, in: &buffer) {
                    writer.append(key: name, value: record.value, expiry: record.end, to: &buffer)
                }
                return true
            } collection: { collection in
                var name: [UInt8]?
                try worker.output.write { buffer in
                    name = collection.key.withUnsafeBytes { databases.select($0, in: &buffer).map { Array($0) } }
                }
                guard let name else { return true }
                try collection.forEachPage(worker.progress) { page, isFirst in
                    try worker.output.write { writer.append(page, of: name, isFirst: isFirst, to: &$0) }
                }
                return true
            }
        }
        if format == .resp, let warning = databases.warning { worker.note(warning) }
    }

    private var recordFormat: RecordWriter.Format {
        switch format {
        case .json: .json
        case .csv: .dumpCSV(isHex: hex.hex)
        case .resp: .resp
        }
    }
}
