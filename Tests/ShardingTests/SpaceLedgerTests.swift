import Engines
import FlotillaSharding
import RaftLog
import Testing

@Suite struct SpaceLedgerTests {
    private let ids: [ReplicaID] = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
    private var ledger: SpaceLedger = SpaceLedger(id: ReplicaID(1))
    private var probed: [ReplicaID] { ids.filter(ledger.needsProbe) }

    /// The leader and the members without a given report have ample space.
    private mutating func measure(_ followers: [SpaceReport?], commit: LogIndex = 1, now: Milliseconds = 0) {
        ledger.mark(commit: commit, released: ledger.released, expanded: 0, voters: ids)
        let ample = SpaceReport(.normal, budgetBytes: .max, applied: commit)
        for (id, report) in zip(ids, [ample] + followers + [ample]) {
            if let report { ledger.record(report, of: id, now: now) }
        }
    }

    private func verdict(_ bytes: Int, _ kind: WriteKind = .addition) -> SpaceLedger.Verdict {
        ledger.verdict(on: WriteSize(bytes: bytes), kind)
    }

    @Test mutating func aRefusalIsReportedForAMinuteOrUntilTheWriteWouldFit() {
        let small = [SpaceReport(.normal, budgetBytes: 100, applied: 1)]
        measure(small)
        #expect(!ledger.refusesWrites)
        ledger.noteRefusal(of: WriteSize(bytes: 101))
        #expect(ledger.refusesWrites)
        measure([SpaceReport(.normal, budgetBytes: 101, applied: 1)])
        #expect(!ledger.refusesWrites)
        measure(small, now: 60_000)
        #expect(!ledger.refusesWrites)
        measure([SpaceReport(.removalsOnly, budgetBytes: 100, applied: 1)], now: 60_000)
        #expect(ledger.refusesWrites)
    }

    @Test mutating func aWriteCountsUntilTheSmallestDiskHasAppliedIt() {
        measure([SpaceReport(.normal, budgetBytes: 100, applied: 1)])
        #expect([verdict(100), verdict(101)] == [.admitted, .refused] && probed == [ids[1]])
        ledger.reserve(60)
        ledger.release(60)
        measure([SpaceReport(.normal, budgetBytes: 100, applied: 1)], commit: 2)
        #expect([verdict(40), verdict(41)] == [.admitted, .retry])
        measure([SpaceReport(.normal, budgetBytes: 80, applied: 2)], commit: 2)
        #expect(verdict(80) == .admitted)
    }

    @Test mutating func aDiskFullOfOtherFilesCountsOnlyIfTheQuorumNeedsIt() {
        let full = SpaceReport(.filledByOthers, budgetBytes: 100, applied: 1)
        measure([full])
        #expect(verdict(1) == .admitted)
        measure([full, full])
        #expect(verdict(1) == .refused)
    }

    @Test(arguments: [true, false]) mutating func aStuckOrSilentFollowerStopsCounting(isSilent: Bool) {
        let full = SpaceReport(.removalsOnly, budgetBytes: 100, applied: 1)
        for second: Milliseconds in 0...20 { measure([full], now: second * 1_000) }
        #expect(verdict(1) == .refused)
        for second: Milliseconds in 21...30 { measure([isSilent ? nil : full], commit: 2, now: second * 1_000) }
        #expect(verdict(1) == .admitted)
    }

    @Test mutating func anUnreachableFollowerStopsCountingUntilItsNextReport() {
        let small = SpaceReport(.normal, budgetBytes: 100, applied: 1)
        measure([small])
        ledger.noteUnreachable(ids[1])
        measure([nil])
        #expect(verdict(101) == .admitted)
        measure([small])
        #expect(verdict(101) == .refused)
    }

    @Test mutating func aVoterIsProbedUntilItHasMeasuredItsDisk() {
        measure([nil])
        #expect(probed == [ids[1]])
        measure([.unmeasured(isShortOfSpace: false)])
        #expect(probed == [ids[1]] && verdict(1 << 40) == .admitted)
        measure([SpaceReport(.normal, budgetBytes: .max, applied: 1)])
        #expect(probed.isEmpty)
        ledger.noteUnreachable(ids[1])
        #expect(probed == [ids[1]])
    }

    @Test mutating func aLearnersReportCountsFromItsPromotion() {
        ledger.mark(commit: 1, released: 0, expanded: 0, voters: [ids[0], ids[2]])
        ledger.record(SpaceReport(.normal, budgetBytes: 100, applied: 1), of: ids[1], now: 0)
        #expect(verdict(101) == .admitted && probed.contains(ids[1]))
        measure([nil])
        #expect(verdict(101) == .refused)
    }

    @Test mutating func replicasOnOneFileSystemShareTheBudget() {
        var report = SpaceReport(.normal, budgetBytes: 100, applied: 1)
        report.fileSystem = "one"
        measure([report, report])
        #expect([verdict(50), verdict(51)] == [.admitted, .refused])
    }

    @Test mutating func deletesAreThrottledButNeverRefused() {
        measure([SpaceReport(.deletesOnly, budgetBytes: 0, applied: 1)])
        #expect(verdict(17 << 20, .delete) == .refused)
        #expect(verdict(16 << 20, .delete) == .admitted)
        ledger.reserve(16 << 20)
        #expect(verdict(1, .delete) == .retry)
    }
}

@Suite struct SpaceGaugeTests {
    private var gauge: SpaceGauge = SpaceGauge(headroomBytes: 0)

    /// Sizes are in MiB.
    private mutating func report(free: Int, files: UInt64 = 0, reusable: UInt64 = 0, runs: [Int: Int]? = nil)
        -> SpaceReport
    {
        let engine = EngineStatistics(storageBytes: files << 20, reusableBytes: reusable << 20, isStalled: false)
        let extents = runs.map { FreeExtents(pageBytes: 4_096, runs: $0) }
        return gauge.report(SpaceGauge.Sample(freeBytes: free << 20, engine: engine, extents: extents), applied: 1)
    }

    @Test mutating func levelsFollowTheFreeSpace() {
        let levels = [48, 47, 27, 55, 56].map { report(free: $0, files: UInt64(100 - $0)).level }
        #expect(levels == [.normal, .removalsOnly, .deletesOnly, .removalsOnly, .normal])
        #expect(report(free: 27, files: 44).level == .filledByOthers)
    }

    @Test mutating func freePagesCountForTheRowsThatFitIntoThem() {
        #expect(report(free: 40, runs: [2: 16_000]).rowBytesMax == 8_192)
        #expect(report(free: 40, runs: [32_000: 1]).rowBytesMax == nil)
        #expect(report(free: 10, runs: [2: 16_000]).level != .normal)
    }

    @Test mutating func onlyNearlyEmptyFilesOnAFullDiskAreRewritten() {
        for (free, reusable, rewrites): (Int, UInt64, Bool) in [(40, 990, true), (40, 900, false), (500, 990, false)] {
            _ = report(free: free, files: 1_000, reusable: reusable)
            #expect(gauge.wantsRewrite == rewrites)
        }
    }

    @Test func aCompactionThatFreedNothingDelaysTheNext() {
        var backoff = CompactionBackoff()
        backoff.record(freedBytes: 1_000, start: 0, end: 1_000)
        #expect([5_000, 6_000].map { backoff.allows(at: $0, isUrgent: true) } == [false, true])
        #expect([200_000, 201_000].map { backoff.allows(at: $0, isUrgent: false) } == [false, true])
        backoff.record(freedBytes: 10 << 20, start: 6_000, end: 7_000)
        #expect(backoff.allows(at: 7_000, isUrgent: false))
    }

    @Test mutating func reusablePagesNeedSpaceForTheWAL() {
        #expect(report(free: 40, reusable: 1_000).budgetBytes == 10 << 20)
        #expect(report(free: 20, reusable: 1_000).level != .normal)
    }
}
