import ArgumentParser
import Client
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem
import Keyspace

struct ScheduleCommand: AsyncParsableCommand {
    enum Action: String, ExpressibleByArgument, CaseIterable {
        case pause, resume, remove
    }

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "schedule", abstract: "Set or show the schedule of automatic backups.",
        discussion: """
            Without arguments, it prints the schedule and its backups. The hosts test a new target first. A backup \
            expires only after a newer one has been verified, or after the remaining ones have been read back. \
            Removing the schedule or changing its target keeps the existing backups.

            For S3, each host needs rclone, AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

            Example:
              flotilla backup schedule --every 6h --keep 28 --to s3://backups/flotilla
            """)

    @Argument(help: "Pause, resume or remove the schedule.") var action: Action?
    @Option(help: "The interval, such as 30m or 6h.") var every: GoDuration?
    @Option(help: "The number of verified backups to keep.") var keep: Int?
    @Option(help: "Also keep the last backup of each of this many days (UTC) that have one.") var keepDaily: Int?
    @Option(help: "Also keep the last backup of each of this many weeks that have one.") var keepWeekly: Int?
    @Option(help: "An absolute path on the hosts, or s3://BUCKET/PREFIX.") var to: String?
    @Flag(inversion: .prefixedNo, help: "Also archive the log, so that a restore can choose its time (default: off).")
    var continuous: Bool?
    @OptionGroup var cluster: ClusterOptions

    private var seconds: UInt64? { every.map { $0.value.milliseconds / 1_000 } }
    private var hasSettings: Bool {
        every != nil || keep != nil || to != nil || keepDaily != nil || keepWeekly != nil || continuous != nil
    }

    func validate() throws {
        if let action, hasSettings {
            throw ValidationError("`\(action)` does not take --every, --keep, --to or --continuous.")
        }
        let range = BackupSchedule.Settings.everySecondsRange
        if let seconds, !range.contains(seconds) {
            throw ValidationError("--every takes \(range.lowerBound)s to \(range.upperBound / 3_600)h.")
        }
        if let keep { try require("--keep", keep, in: BackupSchedule.Settings.keepRange) }
        for case (let flag, let count?) in [("--keep-daily", keepDaily), ("--keep-weekly", keepWeekly)] {
            try require(flag, count, in: BackupSchedule.Settings.keepPeriodsRange)
        }
        _ = try to.map { try BackupLocation($0, option: "--to") }
    }

    func run() async throws {
        let controller = cluster.makeController()
        let listing = try await controller.managedHosts()
        var registry = listing.registry
        if let change = try change(from: registry.backup?.settings) {
            if case .set(let settings, _) = change, settings.target != registry.backup?.settings.target {
                try await probe(settings.target, listing)
            }
            registry = try await controller.change(.backup(change))
            let stored = registry.backup?.settings
            guard keepDaily ?? 0 == 0 || stored?.keepDaily != nil, keepWeekly ?? 0 == 0 || stored?.keepWeekly != nil
            else { throw BackupError("the controller has ignored --keep-daily and --keep-weekly; finish the upgrade") }
            if continuous == true, stored?.continuous != true {
                throw BackupError("the controller has ignored --continuous; finish the upgrade")
            }
        }
        let output = try ScheduleOutput(registry, now: BackupSchedule.now)
        if cluster.format == .json { return try writeJSON(output) }
        try StandardOutput.write(TerminalText.escape(Array(output.text.utf8), keepsLines: true))
    }

    private func probe(_ target: BackupLocation, _ listing: HostListing) async throws {
        var probes = await listing.ask(BackupTask(.probe, at: target), cluster.probe)
        // One host may just have opened its files to the others.
        if Set(probes.map { $0.response.problem == nil }).count > 1 {
            probes = await listing.ask(BackupTask(.probe, at: target), cluster.probe)
        }
        if let (host, response) = probes.first(where: { $0.response.problem != nil }) {
            throw BackupError(
                TerminalText.line(
                    "\(host) cannot use \(target), so the schedule is unchanged: \(response.problem ?? "")"))
        }
        let silent = Set(listing.overview.hosts.map(\.address)).subtracting(probes.map(\.host)).sorted()
        if !silent.isEmpty { note("warning: \(silent.joined(separator: ", ")) could not test the target") }
        if Set(probes.compactMap(\.response.marker)).count > 1 {
            let problem = BackupProblem.unshared(target)
            note("warning: \(problem.text); \(problem.remedy)")
        }
    }

    private func change(from current: BackupSchedule.Settings?) throws -> BackupChange? {
        switch action {
        case .pause: return .pause
        case .resume: return .resume
        case .remove: return .remove
        case nil:
            guard hasSettings else { return nil }
            guard let target = try to.map({ try BackupLocation($0, option: "--to") }) ?? current?.target,
                let seconds = seconds ?? current?.everySeconds, let keep = keep ?? current?.keep
            else { throw ValidationError("A new schedule needs --every, --keep and --to.") }
            var settings = BackupSchedule.Settings(target: target, everySeconds: seconds, keep: keep)
            (settings.keepDaily, settings.keepWeekly, settings.continuous) = (keepDaily, keepWeekly, continuous)
            return .set(settings, now: BackupSchedule.now)
        }
    }
}

extension BackupLocation {
    /// Not a `transform`, because the parser would print a refused URL with its credentials.
    init(_ argument: String, option: String) throws {
        let text = try ArgumentText.plain(argument)
        do { try self.init(text) } catch { throw ValidationError("\(option): \(error.message).") }
    }
}
