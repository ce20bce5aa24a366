import ArgumentParser
import Client
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem

struct BackupNowCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "now", abstract: "Have a host take a backup, and wait until it is verified.",
        discussion: """
            A backup at the schedule's target counts as one of the schedule's, also while that is paused. One at \
            another target never expires.

            Example:
              flotilla backup now
            """)

    private static let pollInterval: Duration = .milliseconds(200)
    /// A dead host's turn or claim passes to another within this time.
    private static let idleTimeout: Duration = .seconds(120)

    @Option(help: "An absolute path on the hosts, or s3://BUCKET/PREFIX (default: the schedule's target).")
    var to: String?
    @OptionGroup var cluster: ClusterOptions

    private var target: BackupLocation? { get throws { try to.map { try BackupLocation($0, option: "--to") } } }

    func validate() throws { _ = try target }

    func run() async throws {
        let controller = cluster.makeController()
        let listing = try await controller.managedHosts()
        let backup: StoredBackup
        if let target = try target, target != listing.registry.backup?.settings.target {
            backup = try await create(in: target, listing)
        } else if listing.registry.backup != nil {
            backup = try await request(from: controller)
        } else {
            throw ClientError(
                .failedPrecondition, "there is no backup schedule; give --to, or run `flotilla backup schedule`")
        }
        if cluster.format == .json {
            try writeJSON(BackupRow(backup))
        } else {
            try BackupRow.write([BackupRow(backup)])
        }
        if let reason = backup.receipt.inconsistency {
            note(TerminalText.line("warning: the backup is not a consistent cut: \(reason)"))
        }
    }

    private func create(in target: BackupLocation, _ listing: HostListing) async throws -> StoredBackup {
        let probes = await listing.ask(BackupTask(.probe, at: target), cluster.probe)
        guard let host = probes.first(where: { $0.response.problem == nil })?.host else {
            let cause = probes.first.map { "\($0.host): \($0.response.problem ?? "")" } ?? "no host responds"
            throw BackupError(TerminalText.line("cannot write to \(target): \(cause)"))
        }
        note("\(host) takes the backup")
        let response = try await BackupTask(.create, at: target).send(to: host, by: cluster.makeStatusClient())
        guard let backup = response.backups?.first else {
            throw BackupError(TerminalText.line("the backup failed: \(host): \(response.problem ?? "")"))
        }
        return backup
    }

    private func request(from controller: ControllerClient) async throws -> StoredBackup {
        var registry = try await controller.change(.backup(.request))
        let requested = registry.backup?.requestedAfter ?? 0
        var (sequence, changedAt) = (registry.backup?.sequence, ContinuousClock.now)
        while let schedule = registry.backup {
            if let run = schedule.backups.last, run.number > requested {
                var receipt = BackupReceipt(fileBytes: run.bytes, consistent: run.inconsistency == nil)
                receipt.inconsistency = run.inconsistency
                return StoredBackup(
                    location: try registry.location(of: run), startedAtMs: run.startedAt, receipt: receipt)
            }
            guard schedule.requestedAfter != nil else {
                throw BackupError(
                    TerminalText.line("the backup failed: \(schedule.failure?.reason ?? "the schedule has changed")"))
            }
            if exchange(&sequence, with: schedule.sequence) != schedule.sequence { changedAt = .now }
            guard changedAt.duration(to: .now) < Self.idleTimeout else {
                throw ClientError(.unavailable, "no host has started the backup yet; see `flotilla health`")
            }
            try await Task.sleep(for: Self.pollInterval)
            registry = try await controller.managedHosts().registry
        }
        throw BackupError("the schedule was removed")
    }
}
