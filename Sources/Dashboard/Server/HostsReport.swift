internal import FlotillaPlacement

/// The body of the dashboard's `/api/hosts`.
struct HostsReport: Encodable {
    struct Backup: Encodable {
        let summary: String
        let problem: String?
        /// Of the newest verified backup. Absent if there is none.
        let ageSeconds: UInt64?
    }

    let managed: Bool = true
    let overview: HostOverview
    let backup: Backup?

    init(_ listing: HostListing, now: UInt64) {
        (overview, backup) = (listing.overview, Backup(listing.registry, now: now))
    }
}

extension HostsReport.Backup {
    fileprivate init?(_ registry: HostRegistry, now: UInt64) {
        guard let schedule = registry.backup else { return nil }
        let newest = schedule.usable.isEmpty ? "" : "; the newest is \(schedule.ageSeconds(now: now)) s old"
        let interval = schedule.isPaused ? "Paused" : "Every \(schedule.settings.everySeconds) s"
        summary = "\(interval). Verified backups: \(schedule.usable.count)\(newest)."
        problem = registry.backupProblems(now: now).first?.text
        ageSeconds = schedule.usable.isEmpty ? nil : schedule.ageSeconds(now: now)
    }
}
