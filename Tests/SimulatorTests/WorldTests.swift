import FlotillaSimulator
import FlotillaTestTraits
import Foundation
import Synchronization
import Testing

/// A whole cluster: one seed is one history, the checks hold, and bugs above Raft that are put back are found.
@Suite struct WorldTests {
    private static func trace(_ seed: UInt64) -> [String] {
        let lines = Mutex<[String]>([])
        _ = World.run(World.Options(seed: seed)) { line in lines.withLock { $0.append(line) } }
        return lines.withLock { $0 }
    }

    /// These tests share out seeds 1 to 150, so scripts/test does not run them again.
    private static func checkedRun(_ seed: UInt64) -> World.Report {
        let report = World.run(World.Options(seed: seed))
        #expect(report.violation == nil, "seed \(seed): \(report.violation ?? "")")
        return report
    }

    @Test(.optimizedOnly) func theSameSeedGivesTheSameTrace() {
        let first = Self.trace(3)
        #expect(first.count > 1_000)
        #expect(first == Self.trace(3))
        #expect(first != Self.trace(4))
    }

    @Test(.sweep, arguments: UInt64(1)...30) func theChecksHold(seed: UInt64) {
        let report = Self.checkedRun(seed)
        #expect(report.elections > 0 && report.answered > 0 && report.executed > 0)
    }

    /// A seed's remainder modulo 6 selects the initial version. The arguments have versions 2 and 5, 5 and 3, and 4.
    @Test(.sweep, arguments: [[0, 4], [1, 3], [2, 5]] as [[UInt64]])
    func upgradesRollBackAndFinalizeUnderFaults(remainders: [UInt64]) {
        let seeds = (UInt64(2)..<42).filter { remainders.contains($0 % 6) }
        let reports = seeds.map { seed in
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "upgrade")
            return World.run(options)
        }
        #expect(reports.compactMap(\.violation) == [])
        #expect(reports.contains { $0.rollbacks > 0 && $0.finalizedUnderFaults > 0 && $0.moves > 0 })
        #expect(reports.contains { $0.enginesAllowed > 0 && $0.enginesRefused > 0 })
    }

    /// What is walked through at all: a world in which nothing happens finds nothing.
    @Test(.sweep) func fifteenSeedsMeetEverythingThatCanHappen() {
        var total = Self.checkedRun(31)
        for seed in UInt64(32)...45 { total.add(Self.checkedRun(seed)) }
        #expect(total.followerReads > 100)
        #expect(total.crashes > 0 && total.snapshots > 0 && total.changes > 0 && total.maps > 0)
        #expect(total.moves > 0 && total.resumed > 0 && total.damaged > 0)
        #expect(total.heldProposals > 0)
        #expect(total.closedExports > 0 && total.streamedExports > total.closedExports)
        #expect(total.runsWithMoves >= 9, "moves in \(total.runsWithMoves) of 15 runs")
        #expect(total.bitsFlipped > 0 && total.disksLost > 0 && total.busy > 0)
        #expect(total.unknown > 0 && total.failed > 0 && total.repeats > 0 && total.clientCrashes > 0)
    }

    @Test(.sweep) func whatIsRareHappensToo() {
        var total = Self.checkedRun(46)
        var counts: [Int] {
            [
                total.forced, total.fromFellows, total.groupsLost, total.writesLost, total.curbed, total.spilledExports,
                total.snapshotRepairs, total.splitEntries, total.copyPauses, total.clockRestarts, total.sharedFiles,
                total.followerSnapshots,
            ]
        }
        for seed in UInt64(47)...200 where seed <= 150 || counts.contains(0) { total.add(Self.checkedRun(seed)) }
        #expect(!counts.contains(0))
    }

    /// Up to 1,024 callers write into the shard that moves, onto slow disks: it arrives, again and again, and all that
    /// waits is bounded.
    @Test(.sweep, arguments: [UInt64(3)]) func aHotShardArrives(seed: UInt64) {
        var options = World.Options(seed: seed)
        let isKnown = options.use(scenario: "hot-shard")
        #expect(isKnown)
        let report = World.run(options)
        #expect(report.violation == nil, "seed \(seed): \(report.violation ?? "")")
        #expect(report.moves >= 2)
    }

    @Test(.sweep, arguments: UInt64(1)...6) func aShardIsFrozenForAMomentWhateverItsSize(seed: UInt64) {
        var options = World.Options(seed: seed)
        let isKnown = options.use(scenario: "long-copy")
        let report = World.run(options)
        #expect(isKnown && report.violation == nil, "seed \(seed): \(report.violation ?? "")")
    }

    @Test func aScenarioThatNobodyKnowsIsRefused() {
        var options = World.Options(seed: 1)
        let isKnown = options.use(scenario: "cold-shard")
        #expect(!isKnown && options.scenario == nil)
    }

    /// What another line of defence makes harmless is not found, and says so.
    @Test(.sweep, arguments: World.Plant.allCases.filter { $0.description.defence != nil })
    func aPlantThatChangesNoHistoryIsNotFound(plant: World.Plant) {
        for seed in UInt64(1)...5 {
            #expect(World.run(World.Options(seed: seed, plant: plant)).violation == nil)
        }
    }

    /// For whoever looks for a smaller run that fails alike.
    @Test func aRunCanBeMadeSmallerAndStaysTheSameEachTime() {
        var options = World.Options(seed: 46)
        options.clientsMax = 1
        options.groupsMax = 1
        options.faultsMax = 3
        options.actionsMax = 2
        options.faultyTime = 4_000
        let report = World.run(options)
        #expect(report.violation == nil && report.moves == 0 && report.crashes <= 3)
        #expect(report.virtualTime == 12_000)
        #expect(World.run(options).summary == report.summary)
    }

    /// One of the first seeds finds each, for the right reason: which of them it is shifts with every change of what
    /// the cluster does, so a single seed would be a test of the dice. (One ends the process that runs it, and
    /// four may take hundreds: `scripts/check injected-bugs` has them.)
    @Test(
        .sweep,
        arguments: World.Plant.allCases.filter {
            $0.description.defence == nil
                && ![
                    .goesBackForOldTries, .earlierRoundsCount, .servesByOldMap, .forgetsTimeShift, .givenUpTargetStays,
                ]
                .contains($0)
        })
    func aPlantedBugIsFound(plant: World.Plant) {
        var others: [String] = []
        for seed in UInt64(1)...200 {
            guard let violation = World.run(World.Options(seed: seed, plant: plant)).violation else { continue }
            if plant.description.isReason(for: violation) { return }
            others.append("seed \(seed): \(violation)")
        }
        Issue.record("\(plant.rawValue): not found for its reason within 200 seeds, found otherwise: \(others)")
    }

    @Test func aRunThatWasMadeSmallIsRepeated() {
        var options = World.Options(seed: 3)
        for text in ["clients=1", "groups=1", "faults=2", "actions=0", "faulty-time=3000"] {
            let isKnown = Reduction(text: text).map { options.reduce($0) }
            #expect(isKnown == true, "\(text)")
        }
        #expect(
            options.reductions.map(\.text) == ["clients=1", "groups=1", "faults=2", "actions=0", "faulty-time=3000"])
        #expect(World.run(options).violation == nil)
    }

    /// The machines and shells on what production has under them: one seed is the same history on each engine.
    @Test(.optimizedOnly, arguments: ["rocksdb", "lmdb", "sqlite"]) func theChecksHoldOnARealEngine(engine: String)
        throws
    {
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent("flotilla-world-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var options = World.Options(seed: 5)
        options.faultyTime = 4_000
        let disks = try #require(RealDisks(engine: engine, path: directory))
        _ = options.use(disks)
        let report = World.run(options)
        #expect(report.violation == nil, "\(engine): \(report.violation ?? "")")
        #expect(report.answered > 0 && report.executed > 0)
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory).isEmpty)
    }
}
