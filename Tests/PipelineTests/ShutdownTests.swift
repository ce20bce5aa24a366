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
        var shutdown = Shutdown(node.pipeline.work, servesRedis: false)
        #expect(shutdown.advance(now: 0, isLeader: true) == .drainConnections)
        for client in clients { client.scheduler.stop() }
        #expect(shutdown.advance(now: 5, isLeader: true) == nil)
        #expect(try clients.map { try $0.run() } == [["1"], ["a job"], ["OK"]])
        #expect(try node.request(KvRequest(id: 1, .get(key: [1]))) == [.failed(.stopping)])
        #expect(shutdown.advance(now: 10, isLeader: true) == .transferLeadership)
        for client in clients where client.scheduler.isFinished { client.close() }
        #expect([15, 20].map { shutdown.advance(now: $0, isLeader: false) } == [nil, .exit(isComplete: true)])
    }

    @Test func everyWaitHasADeadline() {
        let work = OpenWork()
        work.begin(.leaderWrite)
        work.begin(.client)
        var shutdown = Shutdown(work, servesRedis: true)
        var steps: [UInt64: Shutdown.Step] = [:]
        for now in UInt64(0)...7_000 { steps[now] = shutdown.advance(now: now, isLeader: now < 2_100) }
        #expect(
            steps == [
                0: .drainConnections, 2_000: .transferLeadership, 5_000: .closeConnections,
                7_000: .exit(isComplete: false),
            ])
    }
}
