/// Decides when an idle host starts, reads back or deletes a backup, or surveys the target. All times are milliseconds.
///
/// Intervals are measured in the host's uptime. The wall clock only estimates the newest backup's age just after a
/// start, so a wrong clock causes at most one early backup per start.
package struct BackupTimer: Sendable {
    package enum Action: Sendable, Equatable {
        /// If it is a claim and the response has a run of this host, the host executes that run.
        case request(BackupChange)
        case delete(BackupSchedule.Run)
        case readBack(BackupSchedule.Run)
    }

    package static let renewInterval: UInt64 = 10_000
    /// A run that has not renewed its claim for this long is taken over.
    package static let lease: UInt64 = 30_000
    /// Each host waits this much longer than the one before it.
    package static let stagger: UInt64 = 5_000
    /// The copy of the registry that a host starts with may be outdated.
    private static let startupPeriod: UInt64 = 60_000
    private static let skewTolerated: UInt64 = 60_000
    private static let readBackRetryDelay: UInt64 = 60_000
    private static let retryDelays: ClosedRange<UInt64> = 2_000...600_000

    private let host: HostID
    private var sequence: (value: UInt64, seenAt: UInt64)?
    private var newest: (number: UInt64, age: UInt64, seenAt: UInt64)?
    private var dueSince: UInt64?
    private var hasClaimed: Bool = false
    /// When this host last tried to delete each obsolete run.
    private var deletions: [UInt64: UInt64] = [:]
    /// The leases that have delayed each deletion.
    private var leases: [UInt64: BackupLeases] = [:]
    /// The runs whose latest deletion has found a lease.
    private var leased: Set<UInt64> = []
    private var lastReadBack: (number: UInt64, id: UInt64?, at: UInt64)?
    private var lastSurvey: (target: BackupLocation, createdAt: UInt64, at: UInt64)?

    package init(host: HostID) { self.host = host }

    /// Call it about once a second while the host executes no run.
    package mutating func next(in registry: HostRegistry, uptime: UInt64, now: UInt64) -> Action? {
        guard let schedule = registry.backup else { return nil }
        observe(schedule, uptime: uptime, now: now)
        if let run = schedule.running, run.host == host {
            return .request(.fail(number: run.number, reason: "the backup was interrupted"))
        }
        if let run = takeDeletion(from: schedule, uptime: uptime) { return .delete(run) }
        if let run = takeReadBack(from: schedule, uptime: uptime) { return .readBack(run) }
        guard isDue(schedule, uptime: uptime), let rank = rank(in: registry, schedule) else { return nil }
        let since = dueSince ?? uptime
        dueSince = since
        guard uptime - since >= UInt64(rank) * Self.stagger else { return nil }
        hasClaimed = true
        return .request(.claim(host: host, sequence: schedule.sequence, now: now))
    }

    /// Returns true if the host is to survey the target now.
    package mutating func startsSurvey(of schedule: BackupSchedule, uptime: UInt64) -> Bool {
        // A restored cluster must not touch the old target before its operator resumes the schedule.
        guard schedule.mayRun || !schedule.backups.isEmpty || schedule.checks != nil else { return false }
        let interval = min(
            max(schedule.settings.everySeconds * 1_000, TargetSurvey.intervals.lowerBound),
            TargetSurvey.intervals.upperBound)
        if let last = lastSurvey, (last.target, last.createdAt) == (schedule.settings.target, schedule.createdAt),
            uptime - last.at < interval
        {
            return false
        }
        lastSurvey = (schedule.settings.target, schedule.createdAt, uptime)
        return true
    }

    /// Makes the next survey due, because the host has something new to report.
    package mutating func requestSurvey() { lastSurvey = nil }

    /// The lease files that no longer prevent the deletion of this run.
    package func lapsedLeases(of run: BackupSchedule.Run, uptime: UInt64) -> Set<String> {
        leases[run.number]?.lapsed(uptime: uptime) ?? []
    }

    /// Records that a deletion has found these lease files, and repeats it soon. Returns true the first time.
    @discardableResult
    package mutating func postponeDeletion(of run: BackupSchedule.Run, for files: Set<String>, uptime: UInt64) -> Bool {
        let isFirst = leases[run.number] == nil
        leases[run.number, default: BackupLeases()].observe(files, uptime: uptime)
        deletions[run.number] = uptime
        leased.insert(run.number)
        return isFirst
    }

    private mutating func takeReadBack(from schedule: BackupSchedule, uptime: UInt64) -> BackupSchedule.Run? {
        guard schedule.backups.contains(where: { $0.readBackID != nil }),
            let run = schedule.kept.last(where: { $0.readBackID != nil && $0.host == host })
        else { return nil }
        if let last = lastReadBack, (last.number, last.id) == (run.number, run.readBackID),
            uptime - last.at < Self.readBackRetryDelay || isDue(schedule, uptime: uptime)
        {
            return nil
        }
        lastReadBack = (run.number, run.readBackID, uptime)
        return run
    }

    private mutating func observe(_ schedule: BackupSchedule, uptime: UInt64, now: UInt64) {
        if sequence?.value != schedule.sequence { (sequence, dueSince) = ((schedule.sequence, uptime), nil) }
        guard newest?.number != schedule.backups.last?.number else { return }
        newest = schedule.backups.last.map { run in
            guard uptime < Self.startupPeriod, !hasClaimed else {
                return (run.number, UInt64(run.milliseconds), uptime)
            }
            // A backup from the future has an unknown age.
            let isFuture = run.startedAt > now + Self.skewTolerated
            return (
                run.number, isFuture ? schedule.settings.everySeconds * 1_000 : now - min(now, run.startedAt), uptime
            )
        }
    }

    private func isDue(_ schedule: BackupSchedule, uptime: UInt64) -> Bool {
        guard schedule.mayRun, let sequence else { return false }
        let (unchanged, interval) = (uptime - sequence.seenAt, schedule.settings.everySeconds * 1_000)
        if schedule.running != nil { return unchanged >= Self.lease }
        if schedule.requestedAfter != nil { return true }
        if let failure = schedule.failure {
            let delay = Self.retryDelays.lowerBound << min(failure.count - 1, 16)
            return unchanged >= min(delay, Self.retryDelays.upperBound, interval)
        }
        if schedule.backups.last?.isUsable == false { return true }
        return newest.map { $0.age + (uptime - $0.seenAt) >= interval } ?? true
    }

    /// The host of the newest backup is first, which keeps backups to a local path together. One that failed is last.
    private func rank(in registry: HostRegistry, _ schedule: BackupSchedule) -> Int? {
        let active = registry.hosts.filter { $0.state == .active }
        let hosts = (active.isEmpty ? registry.hosts.filter { $0.state != .removed } : active).map(\.id)
        let failed = schedule.running?.host ?? schedule.failure?.host
        let first =
            hosts.firstIndex { $0 == failed }.map { $0 + 1 } ?? hosts.firstIndex { $0 == schedule.backups.last?.host }
        return hosts.firstIndex(of: host).map { ($0 + hosts.count - (first ?? 0)) % hosts.count }
    }

    /// A host deletes its own runs, and the host of the newest backup also those of others. Repeated attempts yield to
    /// a due backup, unless they wait for a lease.
    private mutating func takeDeletion(from schedule: BackupSchedule, uptime: UInt64) -> BackupSchedule.Run? {
        let runs = schedule.obsolete.filter { $0.host == host || schedule.backups.last?.host == host }
        let numbers = Set(runs.map(\.number))
        deletions = deletions.filter { numbers.contains($0.key) }
        leases = leases.filter { numbers.contains($0.key) }
        leased.formIntersection(numbers)
        let mayRepeat = !isDue(schedule, uptime: uptime)
        let run = runs.first { run in
            guard let last = deletions[run.number] else { return true }
            return leased.contains(run.number)
                ? uptime - last >= BackupLeases.renewInterval
                : mayRepeat && uptime - last >= Self.retryDelays.upperBound
        }
        guard let run else { return nil }
        deletions[run.number] = uptime
        leased.remove(run.number)
        return run
    }
}
