import FlotillaPlacement
import FlotillaSharding
import Keyspace
import Testing

extension ModelCluster {
    fileprivate mutating func archiveLog() throws {
        var settings = BackupSchedule.Settings(target: try BackupLocation("/b"), everySeconds: 3_600, keep: 2)
        settings.continuous = true
        try registry.apply(.backup(.set(settings, now: 0)))
    }

    /// Runs rounds in which this host reports the status.
    fileprivate mutating func run(_ rounds: Int, on host: HostID = "h0", _ change: (inout LogArchiveStatus) -> Void) {
        for _ in 0..<rounds {
            var (report, status) = (HostReport(id: host, address: "\(host):5000", zone: ""), LogArchiveStatus())
            (status.lagMs, status.mapNumber) = (0, .max)
            change(&status)
            report.logArchive = status
            planner.record(report, now: now)
            run(1)
        }
    }

    fileprivate mutating func archiver() -> HostID? { planner.archiver(in: registry, now: now) }
}

@Suite struct LogArchivingTests {
    @Test func onlyARunningContinuousScheduleIsArchived() throws {
        var cluster = ModelCluster(hosts: 3)
        #expect(cluster.archiver() == nil)
        try cluster.archiveLog()
        var settings = BackupSchedule.Settings(target: try BackupLocation("/b"), everySeconds: 60, keep: 2)
        try cluster.registry.apply(.backup(.set(settings, now: 0)))
        #expect(cluster.archiver() == "h0")
        try cluster.registry.apply(.backup(.pause))
        #expect(cluster.archiver() == nil)
        settings.continuous = false
        try cluster.registry.apply(.backup(.set(settings, now: 0)))
        #expect(cluster.archiver() == nil && cluster.registry.backup?.settings.continuous == nil)
    }

    @Test func windowsStayWhileANewArchiverCannotListTheTarget() throws {
        var cluster = ModelCluster(hosts: 3)
        try cluster.archiveLog()
        let windows = [RestoreWindow(startMs: 1, endMs: 2)]
        cluster.run(2) { $0.windows = windows }
        cluster.run(1, on: "h1") { $0.lagMs = nil }
        #expect(cluster.planner.archiving.status(now: cluster.now)?.windows == windows)
        cluster.run(1, on: "h1") { _ in }
        #expect(cluster.planner.archiving.status(now: cluster.now)?.windows == [])
    }

    @Test func anotherHostTakesOverFromOneThatIsDownOrFails() throws {
        var cluster = ModelCluster(hosts: 3)
        try cluster.archiveLog()
        cluster.down = ["h0"]
        cluster.run(6)
        #expect(cluster.archiver() == "h1")
        cluster.run(1, on: "h1") { $0.failingMs = 5_000 }
        #expect(cluster.archiver() == "h1")
        cluster.run(1, on: "h1") { $0.failingMs = 25_000 }
        #expect(cluster.archiver() == "h2")
        cluster.run(1, on: "h2") { $0.failingMs = 25_000 }
        #expect(cluster.archiver() == "h1")
    }

    @Test func theLagGrowsAcrossArchiversAndNamesItsCause() throws {
        var cluster = ModelCluster(hosts: 3)
        try cluster.archiveLog()
        cluster.run(2) { _ in }
        cluster.run(20, on: "h1") { ($0.lagMs, $0.problem) = (nil, "the bucket is full") }
        #expect(cluster.planner.archiving.status(now: cluster.now)?.problems == [])
        cluster.run(20, on: "h2") { ($0.lagMs, $0.problem) = (nil, "the bucket is full") }
        let problems = cluster.planner.archiving.status(now: cluster.now)?.problems
        #expect(problems?.map(\.text) == ["the archived log is 41 s behind: h2:5000: the bucket is full"])
    }

    @Test(arguments: [false, true]) func aDissolvedGroupStaysUntilItsLogIsArchived(targetFails: Bool) throws {
        var cluster = ModelCluster(hosts: 3)
        try cluster.registry.apply(.setGroups(minimum: 2))
        cluster.run(60)
        try cluster.archiveLog()
        try cluster.registry.apply(.setGroups(minimum: nil))
        cluster.run(120) { $0.positions = [100: 1, 101: 1] }
        #expect(cluster.map.groups.count == 1 && cluster.registry.groups.count == 3)
        let kept = Array(cluster.map.groups.keys)
        if targetFails { cluster.run(320) } else { cluster.run(10) { $0.positions = [kept[0]: 1] } }
        #expect(cluster.registry.groups.map(\.gid) == [.controller] + kept)
    }

    @Test func theOnlyReplicaWithUnarchivedEntriesStays() throws {
        var cluster = ModelCluster(hosts: 1, replicas: 1)
        try cluster.archiveLog()
        cluster.adjust = { status, _ in status.firstIndex = status.id == 0 ? 2 : 50 }
        cluster.add()
        try cluster.registry.apply(.drain(host: "h0"))
        cluster.run(60, on: "h1") { $0.positions = [.controller: 49, 100: 48] }
        #expect(cluster.registry.replicas(on: "h0").filter(\.state.runs).map(\.gid) == [100])
        cluster.run(20, on: "h1") { $0.positions = [.controller: 49, 100: 49] }
        #expect(cluster.registry.replicas(on: "h0").filter(\.state.runs).isEmpty)
    }
}
