import FlotillaPipeline
import Keyspace
import Testing

@Suite struct ShutdownTests {
    @Test func runningCommandsFinishAndNoOthersStart() throws {
        let node = try TestNode()
        let clients = (1...3).map { TestConnection(node, id: $0) }
        try clients[0].block("RPUSH a job|BLPOP b 0")
        clients[1].send("BLPOP a 0|SET d 1")
        clients[2].send("SET c 1")
        var shutdown = Shutdown(node.pipeline.work, hasRedisPeers: false)
        #expect([2_000, 2_001].map { shutdown.advance(now: $0, isLeader: true) } == [nil, .drainConnections])
        for client in clients { client.scheduler.stop() }
        #expect(shutdown.advance(now: 2_005, isLeader: true) == nil)
        #expect(try clients.map { try $0.run() } == [["1"], ["a job"], ["OK"]])
        #expect(try node.request(KvRequest(id: 1, .get(key: [1]))) == [.failed(.stopping)])
        #expect(shutdown.advance(now: 2_010, isLeader: true) == .transferLeadership)
        for client in clients where client.scheduler.isFinished { client.close() }
        #expect([2_015, 2_020].map { shutdown.advance(now: $0, isLeader: false) } == [nil, .stop(isComplete: true)])
    }

    @Test func gatewayRedirectsClientsBeforeItRefusesThem() {
        let work = OpenWork()
        var shutdown = Shutdown(work, hasRedisPeers: true, redirectsClients: true)
        #expect([0, 5].map { shutdown.advance(now: $0, isLeader: false) } == [nil, .redirectClients])
        #expect(work.admitsClients)
        #expect(shutdown.advance(now: 10, isLeader: false) == .drainConnections)
        #expect(!work.admitsClients)
    }

    @Test func aWorkerCanStoreThePoppedJobButTakesNoOther() throws {
        let node = try TestNode()
        let (worker, blocked) = (TestConnection(node), TestConnection(node, id: 2))
        try blocked.block("BLPOP b 0")
        #expect(try worker.run("RPUSH a x y|EVAL LPOP,a 1 a") == ["2", "x"])
        var shutdown = Shutdown(node.pipeline.work, hasRedisPeers: true)
        #expect([1_000, 1_999].map { shutdown.advance(now: $0, isLeader: true) } == [nil, nil])
        #expect(
            try worker.run("RPUSH b x|EVAL LPOP,a 1 a") == ["1"] && blocked.run() == [] && blocked.scheduler.isFinished)
        #expect(try TestConnection(node).run("LLEN a|LLEN b") == ["1", "1"])
        #expect(shutdown.advance(now: 2_000, isLeader: true) == .drainConnections)
    }

    @Test func everyWaitHasADeadline() {
        let work = OpenWork()
        work.begin(.leaderWrite)
        work.begin(.client)
        var shutdown = Shutdown(work, hasRedisPeers: true)
        var steps: [UInt64: Shutdown.Step] = [:]
        for now in UInt64(0)...7_000 { steps[now] = shutdown.advance(now: now, isLeader: now < 3_100) }
        #expect(
            steps == [
                1: .drainConnections, 3_000: .transferLeadership, 5_000: .closeConnections,
                7_000: .stop(isComplete: false),
            ])
    }
}
