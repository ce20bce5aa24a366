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
    case finish(number: UInt64, bytes: UInt64, milliseconds: UInt32, inconsistency: String? = nil)
    case fail(number: UInt64, reason: String)
    /// The host no longer sees the files of an obsolete run.
    case deleted(number: UInt64, host: HostID, existed: Bool)

    // Since cluster version 5.

    /// Asks for one backup, also while the schedule is paused.
    case request
    case surveyed(TargetSurvey)
    /// The result of a verification. It has a `Run.readBackID` if the schedule has asked for it.
    case readBack(number: UInt64, id: UInt64?, damage: String?)
}

extension HostRegistry {
    private static let reasonBytesMax: Int = 600
    /// If deletion keeps failing, the oldest entries are forgotten and their files stay.
    private static let obsoleteMax: Int = 2 * BackupSchedule.Settings.keepRange.upperBound

    mutating func changeBackups(_ change: BackupChange) throws(KvError) {
        let before = backup
        let next = max(revision, backup?.sequence ?? 0) + 1
        switch change {
        case .set(let settings, let now): try schedule(settings, now: now, id: next)
        case .pause, .resume, .request:
            guard backup != nil else {
                throw KvError(.notFound, "there is no backup schedule; create one with --every, --keep and --to")
            }
            if change == .request { backup?.requestedAfter = next } else { backup?.isPaused = change == .pause }
        case .remove: backup = nil
        case .claim(let host, let sequence, let now):
            guard backup?.sequence == sequence, backup?.mayRun == true, isPresent(host) else { return }
            failRun("the host stopped responding")
            backup?.running = BackupSchedule.Run(number: next, host: host, startedAt: now)
        case .renew(let sequence): if backup?.sequence == sequence { backup?.sequence = next }
        case .finish(let number, let bytes, let milliseconds, let inconsistency):
            guard var run = backup?.running, run.number == number else { return }
            (run.bytes, run.milliseconds, run.inconsistency) = (bytes, milliseconds, inconsistency.map(Self.line))
            backup?.record(verified: run)
        case .fail(let number, let reason):
            guard backup?.running?.number == number else { return }
            backup?.endRequest(by: number)
            failRun(reason)
        // These leave the sequence, by which hosts time their retries and takeovers.
        case .deleted(let number, let host, let existed): return forget(number, deletedBy: host, existed: existed)
        case .surveyed(let survey): return record(survey)
        case .readBack(let number, let id, let damage):
            return backup?.record(readBack: number, id: id, damage: damage.map(Self.line)) ?? ()
        }
        guard var changed = backup, changed != before else { return }
        changed.sequence = next
        changed.obsolete = changed.obsolete.suffix(Self.obsoleteMax)
        backup = changed
    }

    func isPresent(_ host: HostID) -> Bool { (self[host: host]?.state ?? .removed) != .removed }

    /// Bounds a text from a host, and removes its control characters.
    static func line(_ text: String) -> String {
        String(decoding: text.utf8.prefix(reasonBytesMax).map { max($0, UInt8(ascii: " ")) }, as: UTF8.self)
    }

    private mutating func schedule(_ new: BackupSchedule.Settings, now: UInt64, id: UInt64) throws(KvError) {
        let (every, keep) = (BackupSchedule.Settings.everySecondsRange, BackupSchedule.Settings.keepRange)
        guard every.contains(new.everySeconds), keep.contains(new.keep) else {
            throw KvError(.invalidArgument, "give an interval of \(every) seconds, and keep \(keep) backups")
        }
        let periods = BackupSchedule.Settings.keepPeriodsRange
        guard periods.contains(new.keepDaily ?? 0), periods.contains(new.keepWeekly ?? 0) else {
            throw KvError(.invalidArgument, "keep the backups of \(periods) days or weeks")
        }
        var settings = new
        settings.keepDaily = (new.keepDaily ?? backup?.settings.keepDaily).flatMap { $0 == 0 ? nil : $0 }
        settings.keepWeekly = (new.keepWeekly ?? backup?.settings.keepWeekly).flatMap { $0 == 0 ? nil : $0 }
        settings.continuous = (new.continuous ?? backup?.settings.continuous) == true ? true : nil
        if backup?.settings.target != settings.target { backup = BackupSchedule(settings, createdAt: now) }
        backup?.change(to: settings, readBackID: id)
    }

    private mutating func failRun(_ reason: String) {
        guard let run = backup?.running else { return }
        let failure = BackupSchedule.Failure(
            host: run.host, reason: "\(self[host: run.host]?.address ?? run.host): \(Self.line(reason))",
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
    var mayRun: Bool { !isPaused || requestedAfter != nil }

    /// A lower retention must not wait for a new backup, which a full target cannot take.
    fileprivate mutating func change(to new: Settings, readBackID id: UInt64) {
        isPaused = false
        // Equal settings may date from before cluster version 5, or be a retry.
        guard exchange(&settings, with: new) != new || kept.allSatisfy({ $0.readBackID == nil }) else { return }
        let id = expiring.isEmpty ? nil : id
        for index in backups.indices { backups[index].readBackID = id }
    }

    fileprivate mutating func record(verified run: Run) {
        backups.append(run)
        (running, failure) = (nil, nil)
        endRequest(by: run.number)
        expire()
    }

    fileprivate mutating func record(readBack number: UInt64, id: UInt64?, damage: String?) {
        guard let index = backups.firstIndex(where: { $0.number == number }) else { return }
        guard id == nil || id == backups[index].readBackID else { return }
        backups[index].damage = damage
        guard id != nil else { return }
        backups[index].readBackID = nil
        expire()
    }

    fileprivate mutating func endRequest(by number: UInt64) {
        if number > requestedAfter ?? .max { requestedAfter = nil }
    }
}
