import Engines
import FlotillaBench
import Foundation
import Testing

/// One call of 1,000 keys per round.
private func result(_ cell: Cell, _ subject: SubjectName, milliseconds: [UInt64]) -> CellResult {
    let rounds = milliseconds.map { time in
        var round = RoundResult()
        round.latencies.record(time * 1_000_000)
        (round.keys, round.busyNanoseconds) = (1_000, time * 1_000_000)
        (round.userBytes, round.syscallBytes, round.loadedDiskBytes) = (1, time, 1 << 20)
        return round
    }
    return CellResult(cell, subject, rounds)
}

@Suite struct RankingTests {
    private func rank(_ estimates: Estimate..., higherIsBetter: Bool = true) -> Ranking? {
        Ranking(zip(["a", "b", "c"], estimates).map(Ranking.Entry.init), higherIsBetter: higherIsBetter)
    }

    @Test func theMarginIsOverTheRunnerUp() throws {
        let high = try #require(rank(Estimate(10), Estimate(60), Estimate(20)))
        #expect(high.best == ["b"] && high.runnerUp == "c" && high.factor == 3)
        let low = try #require(rank(Estimate(10), Estimate(60), Estimate(20), higherIsBetter: false))
        #expect(low.best == ["a"] && low.runnerUp == "c" && low.factor == 2)
    }

    @Test func overlappingRoundsTie() {
        let leader = Estimate(100, rounds: [80, 120])
        #expect(rank(leader, Estimate(70, rounds: [60, 80]), Estimate(50, rounds: [40, 65]))?.best == ["a", "b"])
        #expect(rank(leader, Estimate(70, rounds: [60, 79]))?.best == ["a"])
        #expect(rank(leader, Estimate(90))?.factor == nil)
    }

    @Test func aWideSpreadDoesNotPassABetterEngine() {
        let ranking = rank(Estimate(9), Estimate(23, rounds: [8, 30]), Estimate(13), higherIsBetter: false)
        #expect(ranking?.best == ["a"] && ranking?.runnerUp == "c")
    }

    @Test func otherProgramsOnOurCoresCauseAWarning() {
        func load(busy: Int, own: Int) -> MachineLoad {
            let cores = (0...4).map { "cpu\($0) \($0 == 2 ? 9 * busy : busy) 0 0 0 0 0 0 0 0 0\n" }
            return MachineLoad(stat: cores.joined(), status: "Cpus_allowed_list:\t0-1,3-4\n", own: own)
        }
        var measured = result(Cell(workload: .get, valueBytes: 16), SubjectName(.lmdb), milliseconds: [1])
        for (own, warns) in [(390, false), (200, true)] {
            measured.foreignLoad = load(busy: 100, own: own).foreignShare(since: load(busy: 0, own: 0))
            let report = BenchReport(environment: [:], results: [measured])
            #expect(report.warnings.isEmpty != warns)
            for text in [TableOutput.render(report), HTMLReport(report).text] {
                #expect(text.contains("Warning: other programs used up to 50 %") == warns)
            }
        }
    }

    @Test func nearlyEqualValuesTie() {
        #expect(rank(Estimate(100), Estimate(99), Estimate(97))?.best == ["a", "b"])
    }

    @Test func anUnmeasuredValueDoesNotWin() {
        #expect(rank(Estimate(0), Estimate(2), higherIsBetter: false) == nil)
        #expect(rank() == nil)
    }

    @Test func reportsBeginWithTheResultOfTypicalCells() {
        let typical = Cell(workload: .write, valueBytes: 16, batch: 32, isSynced: true)
        let others = [
            Cell(workload: .write, valueBytes: 16, batch: 32, isSynced: false),
            Cell(workload: .write, valueBytes: 16, batch: 1, isSynced: true), Cell(workload: .transfer, valueBytes: 16),
        ]
        let results = (others + [typical]).flatMap { cell in
            [
                result(cell, SubjectName(.rocksdb), milliseconds: cell == typical ? [9, 11] : [80, 80]),
                result(cell, SubjectName(.lmdb), milliseconds: [20, 20]),
                result(cell, SubjectName(.sqlite, isRaw: true), milliseconds: [1, 1]),
                result(cell, SubjectName(.memory), milliseconds: [1, 1]),
            ]
        }
        let report = BenchReport(environment: [:], results: results)
        #expect(
            report.summary.map(\.measure) == [
                "Write throughput", "Write p99", "Disk space", "Bytes written", "Migration time",
            ])
        #expect(
            report.summary.map(\.ranking.best) == [
                ["rocksdb"], ["rocksdb"], ["rocksdb", "lmdb"], ["rocksdb"], ["lmdb"],
            ])
        #expect(TableOutput.render(report).hasPrefix("RESULT"))
        for text in [TableOutput.render(report), HTMLReport(report).text] {
            for part in ["2.00 × lmdb", "75 % below rocksdb", "100,000", "(90,909–111,111)"] {
                #expect(text.contains(part))
            }
        }
    }
}

@Suite struct BaselineTests {
    private let cell: Cell = Cell(workload: .get, valueBytes: 256)
    /// Has the fields of release 0.2.0.
    private let released: String = """
        {"environment": {"cores": "2", "keys": "1000 × 256 B"}, "results": [{"access": "wrapped", "anonymousBytes": 1,
        "calls": 2, "callsPerSecond": 50, "cpuMillisecondsPerThousand": 4.4, "diskBytes": 1, "engine": "lmdb",
        "figures": [], "keys": 2000, "keysPerSecond": 50000, "keysPerSecondMax": 60000, "keysPerSecondMin": 40000,
        "p50Microseconds": 2.6, "p999Microseconds": 30000, "p99Microseconds": 20000, "rounds": 2, "valueBytes": 256,
        "workload": "get"}]}
        """

    @Test(arguments: [(UInt64(10), "better"), (17, "tie"), (40, "worse")])
    func comparesWithAReleasedResult(milliseconds: UInt64, outcome: String) throws {
        let results = [EngineName.lmdb, .sqlite].map {
            result(cell, SubjectName($0), milliseconds: [milliseconds, milliseconds + 4])
        }
        let report = BenchReport(
            environment: ["cores": "8", "keys": "1000 × 256 B", "date": "today"], results: results,
            baseline: try Baseline(json: Array(released.utf8)))
        #expect(report.baseline?.rows.map(\.keysPerSecond.outcome.rawValue) == [outcome])
        #expect(report.baseline?.rows.map(\.p99Microseconds.outcome.rawValue) == [outcome])
        #expect(report.baseline?.warnings == ["the baseline differs in cores: 2, now 8"])
    }

    @Test func engineOptionsAreComparedWithoutAWarning() throws {
        let results = [result(cell, SubjectName(.lmdb), milliseconds: [3, 4])]
        let baseline = try Baseline(
            json: Array(JSONOutput.render(BenchReport(environment: [:], results: results)).utf8))
        let report = BenchReport(environment: ["engine options": "readahead=1"], results: results, baseline: baseline)
        #expect(report.baseline?.engineOptions == "default, now readahead=1" && report.baseline?.warnings == [])
    }

    @Test func aResultTiesWithItself() throws {
        let results = [result(cell, SubjectName(.lmdb), milliseconds: [3, 4])]
        let json = try JSONOutput.render(BenchReport(environment: [:], results: results))
        let report = BenchReport(environment: [:], results: results, baseline: try Baseline(json: Array(json.utf8)))
        #expect(report.baseline?.rows.map(\.keysPerSecond.outcome) == [.tie])
    }

    @Test func unusableBaselinesAreRefused() throws {
        for text in ["", "[]", String(released.dropLast()), released.replacing("50000", with: "1e300")] {
            #expect(throws: (any Error).self) { try Baseline(json: Array(text.utf8)) }
        }
        let baseline = try Baseline(json: Array(released.utf8))
        var plan = BenchPlan()
        try baseline.requireOverlap(with: plan)
        plan.valueSizes = [16]
        #expect(throws: (any Error).self) { try baseline.requireOverlap(with: plan) }
    }
}

@Suite struct TimelineTests {
    @Test func aStallLeavesEmptySlices() {
        var timeline = Timeline(start: 0, seconds: 1)
        for milliseconds: UInt64 in [10, 20, 350, 400] { timeline.record(keys: 5, at: milliseconds * 1_000_000) }
        #expect(timeline.keysPerSecond == [100, 0, 0, 50])
        #expect(TimelinePlot.sparkline(timeline.keysPerSecond) == "█__▅")
        timeline.record(keys: 1, at: .max)
        #expect(timeline.keysPerSecond.count == 400)
    }

    @Test func aShortStallSurvivesDownsampling() {
        #expect(TimelinePlot.sparkline((0..<1_000).map { $0 == 7 ? 0 : 9 }).hasPrefix("_██"))
    }
}
