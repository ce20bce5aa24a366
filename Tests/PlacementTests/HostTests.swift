import FlotillaPlacement
import Testing

@Suite struct HostTests {
    @Test func admissionRefusesCopiesAndConflicts() throws {
        var registry = HostRegistry(id: "test", settings: .init())
        var report = HostReport(id: "a", address: "db1:5000", zone: "")
        report.starts = 2
        #expect(registry.admit(report) == nil)
        let before = registry
        (report.starts, report.isStarting) = (1, true)
        for (refused, cause) in [
            (report, "outdated copy"), (HostReport(id: "a", address: "db2:5000", zone: ""), "belongs to db1:5000"),
            (HostReport(id: "b", address: "db1:5099", zone: ""), "overlap"),
            (HostReport(id: "b", address: "127.0.0.1:5000", zone: ""), "loopback"),
            (HostReport(id: "b", address: "db2:5000", zone: "a\nb"), "--zone"),
        ] { #expect(registry.admit(refused)?.contains(cause) == true) }
        #expect(registry == before)
        report.starts = 2
        try registry.apply(.remove(host: "db1"))
        #expect(registry.admit(report)?.contains("removed") == true)
    }

    @Test(arguments: [ManagedReplica.State.initial, .joining, .member])
    func lostDirectoryNeverStartsEmpty(state: ManagedReplica.State) {
        var supervision = ReplicaSupervision()
        #expect(supervision.next(state, hasDirectory: false, hadDirectory: state != .member, now: 0) == nil)
        #expect(supervision.condition == .failed)
    }

    @Test func onlyDeletableDirectoriesAreDeleted() {
        var supervision = ReplicaSupervision()
        let states: [ManagedReplica.State?] = [nil, .retired, .deletable, .member, .deletable]
        let steps = states.map { supervision.next($0, hasDirectory: true, hadDirectory: true, now: 0) }
        #expect(steps == [nil, nil, .delete, .start(bootstraps: false), .stop])
    }

    @Test(arguments: [true, false]) func failedFsyncPreventsARestart(isPermanent: Bool) {
        var supervision = ReplicaSupervision()
        supervision.failed("", isPermanent: isPermanent, now: 0)
        #expect((supervision.condition == .failed) == isPermanent)
        #expect((supervision.next(.member, hasDirectory: true, hadDirectory: true, now: 60_000) == nil) == isPermanent)
    }
}
