import FlotillaPlacement
import FoundationEssentials
import Keyspace
import Testing

@Suite struct ForkRecordTests {
    private var cluster = ModelCluster(hosts: 3)

    /// Returns the stored points after a leader with the log from 500 on has reported these.
    private mutating func report(_ points: String..., term: UInt64 = 900) -> [String] {
        cluster.adjust = { status, _ in
            (status.term, status.firstIndex, status.forkPoints) = (term, 500, points.compactMap(ForkPoint.init))
        }
        cluster.run(1)
        return cluster.registry[group: 100]?.forkPoints?.map(\.description) ?? []
    }

    @Test mutating func compactedPointsOutlastTheLeaderThatKnewThem() {
        #expect(report("10:50") == ["10:50"])
        #expect(report() == ["10:50"])
        #expect(report("10:50", "600:800") == ["10:50", "600:800"])
    }

    @Test mutating func pointsOfALostHistoryAreDropped() {
        _ = report("10:50", "20:300", "30:700", "600:800")
        #expect(report("25:200", term: 200) == ["10:50", "25:200"])
    }

    @Test mutating func onlyTheLatestPointsAreKept() {
        for number in 1...20 { _ = report("\(number):\(20 * number)") }
        #expect(report() == (13...20).map { "\($0):\(20 * $0)" })
    }

    @Test mutating func nothingIsRecordedBeforeVersion6() {
        (cluster.version, cluster.directories["h2"]) = (.v5, ["group-100-9.diverged"])
        #expect(report("10:50").isEmpty && cluster.registry[host: "h2"]?.diverged == nil)
    }

    @Test mutating func lostWritesAreReportedWhileTheirHostIsSilent() {
        cluster.directories["h2"] = ["group-100-9.diverged"]
        cluster.run(1)
        (cluster.planner, cluster.hidden) = (ReplicaPlanner(now: cluster.now), ["h2"])
        for _ in 0..<10 {
            cluster.run(1)
            #expect(cluster.problems().contains(.writesMayBeLost))
        }
        (cluster.directories, cluster.hidden) = ([:], [])
        cluster.run(10)
        #expect(cluster.problems().isEmpty)
    }

    @Test func theStoredFormIsStable() throws {
        let group = #"{"gid":1,"replicas":[],"nextReplicaID":0,"isJoined":true,"adoptedAddresses":[],"#
        let json = group + #""forkPoints":[{"index":3,"term":40}]}"#
        let points = try JSONDecoder().decode(ManagedGroup.self, from: Data(json.utf8)).forkPoints
        #expect(points == [ForkPoint(index: 3, term: 40)])
        let host = #"{"id":"h","address":"a:1","zone":"","state":"active","starts":1,"nextSlot":0,"diverged":["p"]}"#
        #expect(try JSONDecoder().decode(ManagedHost.self, from: Data(host.utf8)).diverged == ["p"])
    }

    @Test(arguments: [(0, 1), (2, 3), (100, 6)])
    func aDirectoryIsComparedBeforeItsDeletion(failures: Int, comparisons: Int) {
        var supervision = ReplicaSupervision()
        var steps: [ReplicaSupervision.Step] = []
        for now in stride(from: 0 as UInt64, to: 60_000, by: 100) where steps.last != .delete {
            guard
                let step = supervision.next(
                    .deletable, hasDirectory: true, hadDirectory: true, hasForkPoints: true, now: now)
            else { continue }
            steps.append(step)
            if steps.count > failures { supervision.stopped() } else { supervision.failed("locked", now: now) }
        }
        #expect(steps == Array(repeating: .compare, count: comparisons) + [.delete])
    }
}
