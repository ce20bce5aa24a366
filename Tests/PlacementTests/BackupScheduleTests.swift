import FlotillaPlacement
import Keyspace
import Testing

extension HostRegistry {
    static func withBackups(every seconds: UInt64 = 600, keep: Int = 3) throws -> HostRegistry {
        var registry = HostRegistry(id: "test", settings: Settings())
        registry.hosts = ["a", "b", "c"].map { ManagedHost(id: $0, address: "\($0):5000", zone: "") }
        try registry.commit(.set(.init(target: BackupLocation("/b"), everySeconds: seconds, keep: keep), now: 0))
        return registry
    }

    mutating func commit(_ change: BackupChange) throws {
        let before = self
        try apply(.backup(change))
        if self != before { revision += 1 }
    }

    @discardableResult
    mutating func backUp(at now: UInt64 = 0, failure: String? = nil) throws -> UInt64 {
        try commit(.claim(host: "a", sequence: #require(backup).sequence, now: now))
        let number = try #require(backup?.running).number
        try commit(
            failure.map { .fail(number: number, reason: $0) } ?? .finish(number: number, bytes: 1, milliseconds: 0))
        return number
    }
}

struct BackupScheduleTests {
    @Test(arguments: [
        "", "/", "hunter2", "s3://", "https://hunter2/b", "s3://key:hunter2@bucket/p", "s3://key/hunter2@bucket",
        "s3://bucket/p?secret=hunter2", "s3://bucket,secret=hunter2", "/a/../hunter2", "/a\nhunter2",
    ])
    func invalidLocationIsRefusedWithoutRepeatingIt(text: String) {
        let error = #expect(throws: KvError.self) { try BackupLocation(text) }
        #expect(error?.description.contains("hunter2") == false)
    }

    @Test func failedRunAfterALowerKeepExpiresNothing() throws {
        var registry = try HostRegistry.withBackups()
        let old = try [registry.backUp(), registry.backUp()]
        try registry.commit(.set(.init(target: BackupLocation("//b/"), everySeconds: 5, keep: 1), now: 0))
        try registry.backUp(failure: "disk full")
        #expect(registry.backup?.backups.map(\.number) == old)
        let new = try registry.backUp()
        #expect(registry.backup?.backups.map(\.number) == [new])
    }

    @Test func newScheduleNeitherDeletesNorRenumbersEarlierBackups() throws {
        var registry = try HostRegistry.withBackups(keep: 1)
        let (old, settings) = try (registry.backUp(), #require(registry.backup).settings)
        try registry.commit(.remove)
        #expect(throws: KvError.self) { try registry.commit(.resume) }
        try registry.commit(.set(settings, now: 0))
        #expect(try registry.backUp() > old)
        #expect(registry.backup?.obsolete == [])
    }

    @Test func overdueAndFailingBackupsAreProblemsUnlessPaused() throws {
        var registry = try HostRegistry.withBackups()
        try registry.backUp(at: 1_000_000)
        #expect(registry.backup?.problem(now: 0) == nil)
        #expect(registry.backup?.problem(now: 2_000_000) == nil)
        #expect(registry.backup?.problem(now: 3_000_000)?.contains("overdue") == true)
        for _ in 0..<2 { try registry.backUp(failure: "disk\nfull") }
        #expect(registry.backup?.problem(now: 0)?.hasSuffix("a:5000: disk full") == true)
        try registry.commit(.pause)
        #expect(registry.backup?.problem(now: 3_000_000) == nil)
    }

    @Test(arguments: [(10_400_000, 200), (20_000_000, 0), (1_000, 0)] as [(UInt64, UInt64)])
    func restartedHostEstimatesTheAgeFromItsClock(now: UInt64, expected: UInt64) throws {
        var registry = try HostRegistry.withBackups()
        try registry.backUp(at: 10_000_000)
        var timer = BackupTimer(host: "a")
        #expect((0...600).first { timer.next(in: registry, uptime: $0 * 1_000, now: now) != nil } == expected)
    }

    /// The reader renews its lease until it is killed.
    @Test(arguments: [0, 35, 400] as [UInt64]) func leaseDelaysDeletionUntilItLapses(killedAt: UInt64) throws {
        var registry = try HostRegistry.withBackups(keep: 1)
        for _ in 0..<2 { try registry.backUp() }
        var timer = BackupTimer(host: "a")
        let deletedAt = (0..<UInt64(590)).first { second in
            guard case .delete(let run)? = timer.next(in: registry, uptime: second * 1_000, now: 0) else {
                return false
            }
            let files: Set = [BackupLeases.fileName(backup: "t-1", reader: "r", renewal: min(second, killedAt) / 10)]
            if files.isSubset(of: timer.lapsedLeases(of: run, uptime: second * 1_000)) { return true }
            timer.postponeDeletion(of: run, for: files, uptime: second * 1_000)
            return false
        }
        #expect((killedAt + 50...killedAt + 70).contains(try #require(deletedAt)))
    }

    /// Released names must stay recognized.
    @Test func leaseFilesBelongToOneBackup() {
        let names = ["t-1", "t-1.verified", "t-1.lease-1-0a1b2c3d-7", "t-1.lease-2-later", "t-12.lease-1-0a1b2c3d-0"]
        #expect(BackupLeases.fileName(backup: "t-1", reader: "0a1b2c3d", renewal: 7) == names[2])
        #expect(BackupLeases.files(of: "t-1", among: names) == [names[2], names[3]])
        #expect(BackupLayout.verified(among: names) == ["t-1"])
    }

    @Test func newestBackupIsChosenByNumberWithinOneCluster() throws {
        let files = ["2026-10.verified", "2099-9.verified", "2026-11", "notes.verified"]
        #expect(BackupLayout.verified(among: files) == ["2099-9", "2026-10"])
        let found = try ["/cluster-a/2099-9", "/cluster-a/2026-10", "/cluster-b/2026-3"].map { try BackupLocation($0) }
        #expect(try BackupLayout.choose(from: found.dropLast()) == found[1])
        #expect(throws: KvError.self) { try BackupLayout.choose(from: found) }
    }

    @Test(arguments: [false, true])
    func replicaIsRestoredOnlyIfItsDirectoryNeverExisted(hadDirectory: Bool) {
        var supervision = ReplicaSupervision()
        let step = supervision.next(.restoring, hasDirectory: false, hadDirectory: hadDirectory, now: 0)
        #expect(step == (hadDirectory ? nil : .start(bootstraps: false)))
    }

    @Test func restoreUsesOnlyReadersAndPausesTheSchedule() throws {
        var registry = try HostRegistry.withBackups()
        var summary = try BackupSummary(
            location: .init("/b/1"), seal: "", createdAt: 0, shards: 7, groups: [0, 5, 200])
        summary.schedule = registry.backup?.settings
        try registry.restore(summary, on: ["b", "c"], now: 0)
        #expect(registry.groups.flatMap(\.replicas).map(\.host) == ["b", "c", "b"])
        #expect(registry.nextGroupID == 201 && registry.settings.shards == 7 && registry.backup?.isPaused == true)
    }
}
