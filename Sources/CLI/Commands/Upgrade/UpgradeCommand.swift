import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaSharding
internal import FlotillaSystem
import Keyspace

struct UpgradeCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "upgrade", abstract: "Inspect and finalize a rolling upgrade.",
        discussion: """
            Restart each host with the new build, one at a time. Then:
              flotilla upgrade status
              flotilla upgrade finalize
            """,
        subcommands: [Status.self, Finalize.self, RebuildMap.self])

    struct Status: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "status", abstract: "Print the cluster version and each replica's build.",
            discussion: """
                OLDEST and NEWEST are the cluster versions that the build supports. ACTIVE is the version in use. \
                Only a build that supports PREPARED can open the replica's directory.
                """)

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let output: UpgradeOutput = UpgradeOutput(
                try await ClusterSurvey(cluster.probe, cluster.makeStatusClient()))
            if cluster.format == .json { return try writeJSON(output) }
            try StandardOutput.writeLine(output.table + output.summary)
            for protection in output.inactiveProtections {
                try StandardOutput.writeLine("off until finalization: \(protection)")
            }
        }
    }

    struct Finalize: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "finalize", abstract: "Activate the newest cluster version. This cannot be undone.",
            discussion: """
                Every host must be reachable and upgraded. Afterwards older builds cannot open the data directories, \
                join the cluster or read new backups. If the command is interrupted, run it again.
                """)

        private static let pollInterval: Duration = .milliseconds(200)

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let client: StatusClient = cluster.makeStatusClient()
            let deadline: ContinuousClock.Instant = .now + .seconds(cluster.timeout)
            while true {
                let survey: ClusterSurvey = try await ClusterSurvey(cluster.probe, client)
                guard let remaining = try await survey.advanceFinalization(client, progress: { note($0) }) else {
                    let output: UpgradeOutput = UpgradeOutput(survey)
                    return try cluster.format == .json ? writeJSON(output) : StandardOutput.writeLine(output.summary)
                }
                guard ContinuousClock.now < deadline else {
                    note("flotilla: finalization is incomplete: \(remaining); run `flotilla upgrade finalize` again")
                    throw Exit.outcomeUnknown
                }
                try await Task.sleep(for: Self.pollInterval)
            }
        }
    }

    struct RebuildMap: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "rebuild-map", abstract: "Rebuild the shard map from the groups' shard records.",
            discussion: "Use it when the controllerMismatch alarm asks for it. It is refused at any other time.")

        @OptionGroup var cluster: ClusterOptions
        @Option(help: ArgumentHelp("A permanently lost group that need not respond. Repeatable.", valueName: "gid"))
        var lost: [GroupID] = []

        func run() async throws {
            let client: StatusClient = cluster.makeStatusClient()
            let leader: String = try await ClusterSurvey(cluster.probe, client).controllerLeader()
            let number: UInt64 = try await client.rebuildMap(lost: lost, at: leader)
            if cluster.format == .json { return try writeJSON(["config": number]) }
            try StandardOutput.writeLine("OK, config \(number)")
        }
    }
}
