import FlotillaDataModel
import FlotillaPipeline
import FlotillaRESP
import FlotillaSharding
import Keyspace
import Testing

@Suite struct ScriptConflictTests {
    private let node: TestNode
    private let keys = (1...200).map { "{a}\($0)" }

    init() throws { node = try TestNode() }

    /// One key expires every 10 ms. A script runs for 100 ms, during which expired keys are removed.
    private func expireKeys(on node: TestNode) throws {
        try TestConnection(node).run(zip(keys, 1...).map { "SET \($0) x PX \($1 * 10)" }.joined(separator: "|"))
        node.duringScript = {
            node.advance(milliseconds: 100)
            try node.apply(GroupCommand.passTime.encoded)
        }
    }

    @Test(arguments: [ClusterVersion.v3, .v4]) func expiryDuringTheRunIsNoConflict(version: ClusterVersion) throws {
        let node = try TestNode(version: version)
        try expireKeys(on: node)
        let replies = try TestConnection(node).run(
            "EVAL \(keys.map { "PERSIST,\($0);" }.joined())SET,a,x,PX,500 1 a|PTTL a|EXISTS \(keys.joined(separator: " "))"
        )
        #expect(replies[1...] == ["500", "175"] && replies[0].count { $0 == "1" } == 175 && node.scriptRuns == 2)
    }

    @Test(arguments: [(ClusterVersion.v3, false), (.v4, true)])
    func expiryDuringTheCommitIsNoConflictFromVersion4(version: ClusterVersion, commitsAtOnce: Bool) throws {
        let node = try TestNode(version: version)
        try expireKeys(on: node)
        node.commitMilliseconds = 15
        let replies = try TestConnection(node).run("EVAL DEL,\(keys.joined(separator: ","));SET,a,x,PX,500 1 a|PTTL a")
        #expect(replies[1] == "500" && (node.scriptRuns == 2) == commitsAtOnce)
    }

    @Test func aKeyThatExpiresDuringTheCommitIsNotRevived() throws {
        let client = TestConnection(node)
        try client.run("SET {a}1 x PX 5|SET {a}2 x PX 20|SET {a}3 x PX 900")
        node.commitMilliseconds = 15
        let replies = try client.run("EVAL PERSIST,{a}1;PERSIST,{a}2;PERSIST,{a}3 1 a|MGET {a}1 {a}2 {a}3")
        #expect(replies == ["0 0 1", "nil nil x"] && node.scriptRuns == 3)
    }

    @Test func aRetryHoldsOnlyItsSlot() throws {
        let (script, writer) = (TestConnection(node), TestConnection(node))
        script.send("EVAL INCR,a 1 a")
        try node.step()
        try node.put("a", "5")
        try node.step()
        let retry = exchange(&node.tasks, with: [])
        #expect(try writer.run("SET d 1|INCR a|SET b 1") == ["OK"])
        node.tasks = retry
        #expect(try script.run() == ["6"] && writer.replies == ["7", "OK"])
    }

    @Test(arguments: [
        ("EVAL_RO GET,a 1 a", "0", 1), ("WATCH {a}w|MULTI|GET a|EVAL_RO GET,a 1 a|EVAL_RO GET,a 1 a|EXEC", "0 0 0", 2),
        ("EVAL GET,a 1 a", "1", 2),
    ]) func aScriptThatOnlyReadsHoldsNoWrite(commands: String, reply: String, runs: Int) throws {
        let writer = TestConnection(node)
        try writer.run("SET a 0")
        node.duringScript = {
            let replies = try writer.run("INCR a")
            #expect(replies.count == 1)
        }
        #expect(try TestConnection(node).run(commands).last == reply && node.scriptRuns == runs)
    }

    @Test func aSessionKeepsTheReplyOfAScriptThatOnlyRead() throws {
        let token = SessionToken.text(Array(repeating: 1, count: 16), end: node.wallTime + 60_000)
        let attempt = "FLOTILLA.SESSION \(token) 1|EVAL GET,a 1 a"
        node.duringScript = { [node] in try node.put("a", "\(node.scriptRuns)") }
        #expect(try TestConnection(node).run("\(attempt)|\(attempt)|GET a") == ["OK", "1", "OK", "1", "2"])
    }

    @Test func retriesHoldASlotForABoundedTime() throws {
        node.duringScript = { [node] in
            node.advance(milliseconds: 6_000)
            try node.put("a", "\(node.scriptRuns)")
        }
        #expect(try TestConnection(node).run("EVAL INCR,a 1 a|INCR a") == ["busy", "4"])
    }

    @Test func aWatchSeesAWriteWhileAReadOnlyScriptIsQueued() throws {
        let client = TestConnection(node)
        try client.run("WATCH a|MULTI|EVAL_RO GET,{a}s 1 a")
        client.send("EXEC")
        try node.step()
        let queued = exchange(&node.tasks, with: [])
        try TestConnection(node).run("SET a 1|SET {a}s new|DEL a")
        node.tasks = queued
        #expect(try client.run() == ["nil"] && node.scriptRuns == 1)
    }

    @Test func aWatchAbortsReadOnlyScripts() throws {
        #expect(try TestConnection(node).run("WATCH a|SET a 1|DEL a|MULTI|EVAL_RO GET,a 1 a|EXEC").last == "nil")
    }
}
