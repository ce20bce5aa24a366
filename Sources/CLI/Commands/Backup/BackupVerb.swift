import ArgumentParser
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaInspectCommands
import FlotillaPlacement
import FlotillaServer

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
            abstract:
                "Back up the controller and all groups, from a running cluster or from stopped nodes.",
            discussion: """
                With --controllers the cluster keeps serving. The backup shows one instant after the command \
                began, or else it is marked as inconsistent. New migrations wait until it finishes.

                With --from, give one directory for the controller and one per group. Choose the replica with the \
                highest applied index (`flotilla snapshot inspect --quick`); unapplied entries are left out. All \
                directories must date from the same moment, with no migration in progress.

                Example:
                  flotilla backup create --controllers localhost:50051 --out monday
                """)
        @Option(
            help: "A stopped node's directory, or a copy of one; once for the controller and for each group.",
            transform: ArgumentText.path)
        var from: [String] = []
        @Option(help: "The controllers' addresses of a running cluster, HOST:PORT,…") var controllers: String?
        @Option(
            help: "An earlier backup of this cluster from which to reuse unchanged shards.",
            transform: ArgumentText.path)
        var since: String?
        @OptionGroup var live: LiveOptions
        @Option(help: "Seconds to wait for running migrations.")
        var moveTimeout = 300
        @Option(
            help: "The new directory, or with --controllers an s3:// URL; it must not exist, or be empty.",
            transform: { try $0 == "-" ? ArgumentText.newDirectory($0) : LocalArchive.argument($0) })
        var out: String
        @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table or json.")
        var format: OutputFormat = .table

        func validate() throws {
            guard from.isEmpty == (controllers != nil) else {
                throw ValidationError(
                    "Name a running cluster with --controllers, or stopped nodes' directories with --from.")
            }
            if !from.isEmpty, live.rate != nil || since != nil {
                throw ValidationError("--rate and --since go with --controllers.")
            }
            if LocalArchive.isRemote(out) {
                _ = try BackupLocation(out, option: "--out")
                if !from.isEmpty || since != nil { throw ValidationError("--from and --since need a local --out.") }
            }
            try require("--move-timeout", moveTimeout, atLeast: 0)
            if let controllers { _ = try addressList(controllers, "--controllers") }
        }

        func run() async throws {
            if let controllers {
                let backup = LiveBackup(
                    controllers: commaList(controllers), security: live.credentials.security, out: out, since: since,
                    rate: try live.transferRate,
                    moveWait: .seconds(min(Double(moveTimeout), ArgumentLimits.waitSecondsMax)), asJSON: format == .json
                )
                return try await interruptible { try await backup.run() }
            }
            try SaveStopped.backUp(
                from: from, out: out, asJSON: format == .json, madeBy: "flotilla \(ServerVersion.current)")
        }
    }
}
