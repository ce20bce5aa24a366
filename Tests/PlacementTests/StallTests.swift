import FlotillaPlacement
import Keyspace
import Testing

@Suite struct StallTests {
    /// The controller's replica on h2 is behind.
    func stalled(hosts: Int = 4, _ change: @escaping (inout NodeStatus, UInt64) -> Void = { _, _ in }) -> ModelCluster {
        var cluster = ModelCluster(hosts: hosts)
        cluster.adjust = { status, now in
            guard status.gid == .controller else { return }
            if status.address.hasPrefix("h2:") { status.lastApplied = 0 }
            change(&status, now)
        }
        return cluster
    }

    @Test func stalledVoterIsReplacedAfterTheDelay() {
        var cluster = stalled()
        cluster.run(95)
        #expect(cluster.controllerHosts == ["h0", "h1", "h2"] && cluster.waits.contains("has stalled"))
        cluster.run(20)
        #expect(cluster.controllerHosts == ["h0", "h1", "h3"])
    }

    @Test func transferPauseSecondFaultOrLackOfAHostKeepsIt() {
        for var cluster in [
            stalled { $0.transferredBytes = $1 }, stalled { $0.storageBytes = $1 }, stalled(hosts: 3),
            stalled { status, _ in if status.lastApplied == 0 { status.alarms = [.init(.unsupportedEntry, "")] } },
            stalled { status, _ in if status.lastApplied == 0 { status.alarms = [.init(.damagedShard, "")] } },
            stalled { status, _ in if status.id == 1 { status.alarms = [.init(.unverifiedSnapshot, "")] } },
        ] {
            cluster.run(200)
            #expect(cluster.controllerHosts == ["h0", "h1", "h2"])
        }
    }
}
