import FlotillaSimulator
import FlotillaTestTraits
import Testing

@Suite struct HostScenarioTests {
    @Test(.sweep) func plannerHealsLostHostsAndZones() {
        let reports = (UInt64(1)...20).map { seed in
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "hosts")
            return World.run(options)
        }
        #expect(reports.compactMap(\.violation) == [])
        let counts: [KeyPath<World.Report, Int>] = [
            \.hostsLost, \.zonesLost, \.disksLost, \.replicasDeleted, \.moves, \.conversions, \.backupsExpired,
            \.silentlyDamaged, \.repairs, \.hostsFilled,
        ]
        for count in counts { #expect(reports.contains { $0[keyPath: count] > 0 }) }
    }

    @Test(.sweep) func clustersGrowAndShrinkOnUnequalDisks() {
        var missing: [KeyPath<World.Report, Int>] = [\.movesBySize, \.groupsDissolved, \.compactions, \.hostsMoved]
        for seed in UInt64(3)...30 where seed <= 8 || !missing.isEmpty {
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "growth")
            let report = World.run(options)
            #expect(report.violation == nil, "seed \(seed)")
            missing.removeAll { report[keyPath: $0] > 0 }
        }
        #expect(missing.isEmpty)
    }

    @Test(.sweep) func consistentBackupsShowOneInstantOfTheClientsHistory() {
        let reports = (UInt64(3)...10).map { seed in
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "backup")
            return World.run(options)
        }
        #expect(reports.compactMap(\.violation) == [])
        let counts: [KeyPath<World.Report, Int>] = [
            \.cuts, \.cutsRefused, \.moves, \.crashes, \.backupsLost, \.backupsReadBack,
        ]
        for count in counts { #expect(reports.contains { $0[keyPath: count] > 0 }) }
    }

    @Test(.sweep) func theArchivedLogRestoresTheClientsHistory() {
        var missing: [KeyPath<World.Report, Int>] = [\.basesReplayed, \.restoresInMigrations, \.logGaps, \.forced]
        for seed in UInt64(3)...40 where seed <= 12 || !missing.isEmpty {
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "archived-log")
            let report = World.run(options)
            #expect(report.violation == nil, "seed \(seed)")
            missing.removeAll { report[keyPath: $0] > 0 }
        }
        #expect(missing.isEmpty)
    }

    @Test(.sweep) func stalledVoterIsReplacedBesideUnverifiedSnapshots() {
        // Few seeds need the stalled voter for a verification.
        let reports = (Array(UInt64(1)...8) + [19]).map { seed in
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "stalled-voter")
            return World.run(options)
        }
        #expect(reports.compactMap(\.violation) == [])
        #expect(reports.contains { $0.stalledVotersRemoved > 0 })
        #expect(reports.contains { $0.stalledVotersNeeded > 0 })
    }

    @Test(.sweep) func wipingAHostWheneverAllAreReadyLosesNothing() {
        var outdatedCopies = 0
        for seed: UInt64 in [3, 5, 6, 8] {
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "rolling-wipe")
            let report = World.run(options)
            #expect(report.violation == nil && report.hostsLost >= 2)
            outdatedCopies += report.outdatedCopies
        }
        #expect(outdatedCopies > 0)
    }

    @Test(.sweep) func forcedRecoveryLosesOnlyWritesThatTheSurvivorMissed() {
        var runsWithLosses = 0
        for seed in UInt64(12)...40 where runsWithLosses < 3 {
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "host-recovery")
            let report = World.run(options)
            #expect(report.violation == nil, "seed \(seed)")
            if report.hostsLost >= 2, report.writesLost > 0 { runsWithLosses += 1 }
        }
        #expect(runsWithLosses == 3)
    }

    @Test(.optimizedOnly) func initCreatesExactlyOneCluster() {
        #expect((UInt64(1)...500).filter { InitSimulation.run(seed: $0) != nil } == [])
    }
}
