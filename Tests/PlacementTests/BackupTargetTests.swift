import FlotillaPlacement
import Keyspace
import Testing

private let day: UInt64 = 86_400_000
/// 2024-01-01.
private let monday: UInt64 = 19_723 * day

extension HostRegistry {
    fileprivate var listed: [UInt64] { backup?.backups.map(\.number) ?? [] }
    fileprivate var problemKinds: [BackupProblem.Kind] { backupProblems(now: 0).map(\.kind) }

    fileprivate mutating func retain(_ keep: Int, daily: Int? = nil, weekly: Int? = nil) throws {
        var settings = try BackupSchedule.Settings(target: BackupLocation("/b"), everySeconds: 600, keep: keep)
        (settings.keepDaily, settings.keepWeekly) = (daily, weekly)
        try commit(.set(settings, now: 0))
    }

    fileprivate mutating func survey(
        on host: HostID, finds stored: [UInt64]?, marker: String = "m", dead: [HostID] = []
    ) throws {
        var check = TargetCheck(host: host)
        if stored == nil { check.problem = "not mounted" } else { check.marker = marker }
        var survey = TargetSurvey(of: try #require(backup), check, stored: stored.map(Set.init))
        survey.deadHosts = dead
        try commit(.surveyed(survey))
    }

    /// Returns the backups that host `a` has read.
    fileprivate mutating func readBack(damaged: [UInt64] = []) throws -> [UInt64] {
        var (timer, read) = (BackupTimer(host: "a"), [UInt64]())
        while read.count < 10, case .readBack(let run) = timer.next(in: self, uptime: 0, now: 0) {
            #expect(backup?.obsolete == [])
            read.append(run.number)
            try commit(
                .readBack(number: run.number, id: run.readBackID, damage: damaged.contains(run.number) ? "x" : nil))
        }
        return read
    }
}

struct BackupRetentionTests {
    @Test func lastBackupsOfDaysAndWeeksAreKept() throws {
        var registry = try HostRegistry.withBackups()
        try registry.retain(2, daily: 3, weekly: 3)
        for quarter in 0..<UInt64(4 * 24) { try registry.backUp(at: monday + quarter * day / 4) }
        let quarters = registry.backup?.backups.map { ($0.startedAt - monday) / (day / 4) }
        // Two Sundays, then Monday, Tuesday, and the last two of Wednesday.
        #expect(quarters == [55, 83, 87, 91, 94, 95])
    }

    @Test func clockJumpOrLongPauseTakesOnlyOnePeriod() throws {
        var registry = try HostRegistry.withBackups()
        try registry.retain(1, daily: 4)
        let times = [monday, monday + day, monday + 900 * day, 0, monday + 900 * day + 1]
        for time in times { try registry.backUp(at: time) }
        #expect(registry.backup?.backups.map(\.startedAt) == [monday, monday + day, 0, times[4]])
    }

    @Test func changeByAnEarlierClientKeepsRetentionByAge() throws {
        var registry = try HostRegistry.withBackups()
        try registry.retain(1, daily: 4, weekly: 2)
        try registry.retain(5, weekly: 0)
        #expect(registry.backup?.settings.keepDaily == 4 && registry.backup?.settings.keepWeekly == nil)
    }

    @Test func loweredRetentionExpiresAfterTheKeptBackupsAreReadBack() throws {
        var registry = try HostRegistry.withBackups(keep: 9)
        let runs = try (0..<5).map { _ in try registry.backUp() }
        try registry.retain(2)
        #expect(registry.backup?.expiring.map(\.number) == Array(runs[..<3]))
        #expect(try registry.readBack(damaged: [runs[3]]) == [runs[4], runs[3], runs[2]])
        #expect(registry.listed == Array(runs[2...]))
    }

    @Test func retentionThatWasLoweredBeforeVersion5IsAppliedByRepeatingIt() throws {
        var registry = try HostRegistry.withBackups()
        let runs = try (0..<3).map { _ in try registry.backUp() }
        try registry.retain(1)
        #expect(try registry.backup?.reduceToVersion4() == true && registry.readBack() == [])
        try registry.retain(1)
        #expect(try registry.readBack() == [runs[2]] && registry.listed == [runs[2]])
    }

    @Test func newBackupDoesNotSkipTheReadBack() throws {
        var registry = try HostRegistry.withBackups(keep: 9)
        var runs = try (0..<3).map { _ in try registry.backUp() }
        try registry.retain(2)
        runs.append(try registry.backUp())
        try registry.commit(.readBack(number: runs[2], id: 1, damage: nil))
        #expect(registry.listed == runs)
    }

    @Test func nothingExpiresIfEveryBackupIsDamaged() throws {
        var registry = try HostRegistry.withBackups()
        let runs = try (0..<3).map { _ in try registry.backUp() }
        try registry.retain(1)
        #expect(try registry.readBack(damaged: runs).count == 3 && registry.listed == runs)
    }
}

struct BackupTargetTests {
    @Test func missingBackupIsReportedReplacedAndTakesNoPlace() throws {
        var registry = try HostRegistry.withBackups(keep: 2)
        let (first, second) = try (registry.backUp(), registry.backUp())
        try registry.survey(on: "b", finds: [])
        #expect(registry.problemKinds == [])
        try registry.survey(on: "a", finds: [first])
        #expect(registry.problemKinds == [.failing, .lost])
        var timer = BackupTimer(host: "a")
        #expect(timer.next(in: registry, uptime: 0, now: 0) != nil)
        let third = try registry.backUp()
        #expect(registry.listed == [first, second, third] && registry.problemKinds == [.lost])
        try registry.survey(on: "a", finds: registry.listed)
        #expect(registry.problemKinds == [])
    }

    @Test(arguments: ["removed", "wiped", "dead", "unmounted"], [false, true])
    func otherHostsLookForTheBackupsOfALostHost(loss: String, isShared: Bool) throws {
        var registry = try HostRegistry.withBackups()
        let run = try registry.backUp()
        if loss == "removed" { try registry.apply(.remove(host: "a")) }
        if loss == "unmounted" { try registry.survey(on: "a", finds: nil) }
        if loss == "wiped" { registry.hosts.append(ManagedHost(id: "d", address: "a:5000", zone: "")) }
        for (host, finds) in [("b", false), ("c", isShared), ("b", false)] {
            try registry.survey(on: host, finds: finds ? [run] : [], dead: loss == "dead" ? ["a"] : [])
        }
        #expect(registry.backup?.usable.map(\.host) == (isShared ? ["c"] : []))
    }

    @Test func hostsMustFindTheMarkerOnceTheTargetIsKnown() throws {
        var registry = try HostRegistry.withBackups()
        #expect(registry.backup?.expectation(on: "a") == .nothing)
        let run = try registry.backUp()
        #expect(registry.backup?.expectation(on: "a") == .clusterDirectory)
        for host in ["a", "b"] { try registry.survey(on: host, finds: [run]) }
        #expect(registry.backup?.expectation(on: "c") == .anyMarker)
        try registry.survey(on: "a", finds: nil)
        #expect(registry.backup?.expectation(on: "a") == .marker(oneOf: ["m"]) && registry.problemKinds == [.target])
        try registry.survey(on: "b", finds: nil)
        #expect(registry.problemKinds.first == .failing && registry.backup?.usable.count == 1)
        for host in ["a", "b"] { try registry.survey(on: host, finds: [run], marker: host) }
        #expect(registry.backupProblems(now: 0) == [.unshared(try BackupLocation("/b"))])
    }

    @Test(arguments: [nil, "disk full"]) func requestRunsOneBackupWhilePaused(failure: String?) throws {
        var registry = try HostRegistry.withBackups()
        try registry.commit(.pause)
        try registry.commit(.request)
        var old = registry.backup
        #expect(old?.reduceToVersion4() == false)
        var timer = BackupTimer(host: "a")
        #expect(timer.next(in: registry, uptime: 0, now: 0) != nil)
        try registry.backUp(failure: failure)
        #expect(registry.backup?.requestedAfter == nil && registry.backup?.isPaused == true)
    }

    @Test func inconsistentBackupIsAWarningFromVersion5On() throws {
        var registry = try HostRegistry.withBackups()
        try registry.commit(.claim(host: "a", sequence: #require(registry.backup).sequence, now: 0))
        let number = try #require(registry.backup?.running).number
        try registry.commit(.finish(number: number, bytes: 1, milliseconds: 0, inconsistency: "busy"))
        #expect(registry.problemKinds == [.inconsistent])
        #expect(registry.backup?.reduceToVersion4() == true && registry.problemKinds == [])
    }
}
