import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaServer
internal import FlotillaSharding
internal import Keyspace

struct ControllerVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "controller", abstract: "View the shard map, and migrate shards.",
        subcommands: [
            Query.self, History.self, Moves.self, Move.self, MovePriorityCommand.self, Pin.self, Unpin.self,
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

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move", abstract: "Migrate a shard to a group, or abort its migration.",
            discussion: """
                The source serves the shard during the copy. Requests wait during a short final freeze.

                --abort leaves the shard at its source. Once the shard is frozen, aborting needs a quorum of the \
                target. If the target is permanently lost, use --force-abort, which is refused while any target \
                node responds.

                Example:
                  flotilla controller move 5 101 --wait
                """)
        @OptionGroup var cluster: ClusterOptions
        @Argument var shard: ShardID
        @Argument(help: "The target group. Omit with --abort or --force-abort.") var gid: GroupID?
        @Flag(help: "Wait until the migration ends, and print its progress. Ctrl-C does not abort it.") var wait: Bool =
            false
        @Flag(help: "Abort the migration if the target has not activated the shard.") var abort = false
        @Flag(help: "Abort a migration whose target is permanently lost.") var forceAbort = false
        @Flag(help: "Accept losing data that only the target has: the whole shard, if the source has deleted its copy.")
        var acceptLoss = false

        func validate() throws {
            if wait && (abort || forceAbort) {
                throw ValidationError("--wait does not apply to an abort; leave it out.")
            }
            if abort && forceAbort { throw ValidationError("Give --abort or --force-abort, not both.") }
            if forceAbort && !acceptLoss {
                throw ValidationError(
                    """
                    If the target has activated shard \(shard), its writes since then would be lost, or the whole \
                    shard if the source has deleted its copy; confirm with --accept-loss, or use --abort.
                    """
                )
            }
            if acceptLoss && !forceAbort { throw ValidationError("--accept-loss goes with --force-abort.") }
            if gid != nil && (abort || forceAbort) {
                throw ValidationError("An abort takes no target group; leave the GID out.")
            }
            if gid == nil && !abort && !forceAbort {
                throw ValidationError("Missing expected argument '<gid>': the group that shard \(shard) moves to.")
            }
        }

        private func moveAndWait(to gid: GroupID) async throws {
            let client = cluster.makeController()
            let started = try await report { () throws(ClientError) in try await client.move(shard: shard, to: gid) }
            let config = try await MoveWaiter(cluster: cluster, shard: shard, target: gid).wait(from: started, client)
            if cluster.format == .json { return try confirmJSON(ConfigOutput(config)) }
            try StandardOutput.confirm("OK, config \(config.map.number); shard \(shard) is in group \(gid)")
        }

        func run() async throws {
            let (shard, forceAbort) = (shard, forceAbort)
            if let gid, wait { return try await moveAndWait(to: gid) }
            if let gid {
                return try await change { (client) throws(ClientError) in
                    try await client.move(shard: shard, to: gid)
                } told: { config, _ in
                    let isThere = config.map.row(shard).map { $0.gid == gid && $0.move == nil } ?? false
                    return isThere ? "shard \(shard): group \(gid) has it already" : ""
                }
            }
            try await change { (client) throws(ClientError) in
                try await client.abortMove(of: shard, acceptsLoss: forceAbort)
            } told: { config, changes in
                let back = forceAbort ? setbacks(among: changes) : ""
                guard back.isEmpty else { return back }
                // Its source had been given up.
                for case .shards(let shards, .begins) in changes where shards.contains(shard) {
                    return "shard \(shard): lost"
                }
                guard let move = config.map.row(shard)?.move else { return "shard \(shard): it stays where it is" }
                return switch move.phase {
                case .aborting: "shard \(shard): the move to group \(move.to) is being aborted"
                case .rejected:
                    """
                    shard \(shard): the move to group \(move.to) ends once group \(move.from) responds; if that \
                    group is lost, run `controller give-up \(move.from)`
                    """
                case .moving, .collecting:
                    "shard \(shard): that move has ended, and another one has begun, to group \(move.to)"
                }
            }
        }
    }

    struct GiveUp: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "give-up",
            abstract: "Declare a group's data lost and reset its shards to empty.",
            discussion: """
                A group that was re-bootstrapped on empty directories refuses to serve. Either restore a backup \
                (`snapshot restore`) or use this command, which permanently discards every key in the group's \
                shards.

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

    struct Query: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "query", abstract: "Print the shard map, or an earlier one by its number.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var number: UInt64?

        func run() async throws {
            let number = number
            let client = cluster.makeController()
            let config = try await report { () throws(ClientError) in try await client.query(number) }
            if cluster.format == .json {
                try writeJSON(ConfigOutput(config))
            } else {
                noteHold(config)
                try StandardOutput.write(configText(config))
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Print the state of the controller's replicas.")
        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let nodes = await cluster.resolvedStatuses(cluster.addresses)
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
