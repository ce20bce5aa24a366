import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import Keyspace

/// What an operator says about where shards belong.
extension ControllerVerb {
    struct Pin: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "pin", abstract: "Pin a shard to a group, migrating it if necessary.",
            discussion: "Joins, leaves, weights and rebalancing leave it there until `unpin`.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var shard: ShardID
        @Argument(help: "The group (default: the current owner or migration target).") var gid: GroupID?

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
            commandName: "unpin", abstract: "Unpin shards so that rebalancing can move them.")
        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "Shards, or ranges such as 0-7,12.", transform: shardList) var shards: [[ShardID]]

        func run() async throws {
            let shards = Set(shards.joined()).sorted()
            try await change { (client) throws(ClientError) in try await client.unpin(shards) }
        }
    }

    struct Weight: AsyncParsableCommand, ControllerChange {
        static let configuration = CommandConfiguration(
            commandName: "weight", abstract: "Set groups' relative shares of the shards: GID=WEIGHT.",
            discussion: """
                The default weight is 1. A group with weight 2 gets twice as many shards. A group with weight 0 \
                keeps only its pinned shards.
                """)
        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "0 to 1000, with at most three decimal places.") var weights: [String]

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
            commandName: "drain", abstract: "Move all unpinned shards off groups by setting their weight to 0.",
            discussion: "The group stays in the shard map. Undo with `weight GID=1`, or remove it with `leave`.")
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
        return "group \(gid) keeps its pinned shards \(kept.map(\.description).joined(separator: ", "))"
    }.joined(separator: "; ")
}
