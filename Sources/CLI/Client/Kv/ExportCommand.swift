import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
import FlotillaInspectCommands
internal import FlotillaOperations
internal import FlotillaSystem
internal import Keyspace

struct ExportCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "export", abstract: "Print all keys with their values and expiry times, for `kv import`.",
        discussion: """
            Keys are exported shard by shard while the cluster runs, so the output is not a point-in-time snapshot.

            Example: flotilla kv export --prefix user: --format csv > users.csv
            """)

    enum Format: String, ExpressibleByArgument, CaseIterable { case json, jsonl, csv }

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "JSON Lines (json or jsonl) or CSV.") var format: Format = .json
    @Option(help: "Only keys with this prefix.") var prefix: ByteArgument = ByteArgument()

    private var recordFormat: RecordWriter.Format { format == .csv ? .exportCSV : .json }

    func run() async throws {
        let shards: [ShardID] = try await cluster.makeController().query().map.shardIDs
        let client: FlotillaClient = cluster.makeClient()
        let export = KeyExport(client, database: redis.database, format: recordFormat) {
            note("flotilla: \($0)")
        } write: {
            try StandardOutput.write($0)
            return !StandardOutput.isReaderGone
        }
        let bar: TerminalBar = TerminalBar()
        bar.giveWay()
        if format == .csv { try StandardOutput.write(recordFormat.header) }
        var count: Int = 0
        do {
            defer { bar.clear() }
            try await export.run(prefix: prefix.bytes, shards: shards) { shard, keys in
                count = keys
                bar.show(UInt64(shard.index), of: UInt64(shards.count), "exported \(counted(count, "key"))")
            }
            if StandardOutput.isReaderGone { return }
        } catch {
            note("flotilla: the export is incomplete after \(counted(count, "key"))")
            throw error
        }
        note("exported \(counted(count, "key"))")
        guard count == 0 else { return }
        await cluster.suggestRedisDatabase(for: prefix.bytes, isPrefix: true, missedIn: redis.database, client)
    }
}
