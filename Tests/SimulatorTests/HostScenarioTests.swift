import FlotillaSimulator
import Testing

@Suite struct HostScenarioTests {
    @Test func plannerHealsLostHostsAndZones() {
        let reports = (UInt64(1)...20).map { seed in
            var options = World.Options(seed: seed)
            _ = options.use(scenario: "hosts")
            return World.run(options)
        }
        #expect(reports.compactMap(\.violation) == [])
        for count in [\World.Report.hostsLost, \.zonesLost, \.disksLost, \.replicasDeleted, \.moves] {
            #expect(reports.contains { $0[keyPath: count] > 0 })
        }
    }
}
