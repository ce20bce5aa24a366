import FlotillaDataModel
import FlotillaPipeline
import FlotillaRESP
import Keyspace
import Testing

@Suite struct WaitCoordinatorTests {
    private let node: TestNode
    private let waits: WaitCoordinator

    init() throws {
        node = try TestNode()
        waits = try #require(node.pipeline.waits)
    }

    private func blocked(_ command: String = "BLPOP a 0", id: Int64 = 2) throws -> TestConnection {
        let client = TestConnection(node, id: id)
        try client.block(command)
        #expect(client.replies == [])
        return client
    }

    private func attemptRemotely() throws {
        let pop = TypedCommand(try #require(CommandSpec.named("blpop")), ["a", "0"].map(bytes)).naming(client: 1)
        node.pipeline.execute(CommandBatch(Transaction([pop])), for: Caller(origin: .unknown), forwards: true) { _ in }
    }

    @Test(arguments: [0, 1 << 20]) func batchesKeepTheirOrderAroundAnotherNodesClient(padding: Int) throws {
        var clients = try [2, 3].map { try blocked(id: $0) }
        waits.receive(.wait(BlockedClient(id: 1, keys: [bytes("a")], queue: []), waited: 0), from: "other")
        clients += try [4, 5].map { try blocked(id: $0) }
        let producer = TestConnection(node)
        producer.send("RPUSH a" + (0..<5).map { " \($0)" + String(repeating: "x", count: padding) }.joined())
        // With several event loops, later clients can try first.
        for _ in 0..<20 {
            node.tasks.reverse()
            try node.step()
        }
        try producer.run()
        try attemptRemotely()
        #expect(try clients.map { try $0.run().first?.prefix(3) } == ["a 0", "a 1", "a 3", "a 4"])
    }

    @Test func clientsAreServedInTheOrderInWhichTheyBlocked() throws {
        let clients = try [9, 3, 6].map { try blocked(id: $0) }
        try TestConnection(node).run("RPUSH a x y")
        #expect(clients.map(\.replies) == [["a x"], ["a y"], []] && waits.blockedCount == 1)
    }

    @Test(arguments: [
        ("BLPOP a 0", "RPUSH a @"), ("BZPOPMIN a 0", "ZADD a @ @"), ("BLMOVE a {a}b LEFT LEFT 0", "RPUSH a @"),
        ("XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS b >", "XADD b * f @"),
    ]) func asManyClientsAsElementsShareOneEntry(pop: String, push: String) throws {
        try TestConnection(node).run("XGROUP CREATE b g 0 MKSTREAM")
        let clients = try (0..<100).map { try blocked(pop, id: 200 - $0) }
        let entries = node.logged.count
        try TestConnection(node).run((0..<80).map { push.replacing("@", with: "\($0)") }.joined(separator: "|"))
        #expect(clients.prefix(80).map { $0.replies.first?.split(separator: " ").last } == (0..<80).map { "\($0)" })
        #expect(node.logged[entries...].map(\.count) == [80, 80] && waits.blockedCount == 20)
    }

    @Test(arguments: ["tries", "leaves", "dies"]) func aClientOfAnotherNodeKeepsItsPlace(fate: String) throws {
        let first = try blocked()
        waits.receive(.wait(BlockedClient(id: 1, keys: [bytes("a")], queue: []), waited: 0), from: "other")
        let last = try blocked(id: 3)
        try TestConnection(node).run("RPUSH a x y z")
        #expect(first.replies == [] && last.replies == [])
        switch fate {
        case "tries": try attemptRemotely()
        case "leaves": waits.receive(.cancelWait(1), from: "other")
        default: for timeout in node.wakeTimeouts { timeout() }
        }
        #expect(try first.run() == ["a x"] && last.run() == [fate == "tries" ? "a z" : "a y"])
        #expect(node.commits.last == (fate == "tries" ? 3 : 2))
    }

    @Test func aClientThatVanishesDuringABatchPassesItsElementOn() throws {
        let clients = try (2...5).map { try blocked(id: $0) }
        TestConnection(node).send("RPUSH a x y z")
        for _ in 0..<9 where node.forwarded.isEmpty { try node.step() }
        clients[0].close()
        try node.settle()
        #expect(clients.map(\.replies) == [[], ["a y"], ["a z"], ["a x"]])
    }

    @Test func waitingWritesNoEntries() throws {
        try TestConnection(node).run("XGROUP CREATE b g 0 MKSTREAM")
        let clients = [try blocked(), try blocked("XREADGROUP GROUP g c BLOCK 0 STREAMS b >", id: 3)]
        let entries = node.logged.count
        for _ in 0..<5 {
            _ = node.pipeline.tick()
            try node.settle()
        }
        #expect(node.logged.count == entries && waits.blockedCount == clients.count)
    }

    @Test func aScriptWakesAllStreamReaders() throws {
        let readers = try [2, 3].map { try blocked("XREAD BLOCK 0 STREAMS a $", id: $0) }
        try TestConnection(node).run("EVAL XADD,a,1-1,f,v 1 a")
        #expect(readers.flatMap(\.replies) == ["a 1-1 f v", "a 1-1 f v"])
    }

    @Test func aDeadNodesClientDelaysOthersOnlyForItsLease() throws {
        waits.receive(.wait(BlockedClient(id: 1, keys: [bytes("a")], queue: []), waited: 50), from: "dead")
        let client = try blocked()
        try TestConnection(node).run("RPUSH a x")
        #expect(client.replies == [] && node.sent.map(\.node) == ["dead"])
        node.nanoseconds += WaitQueues.leaseMilliseconds * 1_000_000
        #expect(node.pipeline.tick() == ["here"])
        #expect(try client.run() == ["a x"])
    }

    @Test func clientsRegisterWithANewOwner() throws {
        _ = try blocked()
        node.nanoseconds += 70_000_000
        node.adopt(owner: 8, number: 2)
        #expect(node.sent.contains { if case (.wait(_, waited: 70), "other") = $0 { true } else { false } })
    }

    @Test func aRefusedAttemptIsRepeatedForTheSameVersion() throws {
        let client = try blocked()
        TestConnection(node).send("RPUSH a x")
        try node.step()
        node.proposalError = .overloaded
        #expect(try client.run() == [])
        node.proposalError = nil
        _ = node.pipeline.tick()
        #expect(try client.run() == ["a x"])
    }

    @Test func aTimeoutEndsTheWaitButNotAnAttempt() throws {
        let (served, idle) = (try blocked("BLPOP a 1"), try blocked("BLPOP b 1|PING", id: 3))
        TestConnection(node).send("RPUSH a x")
        for _ in 0..<9 where node.forwarded.isEmpty { try node.step() }
        for client in [served, idle] { try #require(client.timer).fire() }
        try node.step()
        #expect(try served.run() == ["a x"] && idle.run() == ["nil", "PONG"] && waits.blockedCount == 0)
    }

    @Test(arguments: [true, false]) func aClientThatLeavesTakesNoElement(closesOnlyInput: Bool) throws {
        let client = try blocked("BLPOP a 0|DEL a")
        if closesOnlyInput { client.scheduler.closeInput(silentMilliseconds: 0) } else { client.close() }
        #expect(try TestConnection(node).run("RPUSH a x") == ["1"] && client.run() == (closesOnlyInput ? ["nil"] : []))
        #expect(
            try TestConnection(node).run("LLEN a") == ["1"] && waits.blockedCount == 0 && client.scheduler.isFinished)
    }
}
