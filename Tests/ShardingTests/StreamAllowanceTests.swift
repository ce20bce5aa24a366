import Engines
import FlotillaSharding
import Testing

/// New data is refused below 48 MiB of free space.
@Suite struct StreamAllowanceTests {
    private func closes(from start: Int, to end: Int, isBackup: Bool = false, isStalled: Bool = false) -> Bool {
        var gauge = SpaceGauge(headroomBytes: 0)
        var sample = SpaceGauge.Sample(freeBytes: start << 20)
        _ = gauge.report(sample, applied: 0)
        let allowance = StreamAllowance(gauge, yieldsToWrites: isBackup)
        (sample.freeBytes, sample.isStalled) = (end << 20, isStalled)
        _ = gauge.report(sample, applied: 0)
        return allowance.isExceeded(by: gauge)
    }

    @Test func onlyABackupEndsBeforeWritesAreRefused() {
        #expect(!closes(from: 148, to: 80, isBackup: true))
        #expect(closes(from: 148, to: 70, isBackup: true))
        #expect(!closes(from: 148, to: 40))
    }

    @Test func pendingGrowthCountsAsTheEnginesOwnFiles() {
        var gauge = SpaceGauge(headroomBytes: 0)
        var sample = SpaceGauge.Sample(freeBytes: 148 << 20, engine: .init(storageBytes: 0, isStalled: false))
        _ = gauge.report(sample, applied: 0)
        let (backup, rebuild) = (
            StreamAllowance(gauge, yieldsToWrites: true), StreamAllowance(gauge, yieldsToWrites: false)
        )
        sample.pendingBytes = 78 << 20
        #expect(gauge.report(sample, applied: 0).level == .normal)
        #expect(backup.isExceeded(by: gauge) && !rebuild.isExceeded(by: gauge))
        sample.pendingBytes = 130 << 20
        #expect(gauge.report(sample, applied: 0).level == .deletesOnly)
        #expect(rebuild.isExceeded(by: gauge))
    }

    @Test(arguments: [true, false]) func fullDiskStreamsUntilDeletesNeedTheSpace(isBackup: Bool) {
        #expect(!closes(from: 48, to: 35, isBackup: isBackup))
        #expect(!closes(from: 20, to: 18, isBackup: isBackup))
        #expect(closes(from: 20, to: 16, isBackup: isBackup))
        #expect(closes(from: 2, to: 0, isBackup: isBackup, isStalled: true))
    }

    @Test(arguments: [true, false], [true, false])
    func onlyARebuildOutlastsAStallThatPrecedesIt(isRebuild: Bool, wasStalled: Bool) {
        var gauge = SpaceGauge(headroomBytes: 0)
        var sample = SpaceGauge.Sample(freeBytes: 0)
        sample.isStalled = wasStalled
        _ = gauge.report(sample, applied: 0)
        let allowance = StreamAllowance(gauge, yieldsToWrites: false, isRebuild: isRebuild)
        sample.isStalled = true
        _ = gauge.report(sample, applied: 0)
        #expect(allowance.isExceeded(by: gauge) == !(isRebuild && wasStalled))
        for isStalled in [false, true] {
            sample.isStalled = isStalled
            _ = gauge.report(sample, applied: 0)
        }
        #expect(allowance.isExceeded(by: gauge), "the stream may have caused the second stall")
    }
}
