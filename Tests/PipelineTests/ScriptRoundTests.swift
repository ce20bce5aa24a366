import FlotillaPipeline
import FlotillaRESP
import FlotillaSharding
import Keyspace
import Testing

@Suite struct ScriptRoundTests {
    private let node: TestNode
    private let copy = "EVAL GET,a;SET,{a}copy,$1 1 a"

    init() throws { node = try TestNode() }

    @Test func scriptsOfOneRoundSeeEachOther() throws {
        let clients = (0..<3).map { _ in TestConnection(node) }
        for client in clients { client.send("EVAL INCR,a 1 a") }
        #expect(try clients.flatMap { try $0.run() } == ["1", "2", "3"] && node.logged.count == 3)
    }

    @Test func aScriptWithAStaleReadRunsAgainWhileOtherWritesWait() throws {
        let (script, writer) = (TestConnection(node), TestConnection(node))
        script.send(copy)
        try node.step()
        try node.put("a", "first")
        try node.step()
        writer.send("SET a second|GETSET a third")
        #expect(try script.run("GET {a}copy") == ["first OK", "first"])
        #expect(writer.replies == ["OK", "second"] && node.logged.count == 3)
    }

    @Test func endlessConflictsEndTheScriptAndOpenTheGate() throws {
        let script = TestConnection(node)
        script.send(copy)
        for round in 0..<100 where script.replies.isEmpty {
            try node.put("a", "\(round)")
            try node.step()
        }
        #expect(node.logged.count == 17)
        #expect(try script.run("SET b 1|GET {a}copy") == ["busy", "OK", "nil"])
    }

    @Test(arguments: [true, false]) func aRetryThatCannotRunOpensTheGate(losesLeadership: Bool) throws {
        let script = TestConnection(node)
        script.send(copy)
        try node.step()
        try node.put("a", "1")
        node.canRunScripts = losesLeadership
        try node.step()
        node.isLeader = !losesLeadership
        #expect(try script.run() == [losesLeadership ? "notLeader" : "busy"])
        (node.isLeader, node.canRunScripts) = (true, true)
        #expect(try script.run("SET a 2|\(copy)") == ["OK", "2 OK"])
    }

    @Test func aRetryInASessionReturnsTheFirstResult() throws {
        let token = SessionToken.text(Array(repeating: 1, count: 16), end: node.wallTime + 60_000)
        let attempt = "FLOTILLA.SESSION \(token) 1|EVAL INCR,a 1 a"
        #expect(try TestConnection(node).run("\(attempt)|\(attempt)|GET a") == ["OK", "1", "OK", "1", "1"])
    }

    @Test(arguments: [(ClusterVersion.v3, "nil OK"), (.v4, "outcomeUnknown")])
    func aScriptNeedsAQuorumFromVersion4(version: ClusterVersion, reply: String) throws {
        let node = try TestNode(version: version)
        node.confirmsScripts = false
        #expect(try TestConnection(node).run(copy) == [reply])
    }

    @Test func aRetryLeavesNoResultOnAReplicaThatRefusedTheFirstAttempt() throws {
        let stamp = SessionStamp(
            token: Array(repeating: 1, count: 16), end: node.wallTime + 60_000, sequence: 1, lowestUnanswered: 1)
        let attempt = "FLOTILLA.SESSION \(SessionToken.text(stamp.token, end: stamp.end)) 1|\(copy)"
        try TestConnection(node).run("\(attempt)|\(attempt)")
        let healthy = try TestNode()
        try healthy.put("a", "intact")
        for batch in node.logged { try healthy.apply(GroupCommand.execute(batch, stamp).proposal) }
        #expect(try TestConnection(healthy).run(attempt) == ["OK", "intact OK"])
    }

    @Test func aScriptWithoutKeysRunsOnAFollower() throws {
        node.isLeader = false
        #expect(try TestConnection(node, isProxy: true).run("EVAL ECHO,x;GET,a 0") == ["x CROSSSLOT"])
        #expect(node.logged.isEmpty && node.forwarded.isEmpty)
    }
}
