import ArgumentParser
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaInspectCommands
internal import FlotillaOperations
import FlotillaPlacement
import FlotillaServer
internal import FlotillaSystem

struct BackupVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Schedule, take, check and restore backups.",
        subcommands: [
            ScheduleCommand.self, BackupNowCommand.self, BackupListCommand.self, BackupVerifyCommand.self,
            BackupRestoreCommand.self, Create.self, Worker.self,
        ])

    struct Worker: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "worker", abstract: "Execute a backup job of `flotilla start`.", shouldDisplay: false)

        @Argument(help: "The job in JSON.", transform: ArgumentText.plain) var job: String

        func run() throws {
            do { try BackupWorker.run(job) } catch {
                // The host reads the reason from standard output.
                try StandardOutput.writeLine("\(error)")
                throw Exit.failed
            }
        }
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Copy a backup of the cluster to this machine or to S3.",
            discussion: """
                The cluster keeps serving. The backup shows one instant after the command \
                began, or else it is marked as inconsistent. New migrations wait until it finishes.

                For stopped hand-run nodes, give --from with one directory for the controller and one per group. Choose the replica with the \
                highest applied index (`flotilla snapshot inspect --quick`); unapplied entries are left out. All \
                directories must date from the same moment, with no migration in progress.

                Example:
                  flotilla backup create --out monday
                """)
        @Option(
            help: "A stopped node's directory, or a copy of one; once for the controller and for each group.",
            transform: ArgumentText.path)
        var from: [String] = []
        @Option(name: [.long, .customLong("controllers")], help: endpointsHelp) var endpoints: String?
        @Option(
            help: "An earlier backup of this cluster from which to reuse unchanged shards.",
            transform: ArgumentText.path)
        var since: String?
        @OptionGroup var live: LiveOptions
        @Option(help: "How long to wait for running migrations (default: 5m).", transform: Units.wholeSeconds)
        var moveTimeout: Int = 300
        @Option(
            help: "The new directory or an s3:// URL; it must not exist, or be empty.",
            transform: { try $0 == "-" ? ArgumentText.newDirectory($0) : LocalArchive.argument($0) })
        var out: String
        @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
        var format: OutputFormat = .table

        func validate() throws {
            if !from.isEmpty, endpoints != nil {
                throw ValidationError("Give --endpoints for a running cluster or --from for stopped nodes, not both.")
            }
            if !from.isEmpty, live.rate != nil || since != nil {
                throw ValidationError("--rate and --since need a running cluster; omit --from.")
            }
            if LocalArchive.isRemote(out) {
                _ = try BackupLocation(out, option: "--out")
                if !from.isEmpty || since != nil { throw ValidationError("--from and --since need a local --out.") }
            }
            try require("--move-timeout", moveTimeout, atLeast: 0)
            if from.isEmpty { _ = try clusterEndpoints(endpoints) }
        }

        func run() async throws {
            let madeBy = "flotilla \(ServerVersion.current)"
            if from.isEmpty {
                let addresses = try clusterEndpoints(endpoints)
                var backup = LiveBackup(
                    controllers: addresses, security: live.credentials.security(through: addresses),
                    rate: try live.transferRate)
                (backup.since, backup.moveWait) = (
                    since, .seconds(min(Double(moveTimeout), ArgumentLimits.waitSecondsMax))
                )
                if let time = TimerOverride.backupHold.milliseconds { backup.holdTime = .milliseconds(time) }
                return try await runLiveSave(as: format) { [backup, out] in
                    try await backup.write(to: out, madeBy: madeBy)
                }
            }
            try SaveStopped.backUp(from: from, out: out, asJSON: format == .json, madeBy: madeBy)
        }
    }
}
