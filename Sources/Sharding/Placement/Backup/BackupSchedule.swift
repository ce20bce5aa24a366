/// The cluster's periodic backups. Times are Unix milliseconds. They never decide the order of backups, and expiry never
/// compares them with the present.
///
///     running ─> backups ─> obsolete ─> deleted and forgotten
///        └── failed or taken over ─┘
package struct BackupSchedule: Sendable, Equatable, Codable {
    package struct Settings: Sendable, Equatable, Codable {
        package static let everySecondsRange: ClosedRange<UInt64> = 1...31_622_400
        package static let keepRange: ClosedRange<Int> = 1...1_000
        package static let keepPeriodsRange: ClosedRange<Int> = 0...400

        package let target: BackupLocation
        package let everySeconds: UInt64
        package let keep: Int
        /// The days and weeks whose last backup is kept too. In a change, `nil` keeps the current value.
        package var keepDaily: Int?
        package var keepWeekly: Int?
        /// The log is archived too. In a change, `nil` keeps the current value. Since cluster version 6.
        package var continuous: Bool?

        package init(target: BackupLocation, everySeconds: UInt64, keep: Int) {
            (self.target, self.everySeconds, self.keep) = (target, everySeconds, keep)
        }
    }

    /// One attempt, and the directory that it writes.
    package struct Run: Sendable, Equatable, Codable {
        /// Rises with each run of the cluster, also from one schedule to the next.
        package let number: UInt64
        /// The host that wrote it. After the loss of that host, another that has found it.
        package var host: HostID
        package let startedAt: UInt64
        /// `nil` unless the stored copy was verified.
        package var bytes: UInt64?
        package var milliseconds: UInt32 = 0
        /// Why no consistent cut was taken.
        package var inconsistency: String?
        package var isMissing: Bool?
        /// The finding of the latest verification.
        package var damage: String?
        /// Set after the retention was lowered, until the backup has been read back.
        package var readBackID: UInt64?

        package var isUsable: Bool { isMissing != true && damage == nil }
    }

    package struct Failure: Sendable, Equatable, Codable {
        package let host: HostID
        package let reason: String
        /// Failed runs since the last verified one.
        package let count: Int
    }

    package var settings: Settings
    package let createdAt: UInt64
    package var isPaused: Bool = false
    /// Rises when the settings change, and when a run starts, renews its claim or ends.
    package var sequence: UInt64 = 0
    package var running: Run?
    /// The backups that were verified, oldest first.
    package var backups: [Run] = []
    /// Expired backups and failed runs, whose files may be deleted.
    package var obsolete: [Run] = []
    package var failure: Failure?
    /// Set by `backup now`, until a run with a higher number has ended.
    package var requestedAfter: UInt64?
    /// Each host's latest check of the target; `nil` before cluster version 5.
    package var checks: [TargetCheck]?

    package init(_ settings: Settings, createdAt: UInt64) { (self.settings, self.createdAt) = (settings, createdAt) }

    package var usable: [Run] { backups.filter(\.isUsable) }

    /// Removes the details that release 0.3.0 does not record. Returns false if that would lose a requested change.
    package mutating func reduceToVersion4() -> Bool {
        for index in backups.indices { (backups[index].inconsistency, backups[index].readBackID) = (nil, nil) }
        return settings.keepDaily == nil && settings.keepWeekly == nil && requestedAfter == nil && checks == nil
            && backups.allSatisfy(\.isUsable)
    }
}
