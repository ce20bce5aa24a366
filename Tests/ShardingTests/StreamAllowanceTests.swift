import FlotillaSharding
import Testing

/// New data is refused below 48 MiB of free space.
@Suite struct StreamAllowanceTests {
    private func closes(from start: Int, to end: Int, isBackup: Bool = false, isStalled: Bool = false) -> Bool {
        var gauge = SpaceGauge(headroomBytes: 0)
        let allowance = StreamAllowance(freeBytes: start << 20, gauge, yieldsToWrites: isBackup)
        let level = gauge.report(SpaceGauge.Sample(freeBytes: end << 20), applied: 0).level
        return allowance.isExceeded(freeBytes: end << 20, level: level, isStalled: isStalled)
    }

    @Test func onlyABackupEndsBeforeWritesAreRefused() {
        #expect(!closes(from: 148, to: 80, isBackup: true))
        #expect(closes(from: 148, to: 70, isBackup: true))
        #expect(!closes(from: 148, to: 40))
    }

    @Test(arguments: [true, false]) func fullDiskStreamsUntilDeletesNeedTheSpace(isBackup: Bool) {
        #expect(!closes(from: 48, to: 35, isBackup: isBackup))
        #expect(!closes(from: 20, to: 18, isBackup: isBackup))
        #expect(closes(from: 20, to: 16, isBackup: isBackup))
        #expect(closes(from: 2, to: 0, isBackup: isBackup, isStalled: true))
    }
}
