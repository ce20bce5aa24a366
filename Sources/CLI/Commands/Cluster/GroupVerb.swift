import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaServer
internal import FlotillaSystem
internal import Keyspace

struct GroupVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group", abstract: "Inspect, check and compact the groups that hold the shards.",
        subcommands: [Status.self, CheckCommand.self, CompactCommand.self, TransferLeaderCommand.self],
        groupedSubcommands: [
            CommandGroup(name: "Hand-run node", subcommands: [Serve.self, MemberVerb.self, RecoverCommand.self])
        ])

    struct Serve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "serve", abstract: "Run a shard group node.",
            discussion: """
                Example:
                  flotilla group serve --gid 100 --id 0 --cluster localhost:6001 \\
                    --controllers localhost:50051 --db data/g100-0 --engine lmdb
                """)
        @OptionGroup var serve: ServeArguments
        @Option(help: "The group's ID, at least 1.") var gid: GroupID
        @Option(
            name: [.customLong("controllers"), .customLong("ctrlers")], help: "The controllers' addresses, HOST:PORT,…")
        var controllers = "localhost:50051,localhost:50052,localhost:50053"
        @Option(help: TuningHelp.moveTimeout, transform: Units.wholeSeconds)
        var moveTimeout: Int = ServeOptions.moveTimeoutDefault
        @Option(help: TuningHelp.checkInterval, transform: Units.wholeSeconds)
        var checkInterval: Int = ServeOptions.checkIntervalDefault
        @Option(help: TuningHelp.checkRate, transform: Units.mebibytes)
        var checkRate: Int = ServeOptions.checkRateDefault
        @OptionGroup var resp: RESPArguments

        func validate() throws {
            try require("--move-timeout", moveTimeout, in: ServeOptions.moveTimeoutRange, "seconds")
            try require("--check-interval", checkInterval, in: 0...31_536_000, "seconds")
            try require("--check-rate", checkRate, in: 1...1_048_576)
            if gid == .none { throw ValidationError("--gid 0 means \"no group\"; choose another.") }
            _ = try addressList(controllers, "--controllers")
        }

        func run() async throws {
            var options = ServeOptions(
                id: serve.id, gid: gid, cluster: serve.addresses,
                controllers: commaList(controllers), directory: serve.db,
                engine: serve.engine, listen: serve.listen, retainedEntries: serve.retain, httpPort: serve.httpPort,
                memoryBudgetMebibytes: serve.memoryBudget, moveRateMebibytes: serve.moveRate,
                moveTimeoutSeconds: moveTimeout)
            options.forwardsRequests = serve.forward
            options.balancesLeaders = serve.leaderBalancing
            (options.checkIntervalSeconds, options.checkRateMebibytes) = (checkInterval, checkRate)
            try resp.complete(&options)
            try serve.complete(&options)
            if !serve.managed {
                options.restartProblem = RestartCheck.make(serve.file, passwordFile: resp.respPasswordFile)
            }
            try await serve.run(options) {
                let node = try await GroupNode(options, log: serve.logger)
                return ServeArguments.Running(
                    untilFailure: { await node.untilFailure() }, failure: { node.failure },
                    stop: { await node.stop(closesConnections: false) })
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Print the state of every group's replicas and shards.")
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "Only this group.") var gid: GroupID?
        @Option(help: "Only the replica at this address, HOST:PORT.") var node: String?
        @Flag(help: "Scan every replica, and print its key counts and content hashes.") var exact = false

        func validate() throws {
            if let node { try requireAddress(node, "--node") }
        }

        func run() async throws {
            var nodes: [AskedNode] = []
            if let node {
                nodes = await cluster.probe.nodeStatuses([node], exact: exact)
                if nodes.first?.status?.engine == NodeStatus.gatewayEngine {
                    throw ClientError(
                        .invalidArgument, "\(node) is a host; give it as --endpoints to see all group nodes")
                }
            } else {
                let client = cluster.makeController()
                let config = try await report { () throws(ClientError) in try await client.query() }
                noteHold(config)
                for (found, group) in config.map.groups.sorted(by: { $0.key < $1.key }) where gid == nil || found == gid
                {
                    nodes += await cluster.probe.nodeStatuses(group.addresses, gid: found, exact: exact)
                }
                if let gid, config.map.groups[gid] == nil {
                    note("flotilla: there is no group \(gid); `controller query` lists the groups")
                    throw Exit.notFound
                }
            }
            if cluster.format == .json {
                try writeJSON(nodes.map { NodeOutput($0, among: nodes) })
            } else {
                try StandardOutput.write(text(nodes))
            }
            if nodes.allSatisfy({ $0.status == nil }), !nodes.isEmpty {
                try nodes.throwRefusal()
                let cause: String? = nodes.count == 1 ? nodes[0].failure : nil
                note("flotilla: " + (cause ?? "no node answers at \(nodes.map(\.address).joined(separator: ", "))"))
                throw Exit.unavailable
            }
        }

        private func text(_ nodes: [AskedNode]) -> String {
            var text = ""
            for gid in Set(nodes.map(\.gid)).sorted() {
                let members = nodes.filter { $0.gid == gid }
                text += "group \(gid)\n" + nodesText(members)
                guard
                    let speaker = members.first(where: { $0.status?.role == .leader })
                        ?? members.first(where: { $0.status != nil }),
                    let status = speaker.status
                else { continue }
                if exact {
                    text += ReplicaContents(of: gid, among: members).text + "\n"
                    continue
                }
                text += shardTable(status.shards) + "\n"
            }
            return text
        }

        private func shardTable(_ shards: [ShardStatus]) -> String {
            let empty = shards.filter { $0.state == .serving && $0.keys == 0 && !$0.keysEstimated && !$0.isUnreadable }
                .map(\.shard)
            let rows = shards.filter { !empty.contains($0.shard) }.map { shard in
                let keys = (shard.keysEstimated ? "~" : "") + "\(shard.keys)"
                return ["\(shard.shard)", shard.state.rawValue, keys, "\(shard.bytes)"]
            }
            return (rows.isEmpty ? "" : tableText(["SHARD", "STATE", "KEYS", "BYTES"], rows))
                + (empty.isEmpty ? "" : "empty shards: \(rangesText(empty.map(\.index).sorted()))\n")
        }
    }
}

struct MemberVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "List and change the members of a group or the controller.",
        discussion: """
            Select the group with --gid, or with the address of one of its nodes (--node). Members change one at \
            a time. A new member catches up as a learner before it votes.

            Example:
              flotilla group member replace 1 localhost:50152 --gid 100
            """,
        subcommands: [List.self, Add.self, Remove.self, Replace.self, Update.self])

    struct Target: ParsableArguments {
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The group's id.") var gid: GroupID?
        @Option(help: "A node of the group, HOST:PORT.") var node: String?

        func validate() throws {
            if let node { return try requireAddress(node, "--node") }
            if gid == nil { throw ValidationError("Name the group with --gid or --node.") }
        }

        /// A node of the group that answers.
        func address() async throws -> String {
            guard let gid, gid != .controller || node == nil else { return node ?? "" }
            var cluster = cluster
            if let node {
                let status = try? await cluster.makeStatusClient().node(node)
                guard status?.engine == NodeStatus.gatewayEngine else { return node }
                cluster.endpoints = node
            }
            let client = cluster.makeController()
            let config = try await report { () throws(ClientError) in try await client.query() }
            guard let group = config.map.groups[gid] else {
                note("flotilla: there is no group \(gid); `controller query` lists the groups")
                throw Exit.notFound
            }
            let nodes = await cluster.probe.nodeStatuses(group.addresses)
            guard let found = nodes.first(where: { $0.status?.gid == gid && $0.status?.leaderID != nil }) else {
                try nodes.throwRefusal()
                note("flotilla: group \(gid) has no leader")
                throw Exit.unavailable
            }
            return found.address
        }

        func show(_ members: GroupMembers) throws {
            if cluster.format == .json {
                try writeJSON(
                    members.members.map { member -> JSONObject in
                        var object = JSONObject()
                        object.set("id", member.id)
                        object.set("address", member.address)
                        object.set("voter", member.isVoter)
                        object.set("matchIndex", member.matchIndex)
                        object.set("leader", members.leaderID == member.id)
                        return object
                    })
            } else {
                let table = tableText(
                    ["ID", "ADDRESS", "STANDING", "MATCH"],
                    members.members.map { member in
                        let leads = members.leaderID == member.id
                        return [
                            "\(member.id)", member.address, leads ? "Leader" : member.isVoter ? "Voter" : "Learner",
                            "\(member.matchIndex)",
                        ]
                    })
                try StandardOutput.write(table)
            }
        }

        func change(_ change: MemberChange) async throws {
            let address = try await address()
            let client = cluster.makeStatusClient()
            try show(
                try await report { () throws(ClientError) in try await client.change(change, of: gid, at: address) })
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "Print the members.")
        @OptionGroup var target: Target

        func run() async throws {
            var address = try await target.address()
            let client = target.cluster.makeStatusClient()
            if let status = try? await client.node(address), let controllers = status.controllersBehindGateway {
                address = status.leaderAddress.isEmpty ? controllers[0] : status.leaderAddress
            }
            try target.show(try await report { () throws(ClientError) in try await client.members(address) })
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a running node with an empty directory as a member.")
        @OptionGroup var target: Target
        @Argument var id: UInt64
        @Argument var address: String

        func validate() throws { try requireAddress(address, "ADDRESS") }

        func run() async throws {
            try await target.change(.add(id: id, address: address))
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a member.")
        @OptionGroup var target: Target
        @Argument var id: UInt64
        @Flag(help: "Remove it even if the remaining reachable members are not a quorum.") var force = false

        func run() async throws { try await target.change(.remove(id: id, force: force)) }
    }

    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "update",
            abstract: "Change the address of a member that kept its data directory.")
        @OptionGroup var target: Target
        @Argument var id: UInt64
        @Argument var address: String

        func validate() throws { try requireAddress(address, "ADDRESS") }

        func run() async throws { try await target.change(.update(id: id, address: address)) }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace",
            abstract: "Replace a member with a running node that has an empty directory.")
        @OptionGroup var target: Target
        @Argument var id: UInt64
        @Argument var address: String?

        func validate() throws {
            if let address { try requireAddress(address, "ADDRESS") }
        }

        func run() async throws {
            try await target.change(.replace(id: id, address: address ?? ""))
        }
    }
}
