import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement

struct ScheduleOutput: Encodable {
    struct Entry: Encodable {
        let location: BackupLocation
        let host: String
        let startedAtMs: UInt64
        let bytes: UInt64?
    }

    let schedule: BackupSchedule.Settings?
    let paused: Bool
    /// Verified, oldest first.
    let backups: [Entry]
    let running: Entry?
    let pendingDeletions: Int
    let lastFailure: String?
    let problem: String?

    init(_ registry: HostRegistry, now: UInt64) throws {
        func entry(_ run: BackupSchedule.Run) throws -> Entry {
            Entry(
                location: try registry.location(of: run), host: registry[host: run.host]?.address ?? run.host,
                startedAtMs: run.startedAt, bytes: run.bytes)
        }
        let state = registry.backup
        schedule = state?.settings
        paused = state?.isPaused ?? false
        backups = try state?.backups.map(entry) ?? []
        running = try state?.running.map(entry)
        pendingDeletions = state?.obsolete.count ?? 0
        lastFailure = state?.failure?.reason
        problem = state?.problem(now: now)
    }

    var text: String {
        guard let schedule else { return "no backup schedule\n" }
        let seconds = schedule.everySeconds
        let interval =
            seconds % 3_600 == 0 ? "\(seconds / 3_600)h" : seconds % 60 == 0 ? "\(seconds / 60)m" : "\(seconds)s"
        var text = "every \(interval) to \(schedule.target), keeping \(schedule.keep)\n"
        if paused { text += "paused; continue with `flotilla backup schedule resume`\n" }
        if let problem = problem ?? lastFailure.map({ "the last backup failed: \($0)" }) { text += "\(problem)\n" }
        if pendingDeletions > 0 { text += "expired or incomplete backups to delete: \(pendingDeletions)\n" }
        let rows = (backups + [running].compactMap { $0 }).map {
            [timeText($0.startedAtMs), $0.bytes.map(humanBytes) ?? "running", $0.host, $0.location.description]
        }
        return text + (rows.isEmpty ? "no backups yet\n" : tableText(["STARTED", "SIZE", "HOST", "LOCATION"], rows))
    }
}
