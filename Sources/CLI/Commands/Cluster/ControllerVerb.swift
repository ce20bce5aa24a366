import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaServer
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct ControllerVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "controller", abstract: "View the shard map, and migrate shards.",
        subcommands: [
            QueryCommand.self, History.self, Moves.self, MoveCommand.self, MovePriorityCommand.self, Pin.self,
            Unpin.self,
            Rebalance.self, Weight.self, Drain.self, Plan.self, GiveUp.self, Status.self,
            ControllerTransferLeaderCommand.self,
        ],
        groupedSubcommands: [CommandGroup(name: "Hand-run node", subcommands: [Serve.self, Join.self, Leave.self])])

    struct Serve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "serve", abstract: "Run a controller node.",
            discussion: """
                Example:
                  flotilla controller serve --id 0 --cluster localhost:50051 --db data/c0
                """)
        @OptionGroup var serve: ServeArguments
        @Option(help: "Number of shards in a new cluster, 1 to 1024. Cannot be changed later.") var shards = 64

        func validate() throws { try require("--shards", shards, in: ArgumentLimits.shards) }

        func run() async throws {
            var options = ServeOptions(
                id: serve.id, gid: .controller, cluster: serve.addresses, controllers: [], directory: serve.db,
                engine: serve.engine, listen: serve.listen, shardCount: shards, retainedEntries: serve.retain,
                httpPort: serve.httpPort,
                memoryBudgetMebibytes: serve.memoryBudget, moveRateMebibytes: serve.moveRate)
            try serve.complete(&options)
            if !serve.managed { options.restartProblem = RestartCheck.make(serve.file, passwordFile: nil) }
            options.forwardsRequests = serve.forward
            options.balancesLeaders = serve.leaderBalancing
            try await serve.run(options) {
                let node = try await ControllerNode(options, log: serve.logger) { PlacementService($0) }
                return ServeArguments.Running(
                    untilFailure: { await node.untilFailure() }, failure: { node.failure },
                    stop: { await node.stop(closesConnections: false) })
            }
        }
    }

    struct Join: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "join", abstract: "Add groups and rebalance shards.",
            discussion: """
                Start the group's nodes first.

                Example:
                  flotilla controller join 102=localhost:6001,localhost:6002,localhost:6003
                """)
        @OptionGroup var cluster: ClusterOptions
        @Argument var groups: [String]
        @Flag(help: "Skip the check that the nodes are running, for groups that start later.") var force = false

        func validate() throws { _ = try joining() }

        private func joining() throws -> [GroupID: [String]] { try groupAddresses(groups) }

        func run() async throws {
            let (request, force) = (try joining(), force)
            var known: [GroupID] = []
            try await change { (client) throws(ClientError) in
                let groups = try await client.query().map.groups
                known = request.keys.filter { groups[$0]?.isLeaving == false }.sorted()
                return try await client.join(request, force: force)
            } told: { _, _ in
                known.map { "group \($0) has joined already" }.joined(separator: "; ")
            }
        }
    }

    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave", abstract: "Remove groups, once their shards have moved away.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var gids: [GroupID]

        func run() async throws {
            let gids = gids
            try await change { (client) throws(ClientError) in try await client.leave(gids) }
        }
    }

    struct GiveUp: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "give-up",
            abstract: "Declare a group's data lost and reset its shards to empty.",
            discussion: """
                A group that was re-bootstrapped on empty directories refuses to serve. This command permanently \
                discards every key in the group's shards. `backup restore --only-group` can then load them again.

                An outgoing shard survives if its target has activated it. An incoming shard returns to its \
                source, as with `move --force-abort`. If the group will not be rebuilt, run `leave` afterwards.
                """)
        @OptionGroup var cluster: ClusterOptions
        @Argument var gid: GroupID
        @Flag(help: "Confirm the loss of every key in the group's shards.") var loseData = false

        func validate() throws {
            if !loseData {
                throw ValidationError(
                    "Every key of the shards of group \(gid) would be lost; confirm with --lose-data.")
            }
        }

        func run() async throws {
            let gid = gid
            try await change { (client) throws(ClientError) in
                try await client.giveUp(gid)
            } told: { config, changes in
                let map = config.map
                let own = map.shardIDs.filter { map[$0].gid == gid }
                let undecided = own.filter { map[$0].move?.from == GroupID.none }
                // Those of a group that leaves begin elsewhere at once.
                let begun = changes.flatMap { change -> [ShardID] in
                    if case .shards(let shards, .begins) = change { shards } else { [] }
                }
                let lost = Set(own.filter { map[$0].isBlank && map[$0].move == nil } + begun).sorted()
                let named = [("lost", lost), ("lost unless their targets have them", undecided)].filter {
                    !$0.1.isEmpty
                }
                .map { "shards \($0.1.map(\.description).joined(separator: ", ")): \($0.0)" }
                let back = setbacks(among: changes)
                return (named + [back]).filter { !$0.isEmpty }.joined(separator: "; ")
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Print the state of the controller's replicas.")
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let nodes = await cluster.probe.resolvedStatuses(cluster.addresses)
            if cluster.format == .json {
                try writeJSON(nodes.map(NodeOutput.init))
            } else {
                try StandardOutput.write(nodesText(nodes))
            }
            // A hold is worth a word, and not worth waiting for.
            if let config = try? await cluster.makeController().query(patience: .seconds(1)) { noteHold(config) }
            if nodes.allSatisfy({ $0.status == nil }) {
                try nodes.throwRefusal()
                note("flotilla: no controller answers at \(cluster.addresses.joined(separator: ", "))")
                throw Exit.unavailable
            }
        }
    }
}
