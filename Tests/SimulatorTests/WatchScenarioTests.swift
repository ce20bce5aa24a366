import FlotillaSimulator
import FlotillaTestTraits
import Testing

@Suite struct WatchScenarioTests {
    static let events: [RedisCounts.Event] = [
        .watchEvents, .expireEvents, .listedKeys, .resumedWatches, .expiredWatches, .locks, .overwrittenEvents,
    ]

    private func run(_ seed: UInt64, trace: ((String) -> Void)? = nil) -> World.Report {
        var options = World.Options(seed: seed)
        _ = options.use(scenario: "watch")
        let report = World.run(options, trace: trace)
        #expect(report.violation == nil, "seed \(seed)")
        return report
    }

    @Test(.sweep) func watchersGetTheCommittedHistory() {
        var total = run(1)
        for seed in UInt64(2)...18 { total.add(run(seed)) }
        #expect(Self.events.filter { total.redis[$0] == 0 } == [] && total.moves > 0)
    }

    @Test(.optimizedOnly) func theSameSeedGivesTheSameTrace() {
        var traces: [[String]] = [[], []]
        for index in traces.indices { _ = run(6) { traces[index].append($0) } }
        #expect(traces[0].count > 1_000 && zip(traces[0], traces[1]).first { $0 != $1 } == nil)
    }
}
