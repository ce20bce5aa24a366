import FlotillaClientCore
import FlotillaDataModel
import FlotillaPipeline
import FlotillaRESP
import FlotillaSharding
import FlotillaTestTraits
import Keyspace
import Testing

@Suite struct RequestBudgetTests {
    private let node: TestNode
    private let client: TestConnection
    private let counts = Array(repeating: "ZLEXCOUNT a - (last", count: 100).joined(separator: "|")

    /// The scores differ, so `ZLEXCOUNT` scans. One costs more than half a batch.
    init() throws {
        node = try TestNode()
        client = TestConnection(node)
        let padding = String(repeating: "x", count: 400)
        try client.run("ZADD a 1000 last")
        for page in 0..<10 {
            try client.run("ZADD a " + (0..<300).map { "0 \(page).\($0)\(padding)" }.joined(separator: " "))
        }
    }

    @Test func aBatchOfReadsIsCutByCostAndContinues() throws {
        client.send(counts)
        for _ in 0..<2 { try node.step() }
        #expect((1...2).contains(client.replies.count))
        #expect(try client.run() == Array(repeating: "3000", count: 100))
    }

    @Test(arguments: [true, false]) func queuedReadsEndWithTheConnection(isShutdown: Bool) throws {
        client.send(counts + "|PING")
        if isShutdown { client.scheduler.stop() } else { client.close() }
        let replies = try client.run()
        #expect(replies.count <= 2 && !replies.contains("PONG") && node.reads <= 2 && client.scheduler.isFinished)
    }

    @Test(arguments: [("", 10, false), ("", 300, true), ("|SET b 1", 300, false)] as [(String, UInt64, Bool)])
    func aReadIsCancelledIfItsClientWaitedAndThenClosed(rest: String, silence: UInt64, isCancelled: Bool) throws {
        (node.isLeader, node.timers) = (false, [])
        let proxied = TestConnection(node, isProxy: true)
        proxied.send("ZLEXCOUNT a - (last" + rest)
        proxied.scheduler.closeInput(silentMilliseconds: silence)
        let request = try #require(node.forwarded.first).request
        try node.runTimers(milliseconds: 600)
        #expect(request.isAbandoned?() == false)
        try node.runTimers(milliseconds: 600)
        #expect(request.isAbandoned?() == isCancelled)
    }

    @Test func aHalfClosedClientThatGetsRepliesKeepsItsReads() throws {
        node.timers = []
        client.send(counts)
        node.advance(milliseconds: 2_000)
        for _ in 0..<4 { try node.step() }
        client.scheduler.closeInput(silentMilliseconds: 2_000)
        try node.runTimers(milliseconds: 2_000)
        #expect(try client.run() == Array(repeating: "3000", count: 100))
    }

    @Test func aRunningReadStopsAtItsDeadline() throws {
        let read = TypedCommand(try #require(CommandSpec.named("zlexcount")), ["a", "-", "(last"].map(bytes))
        let caller = Caller(origin: .unknown, deadline: node.nanoseconds + 5) { [node] in
            node.nanoseconds += 1
            return node.nanoseconds
        }
        nonisolated(unsafe) var result: Result<CommandOutcome, KvError>?
        node.pipeline.execute(CommandBatch(Transaction([read, read])), for: caller, forwards: false) { result = $0 }
        try node.settle()
        #expect(#expect(throws: KvError.self) { try result?.get() }?.message == CommandRefusal.abandoned.message)
    }

    @Test func aLargeReplyIsEncodedApartFromTheEventLoopAndKeepsItsPlace() throws {
        let replies = try client.run("ZCARD a|ZRANGE a 0 -1 WITHSCORES|PING|ZRANGE a 0 0")
        #expect(replies.map { $0.split(separator: " ").count } == [1, 6_002, 1, 1] && node.offloads == 1)
    }

    @Test func bitScansByWordRespectTheirRange() throws {
        let ones = [3, 70, 71, 130, 199]
        for bit in ones { try client.run("SETBIT b \(bit) 1") }
        for (start, end) in [0, 4, 8, 71, 72].flatMap({ start in [72, 129, 135, 198, 199].map { (start, $0) } }) {
            let found = ones.filter((start...end).contains)
            let replies = try client.run("BITCOUNT b \(start) \(end) BIT|BITPOS b 1 \(start) \(end) BIT")
            #expect(replies == ["\(found.count)", "\(found.first ?? -1)"])
        }
    }

    @Test(.optimizedOnly) func theScriptsOfATransactionShareOneBudget() throws {
        func exec(_ key: (Int) -> String) throws -> String? {
            let scripts = (0..<200).map { "EVAL SETBIT,{b}\(key($0)),67108863,1 1 b|" }
            return try client.run("MULTI|\(scripts.joined())EXEC").last
        }
        #expect(try exec { "day\($0)" } == "invalidArgument" && node.scriptRuns == 4)
        #expect(try exec { _ in "day0" } == "0" + String(repeating: " 1", count: 199))
    }

    @Test(arguments: [(5, "5"), (50, "nil")]) func theScriptsOfATransactionShareTenSeconds(count: Int, value: String)
        throws
    {
        node.duringScript = { [node] in node.advance(milliseconds: 1_900) }
        #expect(try client.run("MULTI|\(String(repeating: "EVAL INCR,b 1 b|", count: count))EXEC|GET b").last == value)
        #expect(node.scriptRuns == min(count, 6))
    }

    @Test func aFailedScriptOfATransactionLeavesTheOthersTheirWrites() throws {
        let failing = "EVAL INCR,b;RPUSH,{b}l,x;GET,{b}\(String(repeating: "k", count: 9_000)) 1 b"
        let replies = try client.run("MULTI|INCR b|EVAL INCR,b 1 b|\(failing)|EVAL INCR,b;LLEN,{b}l 1 b|EXEC")
        #expect(replies.last == "1 2 ERR 3 0" && node.scriptRuns == 3)
    }

    @Test(.optimizedOnly, arguments: [(ClusterVersion.v3, false), (.v4, true)])
    func oneEntryExpiresABoundedNumberOfBytes(version: ClusterVersion, leavesKeys: Bool) throws {
        let node = try TestNode(version: version)
        for key in 0..<4 { try TestConnection(node).run("SETBIT {a}\(key) 67108863 1|PEXPIRE {a}\(key) 5") }
        node.advance(milliseconds: 10)
        for expected in [leavesKeys, false] {
            try node.apply(GroupCommand.passTime.encoded)
            let rows = try GroupReader(node.layout, in: node.snapshot()).speculativeRows(of: 1, at: nil).get()
            #expect(try (rows.row(KeyRows.userKey(bytes("{a}3"))) != nil) == expected)
        }
    }
}
