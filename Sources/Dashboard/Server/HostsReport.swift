internal import FlotillaPlacement

/// The body of the dashboard's `/api/hosts`.
struct HostsReport: Encodable {
    struct Backup: Encodable {
        let summary: String
        let problem: String?
    }

    let managed: Bool = true
    let overview: HostOverview
    let backup: Backup?

    init(_ listing: HostListing, now: UInt64) {
        (overview, backup) = (listing.overview, listing.registry.backup.map { Backup($0, now: now) })
    }
}

extension HostsReport.Backup {
    fileprivate init(_ schedule: BackupSchedule, now: UInt64) {
        let newest = schedule.usable.isEmpty ? "" : "; the newest is \(schedule.ageSeconds(now: now)) s old"
        let interval = schedule.isPaused ? "Paused" : "Every \(schedule.settings.everySeconds) s"
        summary = "\(interval). Verified backups: \(schedule.usable.count)\(newest)."
        problem = schedule.problem(now: now)
    }
}
