import FlotillaClientCommands
internal import FlotillaHost
import FlotillaSharding
import Keyspace

/// The shards of every replica in the output of `group status --exact`.
struct ReplicaContents {
    private var copies: [ShardID: [(node: UInt64, shard: ShardStatus)]] = [:]

    init(of gid: GroupID, among nodes: [AskedNode]) {
        for status in nodes.compactMap(\.status) where status.gid == gid {
            for shard in status.shards { copies[shard.shard, default: []].append((status.id, shard)) }
        }
    }

    private func comparison(of shard: ShardID) -> ContentComparison {
        ContentComparison(copies[shard, default: []].compactMap(\.shard.exact))
    }

    func contentHash(of shard: ShardStatus) -> String? {
        shard.exact.map { comparison(of: shard.shard).contentHash(of: $0) }
    }

    var text: String {
        let shards = copies.keys.sorted()
        let rows = shards.flatMap { copies[$0, default: []] }.map { node, shard -> [String] in
            [
                "\(shard.shard)", shard.state.rawValue, "\(shard.keys)", "\(shard.bytes)",
                contentHash(of: shard) ?? (shard.isUnreadable ? "unreadable" : "-"), "\(node)",
                shard.exact.map { "\($0.appliedIndex)" } ?? "-",
            ]
        }
        let notes = shards.filter { comparison(of: $0).showsDamage }.map {
            "the replicas of shard \($0) differ at the same log index; run `flotilla group check`\n"
        }
        return tableText(["SHARD", "STATE", "KEYS", "BYTES", "CONTENT", "NODE", "APPLIED"], rows) + notes.joined()
    }
}
