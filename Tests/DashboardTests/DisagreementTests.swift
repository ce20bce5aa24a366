import FlotillaDashboard
import Keyspace
import Testing

@Suite struct DisagreementTests {
    private func check(_ hashes: String?...) -> Answer.Content {
        let replicas = hashes.enumerated().map {
            ReplicaContent(nodeID: UInt64($0), address: "", hash: $1, appliedIndex: 40, error: $1 == nil ? "down" : nil)
        }
        return Answer.Content(shardId: 0, groupId: 100, replicas: replicas, memberCount: 3)
    }

    @Test(arguments: [(NodeStatus.Alarm.Kind.damagedShard, 8), (.shardMismatch, 6), (.controllerMismatch, 6)])
    func alarmsMakeReplicasUnhealthy(kind: NodeStatus.Alarm.Kind, healthy: Int) throws {
        var cluster = ClusterFixture()
        let gid: GroupID = kind == .controllerMismatch ? 0 : 100
        cluster.change(gid, 1) { $0.alarms = [.init(.unsupportedPeer, "old"), .init(kind, "differs")] }
        cluster.observe()
        #expect(try !cluster.node(gid, 1).healthy)
        #expect(try cluster.node(gid, 1).disagreement == "differs")
        #expect(cluster.model.metrics().healthyNodes == healthy)
        cluster.change(gid, 1) { $0.alarms.removeLast() }
        cluster.observe()
        #expect(cluster.model.metrics().healthyNodes == 9)
    }

    @Test(arguments: ["check", "repair", "migration"])
    func aFailedContentCheckCountsUntilItIsResolved(by remedy: String) {
        var cluster = ClusterFixture()
        cluster.observe()
        cluster.model.record(check("a", "a", "b"))
        cluster.model.record(check("a", "a", nil))
        cluster.observe()
        #expect(cluster.model.metrics().healthyNodes == 6)
        switch remedy {
        case "check": cluster.model.record(check("a", "a", "a"))
        case "repair": cluster.change(100, 2) { $0.consistency.repairs = 1 }
        default: cluster.config.shards[0] = 101
        }
        cluster.observe()
        #expect(cluster.model.metrics().healthyNodes == 9)
    }
}
