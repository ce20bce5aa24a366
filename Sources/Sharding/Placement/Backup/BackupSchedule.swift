/// The cluster's periodic backups. Times are Unix milliseconds, and never decide the order or expiry of backups.
///
///     running ─> backups ─> obsolete ─> deleted and forgotten
///        └── failed or taken over ─┘
package struct BackupSchedule: Sendable, Equatable, Codable {
    package struct Settings: Sendable, Equatable, Codable {
        package static let everySecondsRange: ClosedRange<UInt64> = 1...31_622_400
        package static let keepRange: ClosedRange<Int> = 1...1_000

        package let target: BackupLocation
        package let everySeconds: UInt64
        package let keep: Int

        package init(target: BackupLocation, everySeconds: UInt64, keep: Int) {
            (self.target, self.everySeconds, self.keep) = (target, everySeconds, keep)
        }
    }

    /// One attempt, and the directory that it writes.
    package struct Run: Sendable, Equatable, Codable {
        /// Rises with each run of the cluster, also from one schedule to the next.
        package let number: UInt64
        package let host: HostID
        package let startedAt: UInt64
        /// `nil` unless the stored copy was verified.
        package var bytes: UInt64?
        package var milliseconds: UInt32 = 0
    }

    package struct Failure: Sendable, Equatable, Codable {
        package let host: HostID
        package let reason: String
        /// Failed runs since the last verified one.
        package let count: Int
    }

    /// One failure is normal when a host restarts.
    private static let failuresTolerated: Int = 1
    private static let graceSeconds: UInt64 = 120

    package var settings: Settings
    package let createdAt: UInt64
    package var isPaused: Bool = false
    /// Rises when the settings change, and when a run starts, renews its claim or ends.
    package var sequence: UInt64 = 0
    package var running: Run?
    /// The verified backups, oldest first.
    package var backups: [Run] = []
    /// Expired backups and failed runs, whose files may be deleted.
    package var obsolete: [Run] = []
    package var failure: Failure?

    package init(_ settings: Settings, createdAt: UInt64) { (self.settings, self.createdAt) = (settings, createdAt) }

    /// Since the newest verified backup began, or without one since the schedule was created.
    package func ageSeconds(now: UInt64) -> UInt64 { (now - min(now, backups.last?.startedAt ?? createdAt)) / 1_000 }

    /// The age beyond which a whole interval has been missed.
    private var ageSecondsMax: UInt64 {
        2 * (settings.everySeconds + UInt64(backups.last?.milliseconds ?? 0) / 1_000) + Self.graceSeconds
    }

    /// Returns `nil` unless backups are failing or overdue. A paused schedule is neither.
    package func problem(now: UInt64) -> String? {
        guard !isPaused else { return nil }
        if let failure, failure.count > Self.failuresTolerated {
            return "the last \(failure.count) scheduled backups failed: \(failure.reason)"
        }
        guard ageSeconds(now: now) > ageSecondsMax else { return nil }
        return """
            the scheduled backup is overdue: none was verified for \(ageSeconds(now: now)) s, with an interval of \
            \(settings.everySeconds) s; see `flotilla backup schedule`
            """
    }

    /// Gauges.
    package func metrics(now: UInt64) -> [(name: String, help: String, value: Double)] {
        [
            (
                "flotilla_backup_age_seconds", "Age of the newest verified backup, or of the schedule if it has none.",
                Double(ageSeconds(now: now))
            ),
            ("flotilla_backup_age_limit_seconds", "Age beyond which a backup is overdue.", Double(ageSecondsMax)),
            ("flotilla_backup_failures", "Failed backups since the last verified one.", Double(failure?.count ?? 0)),
            ("flotilla_backup_paused", "1 if the backup schedule is paused.", isPaused ? 1 : 0),
            ("flotilla_backup_retained", "Verified backups that the schedule keeps.", Double(backups.count)),
            ("flotilla_backup_size_bytes", "Size of the newest verified backup.", Double(backups.last?.bytes ?? 0)),
        ]
    }
}
