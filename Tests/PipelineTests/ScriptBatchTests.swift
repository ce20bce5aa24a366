import FlotillaDataModel
import FlotillaPipeline
import Keyspace
import Testing

@Suite struct ScriptBatchTests {
    private let node: TestNode
    private let client: TestConnection

    init() throws {
        node = try TestNode()
        client = TestConnection(node)
    }

    private func times(_ count: Int, _ command: String) -> String { String(repeating: command + "|", count: count) }
    private func numbers(_ count: Int) -> [String] { (1...count).map { "\($0)" } }

    @Test(arguments: [(ClusterVersion.v3, 100), (.v4, 1)], [true, false])
    func pipelinedScriptsShareAnEntry(expected: (version: ClusterVersion, entries: Int), isProxy: Bool) throws {
        let node = try TestNode(version: expected.version)
        #expect(try TestConnection(node, isProxy: isProxy).run(times(50, "EVAL INCR,a 1 a|INCR a")) == numbers(100))
        #expect(node.logged.count == expected.entries)
    }

    @Test func readOnlyAndKeylessScriptsHaveBatchesOfTheirOwn() throws {
        let replies = try client.run(
            times(2, "EVAL INCR,a 1 a|" + times(2, "EVAL_RO GET,a 1 a")) + times(2, "EVAL ECHO,x 0"))
        #expect(replies == ["1", "1", "1", "2", "2", "2", "x", "x"] && node.logged.count == 4)
    }

    @Test(arguments: [("a", ["11", "1", "12"]), ("b", ["1", "11", "2"])])
    func aConflictRepeatsAndReordersNothing(key: String, replies: [String]) throws {
        client.send("EVAL INCR,a 1 a|EVAL INCR,b 1 b|EVAL INCR,a 1 a")
        try node.step()
        try node.put(key, "10")
        #expect(try client.run("GET a") == replies + [replies[2]])
    }

    @Test func aFailureAffectsOnlyItsOwnScript() throws {
        node.fencedShard = 0
        let failing = "EVAL INCR,a;GET,{a}\(String(repeating: "k", count: 9_000)) 1 a"
        let replies = try client.run("EVAL INCR,a 1 a|\(failing)|EVAL INCR,b 1 b|EVAL INCR,a 1 a")
        #expect(replies.map { $0.prefix(3) } == ["1", "ERR", "wro", "2"])
    }

    @Test func largeEffectsStayWithinTheLimitOfAnEntry() throws {
        try node.put("a", String(repeating: "x", count: 200_000))
        #expect(try client.run(times(6, "EVAL GET,a;RPUSH,{a}l,$1 1 a") + "LLEN {a}l").last == "6")
        #expect(node.logged.map(\.count) == [2, 2, 2])
    }

    @Test func slowScriptsYieldToOtherClientsAndToAShutdown() throws {
        node.duringScript = { [node] in node.advance(milliseconds: 30) }
        let other = TestConnection(node)
        client.send(times(50, "EVAL INCR,a 1 a"))
        other.send("EVAL INCR,a 1 a")
        client.scheduler.stop()
        #expect(try other.run("GET a") == ["2", "2"] && client.replies == ["1"] && client.scheduler.isFinished)
    }

    @Test func publicationsAreBatchedAndKeepTheirPlace() throws {
        let replies = try client.run(
            "EVAL PUBLISH,c,1 1 a|EVAL PUBLISH,c,2 1 a|PUBLISH c 3|PUBLISH c 4|INCR a|PUBLISH c 5")
        #expect(replies == ["0", "0", "0", "0", "1", "0"] && client.published == [["1", "2"], ["3", "4"], ["5"]])
    }
}
