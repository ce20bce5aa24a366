/// A host's latest look at the schedule's target.
package struct TargetCheck: Sendable, Equatable, Codable {
    package let host: HostID
    /// The random content of a file in a target directory. Hosts that share the directory read the same.
    package var marker: String?
    /// Why the host cannot read the target.
    package var problem: String?
    /// Why it could not delete or read back a backup.
    package var cleanupProblem: String?

    package init(host: HostID) { self.host = host }
}

/// The result of listing the target on one host.
package struct TargetSurvey: Sendable, Equatable, Codable {
    /// In milliseconds. A schedule with a shorter interval is surveyed more often.
    package static let intervals: ClosedRange<UInt64> = 5_000...60_000

    /// These identify the schedule.
    let target: BackupLocation
    let createdAt: UInt64
    package var check: TargetCheck
    /// Only backups that were verified before the listing began.
    var found: [UInt64] = []
    var absent: [UInt64] = []
    package var deadHosts: [HostID] = []

    /// - Parameter stored: the numbers of the backups at the target; `nil` if it cannot be read.
    package init(of schedule: BackupSchedule, _ check: TargetCheck, stored: Set<UInt64>?) {
        (target, createdAt, self.check) = (schedule.settings.target, schedule.createdAt, check)
        guard let stored else { return }
        let numbers = schedule.backups.map(\.number)
        (found, absent) = (numbers.filter(stored.contains), numbers.filter { !stored.contains($0) })
    }
}

/// What a host must find in a target directory. An unmounted share leaves an empty directory, which may be writable.
package enum TargetExpectation: Sendable, Equatable, Codable {
    /// The host may create the marker.
    case nothing
    /// The host has made backups before there were markers.
    case clusterDirectory
    /// The other hosts share the target.
    case anyMarker
    case marker(oneOf: [String])
}

extension BackupSchedule {
    package func expectation(on host: HostID) -> TargetExpectation {
        let markers = (checks ?? []).compactMap(\.marker)
        // It may change to another host's marker, because the operator has mounted the share.
        if checks?.contains(where: { $0.host == host && $0.marker != nil }) == true {
            return .marker(oneOf: Set(markers).sorted())
        }
        if markers.count > 1, Set(markers).count == 1 { return .anyMarker }
        return backups.contains { $0.host == host } ? .clusterDirectory : .nothing
    }
}

extension HostRegistry {
    /// The host was removed, or has restarted on an empty directory.
    func isReplaced(_ id: HostID) -> Bool {
        guard let host = self[host: id], host.state != .removed else { return true }
        return hosts.last { $0.address == host.address }?.id != id
    }

    /// While a backup's own host can read the target, only that host declares it missing. Others may not share the path,
    /// or may see it late.
    mutating func record(_ survey: TargetSurvey) {
        var check = survey.check
        guard var schedule = backup, schedule.settings.target == survey.target, schedule.createdAt == survey.createdAt,
            !isReplaced(check.host)
        else { return }
        var checks = (schedule.checks ?? []).filter { !isReplaced($0.host) }
        check.marker = check.marker ?? checks.first { $0.host == check.host }?.marker
        (check.problem, check.cleanupProblem) = (check.problem.map(Self.line), check.cleanupProblem.map(Self.line))
        checks.replaceFirst(with: check) { $0.host == check.host }
        schedule.checks = checks
        let (found, absent) = (Set(survey.found), Set(survey.absent))
        let unable = Set(survey.deadHosts + checks.filter { $0.problem != nil }.map(\.host))
        for (index, run) in schedule.backups.enumerated()
        where run.host == check.host || isReplaced(run.host) || unable.contains(run.host) {
            if found.contains(run.number) {
                schedule.backups[index].host = check.host
                schedule.backups[index].isMissing = nil
            } else if absent.contains(run.number) {
                schedule.backups[index].isMissing = true
            }
        }
        backup = schedule
    }
}
