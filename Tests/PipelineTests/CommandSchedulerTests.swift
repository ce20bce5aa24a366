import FlotillaPipeline
import FlotillaRESP
import Keyspace
import Testing

@Suite struct CommandSchedulerTests {
    private let node: TestNode
    private let client: TestConnection

    init() throws {
        node = try TestNode()
        client = TestConnection(node, isProxy: true)
    }

    @Test func repliesKeepTheOrderOfMixedCommands() throws {
        let replies = try client.run("SET a 1|PING|EVAL INCR,a 1 a|SET b 3|MGET a b|DEL a b|GET a|QUIT|PING")
        #expect(replies == ["OK", "PONG", "2", "OK", "2 3", "2", "nil", "OK"] && client.scheduler.isFinished)
    }

    @Test func commandsAreAnsweredAfterAHalfClose() throws {
        client.send("INCR a|EVAL INCR,a 1 a|GET a")
        client.scheduler.closeInput(silentMilliseconds: 0)
        #expect(try client.run() == ["1", "2", "2"] && client.scheduler.isFinished)
    }

    @Test(arguments: [(false, "2"), (true, "nil")])
    func decodedWritesExecuteAfterACloseUnlessMemoryIsShort(isShort: Bool, value: String) throws {
        client.send("GET a|INCR a|GET a|MSETNX b 1|INCR a")
        client.isFull = isShort
        client.close()
        try node.settle()
        #expect(try TestConnection(node).run("GET a") == [value] && client.scheduler.mailbox == nil)
    }

    @Test func anUnknownOutcomeEndsTheConnection() throws {
        node.proposalError = KvError(.outcomeUnknown, "")
        #expect(
            try client.run("INCR a|GET a|EVAL INCR,a 1 a|BLPOP d 0") == ["outcomeUnknown", "busy", "busy"]
                && client.scheduler.isFinished)
    }

    @Test func aFinalErrorFollowsTheReplyOfABlockedCommand() throws {
        try client.block("BLPOP a 0")
        client.scheduler.end(with: .error("OOM"))
        try TestConnection(node, id: 2).run("RPUSH a x")
        #expect(client.replies == ["a x", "OOM"] && client.scheduler.isFinished)
    }

    @Test(arguments: [3, 4]) func helloAbortsATransaction(version: Int) throws {
        #expect(try client.run("MULTI|SET a 1|HELLO \(version)|EXEC|GET a").last == "nil")
    }

    @Test func pendingCommandsAreBounded() {
        client.send(String(repeating: "INCR a|", count: 2_000))
        #expect(client.scheduler.isFull && client.scheduler.replies.count == 1_024)
    }

    @Test func everyChargeIsReleased() throws {
        let large = String(repeating: "x", count: 10_000)
        client.send("SET a \(large)|ECHO \(large)")
        #expect(client.chargedBytes > 10_000)
        #expect(try client.run("GET a|MGET a b|RPUSH c \(large)|BLPOP c 0").count == 6 && client.chargedBytes == 0)
    }
}
