import FlotillaSimulator
import FlotillaTestTraits
import Testing

@Suite struct RedisScenarioTests {
    private static let bulkEvents: [RedisCounts.Event] = [
        .largeRemovals, .partialFlushes, .partialPrefixDeletes, .partialExpiries, .partialTrims, .refusedDeletes,
    ]

    private static let pauseEvents: [RedisCounts.Event] = [.abandonedWrites, .longPauses, .pausesWithHeldBatch]

    private func run(_ seed: UInt64, scenario: String = "redis", trace: ((String) -> Void)? = nil) -> World.Report {
        var options = World.Options(seed: seed)
        _ = options.use(scenario: scenario)
        let report = World.run(options, trace: trace)
        #expect(report.violation == nil, "seed \(seed)")
        return report
    }

    @Test(.sweep) func thirtySeedsPassAndReachEveryPath() {
        var total = run(1)
        for seed in UInt64(2)...30 { total.add(run(seed)) }
        // Few seeds retry a script past an expiry.
        total.add(run(43))
        #expect(
            RedisCounts.Event.allCases.filter {
                total.redis[$0] == 0 && $0 != .lost
                    && !(WatchScenarioTests.events + Self.bulkEvents + Self.pauseEvents).contains($0)
            } == [])
        #expect(total.moves > 0 && total.blockingPops > 0 && total.finalizedUnderFaults > 0)
    }

    @Test(.sweep) func trustDuringASnapshotInstallSpreadsNoDamage() { #expect(run(11_000_047).violation == nil) }

    @Test(.sweep) func bulkDeletesPassAndReachTheirLimits() {
        var total = run(1, scenario: "bulk-deletes")
        var missing: [RedisCounts.Event] { Self.bulkEvents.filter { total.redis[$0] == 0 } }
        for seed in UInt64(2)...30 where seed <= 10 || !missing.isEmpty {
            total.add(run(seed, scenario: "bulk-deletes"))
        }
        #expect(missing == [] && total.moves > 0)
    }

    @Test(.sweep) func pausedGatewaysSendNoLateWrite() {
        var total = run(1, scenario: "paused-gateway")
        for seed in UInt64(2)...6 { total.add(run(seed, scenario: "paused-gateway")) }
        #expect(Self.pauseEvents.filter { total.redis[$0] == 0 } == [])
    }

    @Test(.optimizedOnly) func theSameSeedGivesTheSameTrace() {
        var traces: [[String]] = [[], []]
        for index in traces.indices { _ = run(3) { traces[index].append($0) } }
        #expect(traces[0].count > 1_000 && zip(traces[0], traces[1]).first { $0 != $1 } == nil)
    }

    /// One connection has sent `SET k a`, `GET k` and `SET k b`. Steps: `!` executed, `-` refused, `=` replied.
    @Test(arguments: [
        ("0! 2! 0=OK 1=a 2=OK", "passes"), ("0! 0!", "twice"), ("2! 0!", "same connection"),
        ("0! 0-", "reported as not"),
        ("0- 0!", "no effect"), ("0=OK", "was not executed"), ("0! 0=a", "instead of"),
        ("0! 0=OK 1=nil", "not linearizable"), ("0! 2! 0=OK 1=b 2=OK", "overtaken"),
    ]) func theCheckerRejectsWrongHistories(steps: String, verdict: String) {
        var (history, found) = (RedisHistory(), "passes")
        for words in [["SET", "k", "a"], ["GET", "k"], ["SET", "k", "b"]] {
            history.sent([words], on: 0, isWrite: words.count == 3)
        }
        do throws(RedisHistory.Violation) {
            for step in steps.split(separator: " ") {
                let id = Int(step.prefix(1)) ?? 0
                switch step.last {
                case "!": try history.executed(id)
                case "-": try history.refused(id)
                default: try history.replied(id, [String(step.dropFirst(2))])
                }
            }
        } catch { found = error.sentence }
        #expect(found.contains(verdict))
    }
}
