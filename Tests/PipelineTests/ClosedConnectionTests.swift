import FlotillaClientCore
import FlotillaPipeline
import FlotillaRESP
import FlotillaSharding
import Keyspace
import Testing

@Suite struct ClosedConnectionTests {
    private let node: TestNode
    private let (client, other): (TestConnection, TestConnection)
    private let contents = "LRANGE a 0 -1|SMEMBERS b|ZRANGE c 0 -1 WITHSCORES"

    init() throws {
        node = try TestNode()
        (client, other) = (TestConnection(node), TestConnection(node, id: 2))
        try other.run("RPUSH a 1 2 3|SADD b x y|ZADD c -inf m 0.1 n")
    }

    @Test(arguments: [
        "LPOP a", "RPOP a 2", "LPOP a|RPOP a|LPOP a|LPOP a", "BLPOP {a}x a 0", "BRPOP a 0",
        "LMPOP 2 {a}x a left COUNT 9",
        "BLMPOP 0 1 a RIGHT COUNT 2", "SPOP b", "SPOP b 2", "ZPOPMIN c", "ZPOPMAX c 2", "BZPOPMIN c 0", "BZPOPMAX c 0",
        "ZMPOP 1 c MAX COUNT 2", "BZMPOP 0 1 c MIN",
    ]) func anUndeliveredPopIsRequeuedInPlace(pop: String) throws {
        let before = try other.run(contents)
        client.send(pop)
        #expect(node.forwarded.map(\.request.needsOutcome) == [true])
        client.close()
        try node.settle()
        #expect(try other.run(contents) == before && node.pipeline.requeuer.counts.requeued > 0)
        #expect(node.pipeline.work.count(.client) == 1 && client.chargedBytes == 0)
    }

    @Test(arguments: [
        "BLMOVE a {a}x LEFT LEFT 0", "MULTI|LPOP a|EXEC", "EVAL LPOP,a 1 a", "CLIENT REPLY OFF|LPOP a",
        "FLOTILLA.SESSION \(SessionToken.text(Array(repeating: 1, count: 16), end: 1_060_000)) 1|LPOP a",
    ]) func otherCommandsAreNeverUndone(commands: String) throws {
        client.send(commands)
        client.close()
        try node.settle()
        #expect(try other.run("LRANGE a 0 -1") == ["2 3"])
    }

    @Test(arguments: [(0, 999, "1", "2 3"), (500, 500, "TRYAGAIN", "1 2 3"), (0, 1_000, "TRYAGAIN", "1 2 3")])
    func onlyAPromptHalfCloseGetsItsElement(silence: Int, delay: Int, reply: String, rest: String) throws {
        client.send("BLPOP a 0")
        client.scheduler.closeInput(silentMilliseconds: UInt64(silence))
        node.nanoseconds += UInt64(delay) * 1_000_000
        #expect(try client.run().map { $0.contains(reply) } == [true])
        #expect(try other.run("LRANGE a 0 -1") == [rest])
    }

    @Test(arguments: [("BLPOP a 0", 0), ("LPOP a", 50)]) func aResetAfterTheFirstByteRequeues(pop: String, silence: Int)
        throws
    {
        client.resetsOnProbe = true
        client.send(pop)
        client.scheduler.closeInput(silentMilliseconds: UInt64(silence))
        #expect(try client.run() == [] && other.run("LRANGE a 0 -1") == ["1 2 3"])
    }

    @Test(arguments: ["LPOP a", "BLPOP a 0"]) func aPopGetsASessionDespiteAStaleMap(pop: String) throws {
        node.adopt(owner: 8, number: 2)
        client.send(pop)
        try node.step()
        #expect(node.forwarded.map(\.request.needsOutcome) == [true])
        #expect(try client.run().map { $0.hasSuffix("1") } == [true])
        node.isLeader = false
        #expect(try client.run(pop) == ["notLeader"])
    }

    @Test func aCommandBehindACancelledPopStarts() throws {
        client.send("GET d|LPOP a|EVAL LLEN,a 1 a")
        client.scheduler.closeInput(silentMilliseconds: 1_000)
        #expect(try client.run().map { $0.prefix(8) } == ["nil", "TRYAGAIN", "3"])
    }

    @Test func popsThatNobodyWaitsForTrimAList() throws {
        client.send("RPUSH a 4|LPOP a|PUBLISH ch m|RPUSH a 5|LPOP a")
        client.close(after: 0)
        try node.settle()
        #expect(try other.run("LRANGE a 0 -1") == ["3 4 5"])
    }

    @Test func aPopWithAnUnknownOutcomeIsReported() throws {
        node.proposalError = KvError(.outcomeUnknown, "no quorum")
        client.send("LPOP a")
        client.close()
        try node.settle()
        #expect(node.losses == ["no quorum"] && node.pipeline.requeuer.counts.failed == 1)
    }

    @Test func aReplyBehindUnreadOutputIsRequeued() throws {
        client.send("LPOP a")
        client.isWritable = false
        #expect(try client.run() == [] && other.run("LLEN a") == ["2"])
        client.isFull = true
        client.close(discardingInput: true)
        try node.settle()
        #expect(try other.run("LRANGE a 0 -1") == ["1 2 3"])
    }

    @Test func aLargePopIsRequeuedInSeveralWrites() throws {
        let elements = (0..<3_000).map { String($0) }.joined(separator: " ")
        try other.run("RPUSH d \(elements)")
        client.send("LPOP d 2500")
        client.close()
        try node.settle()
        #expect(try other.run("LRANGE d 0 -1") == [elements] && node.pipeline.requeuer.counts.requeued == 3)
    }

    @Test func aRequeueWaitsForDiskSpace() throws {
        try node.reportSpace(.removalsOnly)
        client.send("LPOP a")
        client.close()
        try node.settle()
        #expect(try other.run("LLEN a") == ["2"])
        try node.reportSpace()
        _ = node.pipeline.tick()
        try node.settle()
        #expect(try other.run("LRANGE a 0 -1") == ["1 2 3"] && node.losses.isEmpty)
    }

    @Test func aRequeueOverwritesNothing() throws {
        client.send("LPOP a|ZPOPMIN c")
        client.isWritable = false
        try client.run()
        try other.run("SET a text|ZADD c 7 m")
        client.close()
        try node.settle()
        #expect(try other.run("GET a|ZSCORE c m") == ["text", "7"])
        #expect(node.losses.map { $0.prefix(9) } == ["WRONGTYPE"] && node.pipeline.requeuer.counts.failed == 1)
    }

    @Test(arguments: [
        "PUBLISH ch m", "EVAL GET,a 1 a", "WATCH b|MULTI|GET b|EXEC", "SUBSCRIBE ch|UNSUBSCRIBE", "GET x|LPOP a",
    ])
    func receivedWritesRunAfterAClose(between: String) throws {
        client.send(String(repeating: "\(between)|RPUSH d job|", count: 1_200))
        client.close()
        try node.settle()
        #expect(try other.run("LLEN d|LLEN a") == ["1200", "3"] && client.scheduler.mailbox == nil)
        #expect(client.publications == (between.hasPrefix("PUBLISH") ? 1_200 : 0))
    }

    @Test func aKilledConnectionStartsNothing() throws {
        client.send("PUBLISH ch m|RPUSH d job")
        client.close(discardingInput: true)
        try node.settle()
        #expect(try other.run("LLEN d") == ["0"] && client.scheduler.mailbox == nil)
    }

    @Test(arguments: [ClusterVersion.v3, .v4]) func aRetryGetsALargeStringFromVersion4(version: ClusterVersion) throws {
        let value = String(repeating: "v", count: 2_000)
        let attempt = "FLOTILLA.SESSION \(SessionToken.text(Array(repeating: 1, count: 16), end: 1_060_000)) 1|GETDEL a"
        let replies = try TestConnection(TestNode(version: version)).run("SET a \(value)|\(attempt)|\(attempt)")
        #expect(replies == ["OK", "OK", value, "OK", version == .v4 ? value : "answerForgotten"])
    }
}
