import ArgumentParser
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaInspect
import FlotillaInspectCommands
internal import FlotillaOperations
import FlotillaServer
internal import FlotillaSystem
import Keyspace

struct SnapshotVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Inspect backups, snapshots and stopped replicas offline.",
        subcommands: SnapshotCommands.all + [Save.self],
        groupedSubcommands: [
            CommandGroup(name: "Hand-run node", subcommands: [Convert.self, Checkpoint.self, RestoreVerb.self])
        ])

    struct Save: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "save",
            abstract: "Save one group's state as an engine-independent snapshot.",
            discussion: """
                It reads the group's leader, and contains every write acknowledged before the command began. With \
                --node, a follower's snapshot contains the writes it has applied. The Raft log, vote and staged \
                shards are not included. For all groups, use `flotilla backup create`.

                Example:
                  flotilla snapshot save --group 100 --out saved
                """)
        @Option(help: "The stopped node's directory, or a copy of one.", transform: ArgumentText.path) var from: String?
        @Option(help: endpointsHelp) var endpoints: String?
        @Option(name: [.long, .customLong("endpoint")], help: "Read the replica at this address, HOST:PORT.")
        var node: String?
        @OptionGroup var live: LiveOptions
        @Option(help: "The new directory; it must not exist, or be empty.", transform: ArgumentText.newDirectory)
        var out: String
        @Option(help: "The group; 0 selects the controller (default: the only group).") var group: GroupID?
        @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
        var format: OutputFormat = .table

        func validate() throws {
            if from != nil, node != nil || endpoints != nil {
                throw ValidationError("Give --endpoints or --node for a running cluster, or --from, not both.")
            }
            if from != nil, live.rate != nil { throw ValidationError("--rate needs a running cluster; omit --from.") }
            if let node { try requireAddress(node, "--node") }
        }

        func run() async throws {
            let madeBy = "flotilla \(ServerVersion.current)"
            guard let from else {
                // The node may be a host, and the default endpoints may be those of another cluster.
                let addresses = try clusterEndpoints(endpoints ?? environmentValue("FLOTILLA_ENDPOINTS") ?? node)
                let source: LiveSave.Source = node.map { .node($0) } ?? .cluster(addresses)
                let save = LiveSave(
                    security: live.credentials.security(through: addresses), gid: group, rate: try live.transferRate)
                return try await runLiveSave(as: format) { [out] in
                    try await save.write(from: source, to: out, madeBy: madeBy)
                }
            }
            try SaveStopped.run(from: from, out: out, gid: group, asJSON: format == .json, madeBy: madeBy)
        }
    }

    struct Convert: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "convert", abstract: "Convert a stopped node's directory to another engine.",
            discussion: """
                The copy is verified by content hash and takes over the node's identity. Start the node with the \
                new --db and --engine. The old directory can no longer be served; delete it once the node runs.

                Example:
                  flotilla snapshot convert --from data/n0 --to data/n0-lmdb --engine lmdb
                """)
        @Option(help: "The stopped node's directory.", transform: ArgumentText.path) var from: String
        @Option(help: "The new directory; it must not exist, or be empty.", transform: ArgumentText.newDirectory)
        var to: String
        @Option(help: "\(EngineName.choices).") var engine: String

        func validate() throws { _ = try EngineName.parse(engine) }

        func run() throws {
            let kind = try EngineName.parse(engine)
            let isTerminal = StandardError.isTerminal
            let (identity, copied) = try reportEngine { () throws(EngineError) in
                try tidying({ Interruption.discardAll() }) { () throws(EngineError) in
                    try OfflineCopy.convert(from: from, to: to, engine: kind) { progress in
                        guard isTerminal else { return }
                        let line =
                            "\r\(progress.families) of \(counted(progress.familiesTotal, "family")), \(counted(progress.keys, "key")) "
                        StandardError.write(line)
                    }
                }
            }
            if isTerminal { note("") }
            try StandardOutput.confirm(
                "\(to): \(identity.summary)\n\(counted(copied.families, "family")), \(counted(copied.keys, "key")), "
                    + "\(humanBytes(copied.bytes)); content hashes agree")
        }
    }

    struct Checkpoint: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "checkpoint", abstract: "Copy a stopped node's directory in its engine's native format.",
            discussion: "The copy is for inspection and backup; no server runs on it.")
        @Option(help: "The stopped node's directory.", transform: ArgumentText.path) var from: String
        @Option(help: "The new directory; it must not exist, or be empty.", transform: ArgumentText.newDirectory)
        var to: String

        func run() throws {
            let identity = try reportEngine { () throws(EngineError) in
                try tidying({ Interruption.discardAll() }) { () throws(EngineError) in
                    try OfflineCopy.checkpoint(from: from, to: to)
                }
            }
            for warning in (try? InspectedStore(to))?.quarantineWarnings ?? [] { note("flotilla: warning: \(warning)") }
            try StandardOutput.confirm("\(to): a copy of \(identity.summary)")
        }
    }
}
