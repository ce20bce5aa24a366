/// A finding about the schedule's backups or its target.
package struct BackupProblem: Sendable, Equatable {
    package enum Kind: Sendable {
        /// There is no recent backup, or there can be no next one.
        case failing
        case target
        case lost
        case inconsistent
        case logLag, logGap
    }

    package let kind: Kind
    package let text: String
    package let remedy: String
}

extension BackupSchedule {
    /// One failure is normal when a host restarts.
    private static let failuresTolerated: Int = 1
    private static let graceSeconds: UInt64 = 120

    /// Since the newest usable backup began, or without one since the schedule was created.
    package func ageSeconds(now: UInt64) -> UInt64 { (now - min(now, usable.last?.startedAt ?? createdAt)) / 1_000 }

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
        if let checks, checks.allSatisfy({ $0.problem != nil }), let problem = checks.first?.problem {
            return "no host can use the backup target: \(problem)"
        }
        if let newest = backups.last, !newest.isUsable {
            return "the newest backup is \(newest.damage.map { "damaged: \($0)" } ?? "missing from \(settings.target)")"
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
            (
                "flotilla_backup_lost", "Backups of the schedule that are missing or damaged.",
                Double(backups.count - usable.count)
            ),
            ("flotilla_backup_paused", "1 if the backup schedule is paused.", isPaused ? 1 : 0),
            ("flotilla_backup_retained", "Verified backups that the schedule keeps.", Double(usable.count)),
            ("flotilla_backup_size_bytes", "Size of the newest verified backup.", Double(usable.last?.bytes ?? 0)),
        ]
    }
}

extension BackupProblem {
    package static func unshared(_ target: BackupLocation) -> BackupProblem {
        BackupProblem(
            kind: .target, text: "the hosts do not share \(target), so a backup is lost with the host that wrote it",
            remedy: "mount one file system there on every host, or choose another target with "
                + "`flotilla backup schedule --to s3://BUCKET/PREFIX`")
    }
}

extension HostRegistry {
    package func backupProblems(now: UInt64) -> [BackupProblem] {
        guard let backup else { return [] }
        var problems: [BackupProblem] = []
        func add(_ kind: BackupProblem.Kind, _ text: String?, remedy: String) {
            if let text { problems.append(BackupProblem(kind: kind, text: text, remedy: remedy)) }
        }
        let isReplacing = backup.failure == nil && backup.backups.last?.isUsable == false
        add(
            .failing, backup.problem(now: now),
            remedy: isReplacing
                ? "a new backup starts by itself; check the target's storage, and see `flotilla backup schedule`"
                : "check that the backup target is reachable, writable by every host and not full, or choose another "
                    + "target with `flotilla backup schedule --to DIR`")
        let checks = (backup.checks ?? []).filter { !isReplaced($0.host) }
        for check in checks {
            let host = self[host: check.host]?.address ?? check.host
            add(
                .target, (check.problem ?? check.cleanupProblem).map { "\(host): \($0)" },
                remedy: "give the host read and write access to \(backup.settings.target)")
        }
        if Set(checks.compactMap(\.marker)).count > 1 { problems.append(.unshared(backup.settings.target)) }
        let lost = backup.backups.count - backup.usable.count
        add(
            .lost, lost == 0 ? nil : "\(lost) of \(backup.backups.count) backups are missing or damaged",
            remedy:
                "`flotilla backup list` shows them; put their files back and run `flotilla backup verify LOCATION`, "
                + "or let them expire; a missing backup counts again within a minute of its return")
        add(
            .inconsistent, backup.usable.last?.inconsistency.map { "the newest backup is not a consistent cut: \($0)" },
            remedy: "run `flotilla backup now` when the cluster is less busy")
        return problems
    }
}
