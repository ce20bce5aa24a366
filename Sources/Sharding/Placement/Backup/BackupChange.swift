internal import Keyspace

/// A change of the backup schedule. One that names an outdated sequence or run has no effect.
package enum BackupChange: Sendable, Equatable, Codable {
    /// Also resumes. With another target, it forgets the earlier backups and leaves their files.
    case set(BackupSchedule.Settings, now: UInt64)
    case pause
    case resume
    case remove
    /// Starts a run, in place of the current one if there is any.
    case claim(host: HostID, sequence: UInt64, now: UInt64)
    case renew(sequence: UInt64)
    case finish(number: UInt64, bytes: UInt64, milliseconds: UInt32)
    case fail(number: UInt64, reason: String)
    /// The host no longer sees the files of an obsolete run.
    case deleted(number: UInt64, host: HostID, existed: Bool)
}

extension HostRegistry {
    private static let reasonBytesMax: Int = 600
    /// If deletion keeps failing, the oldest entries are forgotten and their files stay.
    private static let obsoleteMax: Int = BackupSchedule.Settings.keepRange.upperBound

    mutating func changeBackups(_ change: BackupChange) throws(KvError) {
        let before = backup
        let next = max(revision, backup?.sequence ?? 0) + 1
        switch change {
        case .set(let settings, let now): try schedule(settings, now: now)
        case .pause, .resume:
            guard backup != nil else {
                throw KvError(.notFound, "there is no backup schedule; create one with --every, --keep and --to")
            }
            backup?.isPaused = change == .pause
        case .remove: backup = nil
        case .claim(let host, let sequence, let now):
            guard backup?.sequence == sequence, backup?.isPaused == false, isPresent(host) else { return }
            failRun("the host stopped responding")
            backup?.running = BackupSchedule.Run(number: next, host: host, startedAt: now)
        case .renew(let sequence): if backup?.sequence == sequence { backup?.sequence = next }
        case .finish(let number, let bytes, let milliseconds):
            guard var run = backup?.running, run.number == number else { return }
            (run.bytes, run.milliseconds) = (bytes, milliseconds)
            backup?.record(verified: run)
        case .fail(let number, let reason): if backup?.running?.number == number { failRun(reason) }
        case .deleted(let number, let host, let existed): return forget(number, deletedBy: host, existed: existed)
        }
        guard var changed = backup, changed != before else { return }
        changed.sequence = next
        changed.obsolete = changed.obsolete.suffix(Self.obsoleteMax)
        backup = changed
    }

    func isPresent(_ host: HostID) -> Bool { (self[host: host]?.state ?? .removed) != .removed }

    private mutating func schedule(_ settings: BackupSchedule.Settings, now: UInt64) throws(KvError) {
        let (every, keep) = (BackupSchedule.Settings.everySecondsRange, BackupSchedule.Settings.keepRange)
        guard every.contains(settings.everySeconds), keep.contains(settings.keep) else {
            throw KvError(.invalidArgument, "give an interval of \(every) seconds, and keep \(keep) backups")
        }
        if backup?.settings.target != settings.target { backup = BackupSchedule(settings, createdAt: now) }
        backup?.settings = settings
        backup?.isPaused = false
    }

    private mutating func failRun(_ reason: String) {
        guard let run = backup?.running else { return }
        let line = reason.utf8.prefix(Self.reasonBytesMax).map { max($0, UInt8(ascii: " ")) }
        let failure = BackupSchedule.Failure(
            host: run.host,
            reason: "\(self[host: run.host]?.address ?? run.host): \(String(decoding: line, as: UTF8.self))",
            count: (backup?.failure?.count ?? 0) + 1)
        backup?.failure = failure
        backup?.obsolete.append(run)
        backup?.running = nil
    }

    /// Another host may not share the path, and a run that was taken over may still be writing. In both cases the entry
    /// stays for the host that made it.
    private mutating func forget(_ number: UInt64, deletedBy host: HostID, existed: Bool) {
        guard let run = backup?.obsolete.first(where: { $0.number == number }),
            run.host == host || !isPresent(run.host) || (existed && run.bytes != nil)
        else { return }
        backup?.obsolete.removeAll { $0.number == number }
    }
}

extension BackupSchedule {
    /// The only place where backups expire.
    fileprivate mutating func record(verified run: Run) {
        backups.append(run)
        obsolete += backups.dropLast(settings.keep)
        backups = backups.suffix(settings.keep)
        (running, failure) = (nil, nil)
    }
}
