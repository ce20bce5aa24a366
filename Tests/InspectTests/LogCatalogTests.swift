import FlotillaSharding
import FlotillaTransfer
import Testing

/// Segment N is complete at time 10 × N, and was written at the controller's index N.
@Suite struct LogCatalogTests {
    private static func name(_ sequence: Int, chain: Int = 1, branch: Int = 0, parent: Int = 0, cluster: Int = 1)
        -> String
    {
        let digits = String(repeating: "0", count: 8 - "\(sequence)".count) + "\(sequence)"
        let link = sequence == chain ? 0 : 100 * parent + sequence - 1
        return "0/\(digits)-\(chain)-\(link)-\(sequence)-\(10 * sequence)-0-\(cluster)-7-\(100 * branch + sequence).log"
    }

    /// A backup that is taken just after each of these segments.
    private func catalog(_ names: [String], bases: [UInt64], sizes: [String: UInt64] = [:]) -> LogCatalog {
        LogCatalog(
            files: Dictionary(uniqueKeysWithValues: names.map { ($0, 7) }).merging(sizes) { $1 },
            bases: bases.map { LogBase(name: "\($0)", time: 10 * $0 + 5, controllerIndex: $0 + 1) }, clusterID: [1])
    }

    private func chain(_ sequences: some Sequence<Int>, root: Int = 1) -> [String] {
        sequences.map { Self.name($0, chain: root) }
    }

    @Test func aPlanStartsAtTheNewestBackupAndReadsNoMoreThanItNeeds() {
        let catalog = catalog(chain(1...9), bases: [1, 4])
        #expect(catalog.windows == [RestoreWindow(startMs: 15, endMs: 90)])
        for (time, base, segments) in [(15, "1", [2]), (44, "1", [2, 3, 4, 5]), (45, "4", [5]), (60, "4", [5, 6])]
            as [(UInt64, String, [UInt64])]
        {
            let plan = catalog.plan(.time(time))
            #expect(plan?.base.name == base && plan?.segments.map(\.sequence) == segments)
        }
        #expect(catalog.plan(.latest)?.time == 90)
        #expect(catalog.plan(.time(14)) == nil && catalog.plan(.time(91)) == nil)
    }

    @Test func latestUsesABackupOfAGroupWhoseClockIsAhead() {
        let names = chain(1...6).map { $0.replacing("0-0-1-7-", with: "0-9000-1-7-") }
        let catalog = LogCatalog(
            files: Dictionary(uniqueKeysWithValues: names.map { ($0, 7) }),
            bases: [LogBase(name: "ahead", time: 8_000, controllerIndex: 4)], clusterID: [1])
        #expect(catalog.windows.isEmpty && catalog.plan(.time(50)) == nil)
        #expect(catalog.plan(.latest)?.segments.map(\.sequence) == [4, 5, 6])
    }

    @Test func aBackupFromBeforeTheChainHasNoWindow() {
        #expect(catalog(chain(3...9, root: 3), bases: [2]).windows == [])
    }

    @Test func aMissingOrTruncatedSegmentEndsTheWindow() {
        let later = RestoreWindow(startMs: 75, endMs: 90)
        #expect(
            catalog(chain([1, 2, 3, 5, 6, 7, 8, 9]), bases: [1, 7]).windows
                == [RestoreWindow(startMs: 15, endMs: 30, endedBy: "segment 4 is missing"), later])
        for (sizes, problem) in [([Self.name(4): 6], "truncated"), ([Self.name(4) + ".damaged": 0], "damaged")]
            as [([String: UInt64], String)]
        {
            let cause = "the segment \(Self.name(4).dropFirst(2)) is \(problem)"
            #expect(
                catalog(chain(1...9), bases: [1, 7], sizes: sizes).windows
                    == [RestoreWindow(startMs: 15, endMs: 30, endedBy: cause), later])
        }
    }

    @Test func anotherClustersSegmentFillsNoHole() {
        let names = chain([1, 2, 3, 5]) + [Self.name(4, cluster: 2), "0/notes.txt"]
        #expect(catalog(names, bases: [1]).windows.map(\.endMs) == [30])
    }

    @Test func overlappingUploadsGiveOneHistory() {
        let late = [Self.name(3, branch: 1), Self.name(4, branch: 1, parent: 1)]
        let catalog = catalog(chain(1...6) + late, bases: [1])
        #expect(catalog.windows == [RestoreWindow(startMs: 15, endMs: 60)])
        #expect(catalog.plan(.latest)?.segments.map(\.path) == chain(2...6))
    }

    @Test func anAbandonedBranchIsNoMissingSegment() {
        // It has more segments, but ends at an earlier time.
        let branch = ["0/00000003-1-2-3-21-0-1-7-103.log", "0/00000004-1-103-4-22-0-1-7-104.log"]
        let catalog = catalog(chain(1...3) + branch + chain(5...9, root: 5), bases: [1, 5])
        #expect(catalog.windows.map(\.endedBy) == ["the log has a gap", nil])
    }

    @Test func aNewChainEndsTheWindow() {
        let catalog = catalog(chain(1...3) + chain(4...9, root: 4), bases: [1, 5])
        #expect(catalog.windows.map { [$0.startMs, $0.endMs] } == [[15, 30], [55, 90]])
        #expect(catalog.windows.map(\.endedBy) == ["the log has a gap", nil])
        #expect(catalog.plan(.time(40)) == nil)
    }

    @Test func segmentsGoWithTheLastBackupThatNeedsThem() {
        func obsolete(_ names: [String], bases: [UInt64]) -> [UInt64] {
            catalog(names, bases: bases).obsolete.map(\.sequence)
        }
        #expect(obsolete(chain(1...9), bases: []) == [])
        #expect(obsolete(chain(1...9), bases: [2, 6]) == [1])
        #expect(obsolete(chain(1...9), bases: [6]) == [1, 2, 3, 4, 5])
        // The missing segment may come back.
        #expect(obsolete(chain([1, 2, 4, 5, 6, 7]), bases: [1, 6]) == [])
        #expect(obsolete(chain([1, 2, 4, 5, 6, 7]), bases: [6]) == [1, 2, 4, 5])
        let two = chain(1...3) + chain(4...9, root: 4)
        #expect(obsolete(two, bases: [1]) == [])
        #expect(obsolete(two, bases: [1, 6]) == [4, 5])
        #expect(obsolete(two, bases: [6]) == [1, 2, 3, 4, 5])
    }
}
