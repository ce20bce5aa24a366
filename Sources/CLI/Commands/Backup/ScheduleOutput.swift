import FlotillaClientCommands
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem

struct ScheduleOutput: Encodable {
    struct Entry: Encodable {
        let location: BackupLocation
        let host: String
        let startedAtMs: UInt64
        let bytes: UInt64?
        let status: String
    }

    let schedule: BackupSchedule.Settings?
    let paused: Bool
    /// Verified, and found by the latest survey. Oldest first.
    let backups: [Entry]
    /// Missing or damaged.
    let lost: [Entry]
    /// The backups beyond the retention.
    let expiring: [BackupLocation]
    let running: Entry?
    let pendingDeletions: Int
    let lastFailure: String?
    let problem: String?
    let warnings: [String]
    private let readsBack: Bool

    private enum CodingKeys: String, CodingKey {
        case schedule, paused, backups, lost, expiring, running, pendingDeletions, lastFailure, problem, warnings
    }

    init(_ registry: HostRegistry, now: UInt64) throws {
        let state = registry.backup
        let beyond = state?.expiring ?? []
        func entry(_ run: BackupSchedule.Run) throws -> Entry {
            let status: BackupRow.Status =
                run.isMissing == true
                ? .missing : run.damage != nil ? .damaged : run.inconsistency != nil ? .inconsistent : .ok
            let isUnchecked = status == .ok && state?.checks == nil
            return Entry(
                location: try registry.location(of: run), host: registry[host: run.host]?.address ?? run.host,
                startedAtMs: run.startedAt, bytes: run.bytes,
                status: run.bytes == nil ? "running" : isUnchecked ? "unchecked" : status.rawValue)
        }
        schedule = state?.settings
        paused = state?.isPaused ?? false
        backups = try state?.usable.map(entry) ?? []
        lost = try state?.backups.filter { !$0.isUsable }.map(entry) ?? []
        expiring = try beyond.map(registry.location)
        running = try state?.running.map(entry)
        pendingDeletions = state?.obsolete.count ?? 0
        lastFailure = state?.failure?.reason
        problem = state?.problem(now: now)
        warnings = registry.backupProblems(now: now).filter { $0.kind != .failing }.map(\.text)
        readsBack = state?.kept.contains { $0.readBackID != nil } == true
    }

    var text: String {
        guard let schedule else { return "no backup schedule\n" }
        let seconds = schedule.everySeconds
        let interval =
            seconds % 3_600 == 0 ? "\(seconds / 3_600)h" : seconds % 60 == 0 ? "\(seconds / 60)m" : "\(seconds)s"
        var text = "every \(interval) to \(schedule.target), keeping \(schedule.keep)"
        if let count = schedule.keepDaily { text += ", \(count) daily" }
        if let count = schedule.keepWeekly { text += ", \(count) weekly" }
        if schedule.continuous == true { text += ", with the log" }
        text += paused ? "\npaused; continue with `flotilla backup schedule resume`\n" : "\n"
        if let problem = problem ?? lastFailure.map({ "the last backup failed: \($0)" }) { text += "\(problem)\n" }
        for warning in warnings { text += "warning: \(warning)\n" }
        if pendingDeletions > 0 { text += "expired or incomplete backups to delete: \(pendingDeletions)\n" }
        let entries = (backups + lost).sorted {
            BackupFinder.order(of: $0.location) < BackupFinder.order(of: $1.location)
        }
        let rows = (entries + [running].compactMap { $0 }).map {
            [timeText($0.startedAtMs), $0.bytes.map(humanBytes) ?? "-", $0.status, $0.host, $0.location.description]
        }
        text += rows.isEmpty ? "no backups yet\n" : tableText(["STARTED", "SIZE", "STATUS", "HOST", "LOCATION"], rows)
        guard !expiring.isEmpty else { return text }
        let event = readsBack ? "the kept backups have been read back" : "the next verified backup"
        return text + "these will expire after \(event):\n" + expiring.map { "  \($0)\n" }.joined()
    }
}
