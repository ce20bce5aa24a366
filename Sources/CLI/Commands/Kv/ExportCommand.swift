import ArgumentParser
import Client
import FlotillaCommandSupport
import FlotillaInspectCommands
internal import Keyspace

struct ExportCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "export", abstract: "Print all keys with their values and expiry times, for `kv import`.",
        discussion: """
            Keys are exported shard by shard while the cluster runs, so the output is not a point-in-time snapshot.

            Example: flotilla kv export --prefix user: --format csv > users.csv
            """)

    enum Format: String, ExpressibleByArgument, CaseIterable { case json, jsonl, csv }

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "JSON Lines (json or jsonl) or CSV.") var format: Format = .json
    @Option(help: "Only keys with this prefix.") var prefix: ByteArgument = ByteArgument()

    func run() async throws {
        let shards: [ShardID] = try await cluster.makeController().query().map.shardIDs
        let client: FlotillaClient = cluster.makeClient()
        let range: ScanRange = ScanRange(prefix: prefix.bytes)
        let bar: TerminalBar = TerminalBar()
        bar.giveWay()
        if format == .csv { try StandardOutput.write(CSV.header) }
        var count: Int = 0
        do {
            defer { bar.clear() }
            for shard in shards {
                var start: [UInt8]? = range.start
                while let key = start {
                    let (pairs, more): ([KvPair], Bool) = try await client.pageWithExpiries(
                        KvScan(shard: shard, start: key, end: range.end))
                    try StandardOutput.write(encode(pairs))
                    if StandardOutput.isReaderGone { return }
                    count += pairs.count
                    start = more ? pairs.last.map { $0.key + [0] } : nil
                    bar.show(UInt64(shard.index), of: UInt64(shards.count), "exported \(count) keys")
                }
            }
        } catch {
            note("flotilla: the export is incomplete after \(count) keys")
            throw error
        }
        note("exported \(count) keys")
    }

    private func encode(_ pairs: [KvPair]) -> [UInt8] {
        var output: [UInt8] = []
        for pair in pairs {
            let expiry: UInt64? = pair.expiry == .max ? nil : pair.expiry
            if format == .csv {
                CSV.appendRow(key: pair.key, value: pair.value, expiry: expiry, to: &output)
                continue
            }
            output += "{".utf8
            pair.key.withUnsafeBytes { JSONText.append("key", $0, to: &output) }
            output += ",".utf8
            pair.value.withUnsafeBytes { JSONText.append("value", $0, to: &output) }
            if let expiry { output += ",\"endMs\":\(expiry)".utf8 }
            output += "}\n".utf8
        }
        return output
    }
}
