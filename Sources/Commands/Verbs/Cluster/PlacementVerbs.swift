import ArgumentParser
import Client
import CommandSupport
internal import Keyspace

/// What an operator says about where shards belong.
extension ControllerVerb {
    struct Pin: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "pin", abstract: "Keep one shard in its group, or in another one, to which it moves.",
            discussion: "Joins, leaves, weights and rebalancing leave it there until `unpin`.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var shard: ShardID
        @Argument(help: "Where it is to be; default: where it is, or where it is going.") var gid: GroupID?

        func validate() throws {
            if gid == GroupID.none { throw ValidationError("Gid 0 means \"no group\"; leave it out, or name one.") }
        }

        func run() async throws {
            let (shard, gid) = (shard, gid)
            try await change { (client) throws(ClientError) in
                try await client.pin(shard, to: gid)
            } told: { config, _ in
                "shard \(shard): pinned to group \(config.hold?.waiting[shard] ?? config.map.destination(shard))"
            }
        }
    }

    struct Unpin: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "unpin", abstract: "Let shards be moved by balancing again.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var shards: [ShardID]

        func run() async throws {
            let shards = shards
            try await change { (client) throws(ClientError) in try await client.unpin(shards) }
        }
    }

    struct Weight: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "weight", abstract: "Give groups other parts of the shards: GID=WEIGHT for each.",
            discussion: """
                Every group begins with weight 1. One with 2 gets twice as many shards, one with 0.5 half as many. With 0 it \
                gets none, and those that it has move away, but for what is pinned to it.
                """)
        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "0 to 1000, with at most three places behind the point.") var weights: [String]

        func validate() throws { _ = try weighing() }

        private func weighing() throws -> [GroupID: GroupWeight] { try groupWeights(weights) }

        func run() async throws {
            let weights = try weighing()
            try await change { (client) throws(ClientError) in
                try await client.weigh(weights)
            } told: { config, _ in
                keptText(weights.filter { $0.value == .zero }.keys.sorted(), config)
            }
        }
    }

    struct Drain: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "drain", abstract: "Empty groups, which stay in the shard map: the same as weight 0.",
            discussion: "`weight GID=1` fills one again; `leave` removes it.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var gids: [GroupID]

        func run() async throws {
            let gids = gids
            try await change { (client) throws(ClientError) in
                try await client.weigh(Dictionary(gids.map { ($0, .zero) }) { first, _ in first })
            } told: { config, _ in
                keptText(gids, config)
            }
        }
    }
}

/// What groups that are emptied keep, if anything: who empties one wants to know.
private func keptText(_ gids: [GroupID], _ config: HeldMap) -> String {
    let map = config.map
    return gids.compactMap { gid in
        let kept = map.pinned.sorted().filter { map.destination($0) == gid }
        guard !kept.isEmpty else { return nil }
        return "group \(gid) keeps what is pinned to it: shards \(kept.map(\.description).joined(separator: ", "))"
    }.joined(separator: "; ")
}
