internal import FlotillaBackup
internal import FlotillaPlacement
internal import FlotillaSharding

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
        (overview, backup) = (listing.overview, Backup(listing, now: now))
    }
}

extension HostsReport.Backup {
    fileprivate init?(_ listing: HostListing, now: UInt64) {
        guard let schedule = listing.registry.backup else { return nil }
        let newest = schedule.usable.isEmpty ? "" : "; the newest is \(schedule.ageSeconds(now: now)) s old"
        let interval = schedule.isPaused ? "Paused" : "Every \(schedule.settings.everySeconds) s"
        let log = listing.logArchive.map { archive in
            " The archived log has all writes that are older than \((archive.lagMs ?? 0) / 1_000 + 1) s. Restorable: "
                + (archive.windows.isEmpty ? "no window yet" : archive.windows.map(\.text).joined(separator: "; "))
                + "."
        }
        summary = "\(interval). Verified backups: \(schedule.usable.count)\(newest).\(log ?? "")"
        let problems = listing.backupProblems(now: now).map(\.text)
        problem = problems.isEmpty ? nil : problems.joined(separator: "; ")
        ageSeconds = schedule.usable.isEmpty ? nil : schedule.ageSeconds(now: now)
    }
}
