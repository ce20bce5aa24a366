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

    private static let concurrency: Int = 32

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "JSON Lines (json or jsonl) or CSV.") var format: Format = .json
    @Option(help: "Only keys with this prefix.") var prefix: ByteArgument = ByteArgument()

    private var recordFormat: RecordWriter.Format { format == .csv ? .exportCSV : .json }

    func run() async throws {
        let shards: [ShardID] = try await cluster.makeController().query().map.shardIDs
        let client: FlotillaClient = cluster.makeClient()
        let range: ScanRange = redis.database.storedRange(prefix: prefix.bytes)
        let databaseShard = redis.database.isStandalone ? Slot.shard(of: range.start, shardCount: shards.count) : nil
        let bar: TerminalBar = TerminalBar()
        bar.giveWay()
        if format == .csv { try StandardOutput.write(recordFormat.header) }
        var count: Int = 0
        do {
            defer { bar.clear() }
            for shard in shards where databaseShard ?? shard == shard {
                var start: [UInt8]? = range.start
                while let key = start {
                    let (pairs, more): ([KvPair], Bool) = try await client.pageWithExpiries(
                        KvScan(shard: shard, start: key, end: range.end))
                    try StandardOutput.write(encode(pairs.filter { $0.type == nil }))
                    count -= try await exportCollections(pairs.filter { $0.type != nil }.map { $0.key }, with: client)
                    if StandardOutput.isReaderGone { return }
                    count += pairs.count
                    start = more ? pairs.last.map { $0.key + [0] } : nil
                    bar.show(UInt64(shard.index), of: UInt64(shards.count), "exported \(counted(count, "key"))")
                }
            }
        } catch {
            note("flotilla: the export is incomplete after \(counted(count, "key"))")
            throw error
        }
        note("exported \(counted(count, "key"))")
        guard count == 0 else { return }
        await cluster.suggestRedisDatabase(for: prefix.bytes, isPrefix: true, missedIn: redis.database, client)
    }

    /// Returns the number of keys that were deleted since the scan.
    private func exportCollections(_ keys: [[UInt8]], with client: FlotillaClient) async throws -> Int {
        var deleted: Int = 0
        for start in stride(from: 0, to: keys.count, by: Self.concurrency) {
            let window: ArraySlice<[UInt8]> = keys[start...].prefix(Self.concurrency)
            let reads: [Task<CommandOutcome, any Error>] = window.map { key in
                let page: TypedCommand = CollectionPage.command(reading: key, limit: CollectionPage.transferItems)
                return Task { try await client.execute(Transaction([page, GetString(key)])) }
            }
            for (key, read) in zip(window, reads) {
                let results: [CommandResult] = try await read.value.answers
                if let page = results.first.flatMap({ CollectionPage($0) }) {
                    try await export(key, from: page, with: client)
                } else if case .value(let value, let expiry, _)? = results.last {
                    // A string has replaced the collection.
                    var pair: KvPair = KvPair(key: key, value: value)
                    pair.expiry = expiry ?? .max
                    try StandardOutput.write(encode([pair]))
                } else {
                    deleted += 1
                }
            }
        }
        return deleted
    }

    private func export(_ key: [UInt8], from first: CollectionPage, with client: FlotillaClient) async throws {
        var writer = RecordWriter(recordFormat)
        func write(_ page: CollectionPage, isFirst: Bool) throws {
            var output: [UInt8] = []
            writer.append(page, of: redis.database.clientKey(key), isFirst: isFirst, to: &output)
            try StandardOutput.write(output)
        }
        try write(first, isFirst: true)
        var latest: CollectionPage? = first
        while let cursor = latest?.next, !StandardOutput.isReaderGone {
            latest = try await client.collectionPage(of: key, from: cursor)
            guard let page = latest, page.type == first.type else { break }
            try write(page, isFirst: false)
        }
        guard latest?.version != first.version else { return }
        let name: String = String(decoding: TerminalText.escape(redis.database.clientKey(key)), as: UTF8.self)
        note(
            "flotilla: the \(first.type.name) \(name) changed during its export, so elements may be missing or repeated"
        )
    }

    private func encode(_ pairs: [KvPair]) -> [UInt8] {
        let writer = RecordWriter(recordFormat)
        var output: [UInt8] = []
        for pair in pairs {
            writer.append(
                key: redis.database.clientKey(pair.key), value: pair.value,
                expiry: pair.expiry == .max ? nil : pair.expiry, to: &output)
        }
        return output
    }
}
