import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaHost
import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

extension KvVerb {
    struct HotKeys: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "hotkeys", abstract: "List the most frequently requested keys.",
            discussion: """
                Rates are estimated from samples of the last 10 seconds. Keys below about 25 requests per second \
                are not listed. Rebalancing cannot spread one hot key; split it into several keys.
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Option(help: "Maximum number of keys, 1 to 1000.") var limit = 20

        func validate() throws { try require("--limit", limit, in: 1...1_000) }

        func run() async throws {
            let controller = cluster.makeController()
            let map = try await report { () throws(ClientError) in try await controller.query() }.map
            let nodes = await withTaskGroup(of: [AskedNode].self) { tasks in
                for (gid, group) in map.groups {
                    tasks.addTask { await cluster.probe.nodeStatuses(group.addresses, gid: gid) }
                }
                return await tasks.reduce(into: []) { $0 += $1 }
            }
            let leaders = nodes.compactMap(\.status).filter { $0.role == .leader }
            let silent = Set(map.groups.keys).subtracting(leaders.map(\.gid)).sorted()
            if !silent.isEmpty {
                if leaders.isEmpty { try nodes.throwRefusal() }
                note("flotilla: no leader of group \(silent.map(\.description).joined(separator: ", ")) responds")
                if leaders.isEmpty { throw Exit.unavailable }
            }
            let found = leaders.flatMap { leader in leader.hotKeys.map { (gid: leader.gid, hot: $0) } }
                .filter { $0.hot.key.starts(with: redis.database.prefix) }
                .sorted { $0.hot.reads + $0.hot.writes > $1.hot.reads + $1.hot.writes }.prefix(limit)
            if cluster.format == .json {
                return try writeJSON(
                    found.map { gid, hot in
                        var row = JSONObject()
                        row.setBytes("key", redis.database.clientKey(hot.key))
                        row.set("shardId", Slot.shard(of: hot.key, shardCount: map.shardCount))
                        row.set("groupId", gid)
                        row.set("readsPerSecond", hot.reads.rounded())
                        row.set("writesPerSecond", hot.writes.rounded())
                        return row
                    })
            }
            guard !found.isEmpty else { return try StandardOutput.writeLine("no hot keys") }
            try StandardOutput.write(
                tableText(
                    ["KEY", "SHARD", "GROUP", "READS/S", "WRITES/S"],
                    found.map { gid, hot in
                        let key = redis.database.clientKey(hot.key)
                        return [
                            String(
                                decoding: TerminalText.escape(Array(key.prefix(Limits.shortKeyBytesMax))),
                                as: UTF8.self) + (key.count > Limits.shortKeyBytesMax ? "…" : ""),
                            "\(Slot.shard(of: hot.key, shardCount: map.shardCount))", "\(gid)",
                            "\(Int(hot.reads.rounded()))", "\(Int(hot.writes.rounded()))",
                        ]
                    }))
        }
    }
}
