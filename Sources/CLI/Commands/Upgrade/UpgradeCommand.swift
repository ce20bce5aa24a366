import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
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
            commandName: "status", abstract: "Print the cluster version and each replica's build.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let output: UpgradeOutput = UpgradeOutput(try await ClusterSurvey(cluster, cluster.makeStatusClient()))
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
                let survey: ClusterSurvey = try await ClusterSurvey(cluster, client)
                guard let remaining = try await advance(survey, client) else {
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

        /// Takes the next step. Returns the work that remains, or `nil` if there is none.
        private func advance(_ survey: ClusterSurvey, _ client: StatusClient) async throws(ClientError) -> String? {
            let target: ClusterVersion = survey.upgrade.target
            do throws(ClientError) {
                switch survey.upgrade.next {
                case .done: return nil
                case .blocked(let nodes):
                    throw ClientError(
                        .failedPrecondition,
                        "cannot finalize cluster version \(target); start, upgrade or remove these nodes:"
                            + nodes.blockerLines)
                case .prepare(let nodes):
                    // Phase 2 would fail, and rollback would already be impossible.
                    if let alarm = survey.statuses.values.lazy.flatMap(\.alarms).first {
                        throw ClientError(.failedPrecondition, "cannot finalize during an alarm: \(alarm.message)")
                    }
                    note("phase 1: raising the directory format of \(counted(nodes.count, "node"))")
                    for node in nodes { try await client.prepare(target, of: survey.party(node.gid), at: node.address) }
                    return "version \(target) is not active yet"
                case .activate:
                    try await client.activate(target, of: survey.party(.controller), at: try survey.controllerLeader())
                    note("phase 2: version \(target) is active in the controller; waiting for the groups")
                    return "the groups have not activated version \(target) yet"
                case .wait(let nodes):
                    return "version \(target) is not active yet on \(nodes.map(\.address).joined(separator: ", "))"
                }
            } catch {
                guard error.code == .unavailable || error.code == .outcomeUnknown else { throw error }
                return error.message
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
            let leader: String = try await ClusterSurvey(cluster, client).controllerLeader()
            let number: UInt64 = try await client.rebuildMap(lost: lost, at: leader)
            if cluster.format == .json { return try writeJSON(["config": number]) }
            try StandardOutput.writeLine("OK, config \(number)")
        }
    }
}
