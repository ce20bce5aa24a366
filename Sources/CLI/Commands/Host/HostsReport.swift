import Client
import FlotillaDashboard
import FlotillaHost
import FlotillaPlacement

/// The body of the dashboard's `/api/hosts`.
struct HostsReport: Encodable, HostList {
    struct Backup: Encodable {
        let summary: String
        let problem: String?
    }

    let managed: Bool = true
    let overview: HostOverview
    let backup: Backup?

    var addresses: [String] { overview.hosts.filter { $0.status != .dead }.map(\.address) }

    static func fetch(from controller: ControllerClient) async throws -> (any HostList)? {
        try await controller.hosts().map {
            HostsReport(overview: $0.overview, backup: $0.registry.backup.map(Backup.init))
        }
    }
}

extension HostsReport.Backup {
    fileprivate init(_ schedule: BackupSchedule) {
        let now = BackupSchedule.now
        let newest = schedule.backups.isEmpty ? "" : "; the newest is \(schedule.ageSeconds(now: now)) s old"
        let interval = schedule.isPaused ? "Paused" : "Every \(schedule.settings.everySeconds) s"
        summary = "\(interval). Verified backups: \(schedule.backups.count) of \(schedule.settings.keep)\(newest)."
        problem = schedule.problem(now: now)
    }
}
