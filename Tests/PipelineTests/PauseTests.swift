import FlotillaClientCore
import FlotillaPipeline
import FlotillaRESP
import Keyspace
import Testing

@Suite struct PauseTests {
    private let node: TestNode
    private let (client, other): (TestConnection, TestConnection)
    private let put = KvRequest(id: 1, .write(key: bytes("a"), .put(value: bytes("late")), nil))

    init() throws {
        node = try TestNode()
        (client, other) = (TestConnection(node, isProxy: true), TestConnection(node, isProxy: true, id: 2))
        node.timers = []
        node.pauses.tick(now: node.nanoseconds)
    }

    /// Three ticks end the settling after a pause.
    private func tick(_ count: Int = 3) throws {
        for _ in 0..<count {
            node.pauses.tick(now: node.nanoseconds)
            try node.runTimers(milliseconds: PauseDetector.tickMilliseconds)
        }
    }

    private func codes(_ replies: [String]) -> [String] { replies.map { String($0.prefix { $0 != " " }) } }

    @Test(arguments: [(1_900, 2), (2_100, 0), (25_000, 0)])
    func inputOfAClosedConnectionExecutesOnlyWithoutAPause(pause: Int, effects: Int) throws {
        node.advance(milliseconds: UInt64(pause))
        client.send("SET a late|PUBLISH news late")
        client.close(after: 0)
        try tick()
        #expect(node.logged.count + client.publications == effects && node.pipeline.work.count(.client) == 1)
    }

    @Test func aHalfClosedClientGetsAnError() throws {
        node.advance(milliseconds: 3_000)
        client.send("SET a late")
        try tick(2)
        client.scheduler.closeInput(silentMilliseconds: 0)
        try tick()
        #expect(codes(client.replies) == ["TRYAGAIN"] && client.scheduler.isFinished && node.logged.isEmpty)
    }

    @Test func aCloseAfterSettlingLosesNothing() throws {
        node.advance(milliseconds: 3_000)
        try tick()
        client.send("SET a 1|SET b 2")
        client.close(after: 0)
        #expect(try other.run() == [] && other.run("GET a|GET b") == ["1", "2"])
    }

    @Test func queuedCommandsOfAClosedConnectionAreDropped() throws {
        client.send("SET a proposed")
        client.send("SET a queued")
        client.close(after: 0)
        node.advance(milliseconds: 3_000)
        try tick()
        #expect(try other.run("GET a") == ["proposed"])
    }

    @Test(arguments: [(3_000, ["PONG", "1", "1"]), (10_000, ["PONG", "TRYAGAIN", "0"])])
    func aWaitingClientIsServedUntilItsDeadline(pause: Int, replies: [String]) throws {
        node.advance(milliseconds: UInt64(pause))
        #expect(try client.run("PING|INCR a|EXISTS a") == [])
        try tick()
        #expect(try codes(client.run()) == replies && client.run("INCR b") == ["1"])
    }

    /// The response to the first command arrives after the settling.
    private func pauseBehindARunningCommand(_ first: String, then second: String, milliseconds: Int) throws {
        node.isLeader = false
        client.send(first)
        client.send(second)
        node.advance(milliseconds: UInt64(milliseconds))
        for _ in 0..<3 { node.pauses.tick(now: node.nanoseconds) }
        node.advance(milliseconds: 1)
        node.isLeader = true
    }

    /// The second command is queued, parked, or not decoded yet.
    @Test(arguments: ["GETSET a 1", "DEL a b", "PUBLISH news first"], [(3_000, 1), (11_000, 0)])
    func writesWithoutATurnDuringSettlingAgeToo(first: String, _ test: (pause: Int, effects: Int)) throws {
        try pauseBehindARunningCommand(first, then: "PUBLISH news late|SET z late", milliseconds: test.pause)
        #expect(try codes(client.run()).dropFirst().map { $0 == "TRYAGAIN" } == [test.effects == 0, test.effects == 0])
        #expect(try other.run("EXISTS z") == ["\(test.effects)"])
        #expect(client.published.joined().count { $0 == "late" } == test.effects)
        #expect(try client.run("INCR fresh") == ["1"])
    }

    @Test(arguments: ["waits", "closes", "is not read"], [3_000, 11_000])
    func aQueuedWriteWithoutATurnDuringSettlingNeedsAClientThat(state: String, pause: Int) throws {
        client.isReading = state != "is not read"
        try pauseBehindARunningCommand("GET a", then: "SET z late", milliseconds: pause)
        if state == "closes" { client.close(after: 0) }
        #expect(try other.run() == [] && other.run("EXISTS z") == [state == "waits" && pause == 3_000 ? "1" : "0"])
    }

    /// The connection's next turn comes 15 s after the last pause.
    @Test(arguments: [([3_000], "OK"), ([11_000], "TRYAGAIN"), ([11_000, 3_000], "TRYAGAIN"), ([6_000, 6_000], "OK")])
    func onlyInputFromBeforeALongPauseIsOverdue(pauses: [Int], reply: String) throws {
        try client.block("BLPOP jobs 0|SET z early")
        for pause in pauses {
            node.advance(milliseconds: UInt64(pause))
            for _ in 0..<75 {
                node.pauses.tick(now: node.nanoseconds)
                node.advance(milliseconds: PauseDetector.tickMilliseconds)
            }
        }
        client.send("SET z fresh")
        try other.run("RPUSH jobs 1")
        client.timer.take()?.fire()
        #expect(try codes(client.run()) == ["jobs", reply, "OK"])
    }

    @Test func aWriteBehindInputFromALongPauseIsFresh() throws {
        try client.block("BLPOP jobs 0")
        node.advance(milliseconds: 11_000)
        client.send("SET z early")
        try tick()
        client.send("SET z fresh")
        try other.run("RPUSH jobs 1")
        client.timer.take()?.fire()
        #expect(try codes(client.run()) == ["jobs", "TRYAGAIN", "OK"])
    }

    @Test func writesThatArriveWhileRepliesAreUnreadAreOverdueToo() throws {
        node.advance(milliseconds: 11_000)
        client.send("SET a late")
        client.isWritable = false
        client.send("SET b late|SET c late")
        try tick()
        client.isWritable = true
        #expect(try codes(client.run()) == ["TRYAGAIN", "TRYAGAIN", "TRYAGAIN"] && node.logged.isEmpty)
        #expect(try client.run("INCR fresh") == ["1"])
    }

    @Test func aFreshWriteHasItsWholeTimeout() throws {
        try pauseBehindARunningCommand("GET a", then: "SET z early", milliseconds: 11_000)
        node.isLeader = false
        client.send("SET z fresh")
        node.forwarded.removeFirst().done(.value(nil))
        try node.settle()
        #expect(node.forwarded.map { $0.request.age } == [.zero])
    }

    @Test func queuedPublicationsWaitForTheSettling() throws {
        client.send("PUBLISH news first")
        client.send("PUBLISH news late")
        node.advance(milliseconds: 3_000)
        try tick(1)
        client.close(after: 0)
        try tick()
        #expect(client.publications == 1)
    }

    @Test func theRestOfABatchThatWasCutStaysOverdue() throws {
        node.isLeader = false
        client.send("SET {a}1 done|SET {a}2 late")
        let response = node.forwarded.removeFirst().done
        node.advance(milliseconds: 11_000)
        client.send("")
        try tick()
        node.isLeader = true
        response(.failed(KvError(.invalidArgument, "")))
        #expect(try codes(client.run()) == ["invalidArgument", "TRYAGAIN"] && node.logged.isEmpty)
    }

    @Test func aDeleteOfManySlotsStopsAfterALongPause() throws {
        let keys = (0..<40).map { "k\($0)" }
        for key in keys { try node.put(key, "v") }
        client.send("DEL " + keys.joined(separator: " "))
        node.advance(milliseconds: 11_000)
        for _ in 0..<3 { node.pauses.tick(now: node.nanoseconds) }
        node.advance(milliseconds: 1)
        #expect(try other.run() == [] && other.run("EXISTS " + keys.joined(separator: " ")) == ["36"])
    }

    @Test func theTimeoutOfAHeldWriteCountsFromThePause() throws {
        node.isLeader = false
        node.advance(milliseconds: 3_000)
        client.send("SET a 1")
        try tick()
        #expect(node.forwarded.map { $0.request.age > .seconds(3) } == [true])
    }

    @Test func aConnectionThatIsNotReadIsEnded() throws {
        node.advance(milliseconds: 3_000)
        client.isReading = false
        client.send("SET a late")
        try tick()
        #expect(codes(client.replies) == ["TRYAGAIN"] && node.logged.isEmpty)
    }

    @Test func grpcWritesAreRefusedWhileSettling() throws {
        node.advance(milliseconds: 3_000)
        for _ in 0..<3 {
            #expect(try node.request(put) == [.failed(.paused)])
            #expect(try node.request(KvRequest(id: 1, .get(key: bytes("a")))) == [.value(nil)])
            try tick(1)
        }
        #expect(try node.request(put) == [.written(.put)])
    }

    @Test func settlingLastsUntilTheAcceptQueueIsEmpty() throws {
        let before = node.nanoseconds
        node.advance(milliseconds: 3_000)
        for _ in 0..<10 {
            try tick(1)
            node.pauses.noteConnection(arrivedAt: before)
        }
        for _ in 0..<2 {
            #expect(node.pauses.isSettling(now: node.nanoseconds))
            node.pauses.noteConnection(arrivedAt: node.nanoseconds)
            try tick(1)
        }
        #expect(!node.pauses.isSettling(now: node.nanoseconds))
    }

    @Test func aScriptThatThePauseInterruptsIsNotProposed() throws {
        let direct = TestConnection(node, id: 3)
        node.duringScript = { [node] in node.advance(milliseconds: 3_000) }
        direct.send("EVAL SET,a,late 1 a")
        try node.settle()
        try tick()
        #expect(direct.replies == ["unavailable"] && node.logged.isEmpty)
    }

    @Test(arguments: ["waits", "closes", "is not read"]) func retriesResumeOnlyForAClientThat(state: String) throws {
        node.isLeader = false
        client.isReading = state != "is not read"
        client.send("SET a late")
        other.send("GET a")
        node.advance(milliseconds: 3_000)
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [true, false])
        #expect(node.forwarded[0].request.isUndecided?() == true)
        if state == "closes" { client.close(after: 0) }
        try tick()
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [state != "waits", false])
        #expect(node.forwarded[0].request.isUndecided?() == false)
    }

    /// The owner is paused, and this node is not.
    @Test(arguments: [(0, 9, false), (100, 1, true), (1_000, 4, true), (5_000, 9, true)])
    func retriesEndWithTheTimeoutOfAClosedClient(waited: Int, ticks: Int, isDropped: Bool) throws {
        node.isLeader = false
        client.send("SET a late")
        client.send("SET a later")
        client.close(after: UInt64(waited))
        try tick(ticks)
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [false])
        try tick(2)
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [isDropped])
        guard isDropped else { return }
        node.forwarded.removeFirst().done(.failed(KvError(.outcomeUnknown, "")))
        try node.settle()
        #expect(node.forwarded.isEmpty && node.pipeline.work.count(.client) == 1)
    }

    @Test func aClientThatKeepsSendingHasAlsoTimedOut() throws {
        node.isLeader = false
        client.send("SET a late")
        try tick(5)
        client.send("SET a later")
        client.close(after: 0)
        try tick(6)
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [true])
        node.forwarded.removeFirst().done(.failed(KvError(.outcomeUnknown, "")))
        try node.settle()
        #expect(node.forwarded.isEmpty)
    }

    @Test(arguments: ["SET a first", "GET a", "MGET a b"], [(2, 1_000, "1"), (11, 1_000, "0"), (11, 0, "1")])
    func writesBehindASlowSuccessAreDroppedAfterATimeout(slow: String, _ test: (ticks: Int, waited: Int, count: String))
        throws
    {
        node.isLeader = false
        client.send(slow)
        client.send("SET z late")
        client.close(after: UInt64(test.waited))
        try tick(test.ticks)
        node.isLeader = true
        #expect(try other.run() == [] && other.run("EXISTS z") == [test.count])
    }

    @Test func aClientWithoutRepliesCannotTimeOut() throws {
        node.isLeader = false
        client.send("CLIENT REPLY OFF|SET a first")
        try tick(1)
        client.send("SET z last")
        client.close(after: 100)
        try tick(11)
        node.isLeader = true
        #expect(try other.run() == [] && other.run("EXISTS z") == ["1"])
    }

    @Test(arguments: [0, 1_000]) func aDeleteOfManySlotsStopsAfterATimeout(waited: Int) throws {
        let keys = (0..<40).map { "k\($0)" }
        for key in keys { try node.put(key, "v") }
        node.isLeader = false
        client.send("DEL " + keys.joined(separator: " "))
        client.close(after: UInt64(waited))
        try tick(11)
        node.isLeader = true
        #expect(
            try other.run() == [] && other.run("EXISTS " + keys.joined(separator: " ")) == [waited > 0 ? "36" : "0"])
    }

    @Test func aDeleteOfManySlotsThatAdvancesIsFinished() throws {
        let keys = (0..<200).map { "k\($0)" }
        for key in keys { try node.put(key, "v") }
        client.send("DEL " + keys.joined(separator: " "))
        client.close(after: 100)
        for _ in 0..<6 {
            node.advance(milliseconds: 60)
            try node.step()
        }
        #expect(node.logged.count < 150, "the command outlasts the client's timeout of 250 ms")
        #expect(try other.run() == [] && other.run("EXISTS " + keys.joined(separator: " ")) == ["0"])
    }

    @Test func aClientCanTimeOutDuringTheFetchOfAScript() throws {
        client.scheduler.conversation.sharesCaches = true
        client.send("EVALSHA \(String(repeating: "a", count: 40)) 0|SET z late")
        client.close(after: 400)
        node.advance(milliseconds: 1_000)
        #expect(try other.run() == [] && client.fetched.count == 1 && other.run("EXISTS z") == ["0"])
    }

    @Test(arguments: [(0, 2), (1_000, 1)]) func publicationsBehindASlowOneAreDropped(waited: Int, sent: Int) throws {
        client.send("PUBLISH news first")
        client.send("PUBLISH news late")
        client.close(after: UInt64(waited))
        node.advance(milliseconds: 1_500)
        try node.settle()
        #expect(client.publications == sent && node.pipeline.work.count(.client) == 1)
    }

    @Test(arguments: [(3_000, false), (11_000, true)])
    func aWriteThatWasWaitingToBeMergedAgesDuringAPause(pause: Int, isAbandoned: Bool) throws {
        node.adopt(owner: 8, number: 2)
        node.inOneTurn {
            client.send("SET b late")
            node.advance(milliseconds: UInt64(pause))
        }
        node.pauses.tick(now: node.nanoseconds)
        node.pauses.tick(now: node.nanoseconds)
        node.pauses.tick(now: node.nanoseconds)
        node.advance(milliseconds: 1)
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [isAbandoned])
    }

    @Test func aMergedBatchIsRepeatedWithoutItsLateWrite() throws {
        node.adopt(owner: 8, number: 2)
        node.isLeader = false
        node.inOneTurn {
            other.send("SET b waiting")
            client.send("SET c late")
        }
        client.close(after: 1_000)
        try tick(11)
        // Without a pause, the client that waits keeps its retries.
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [false])
        node.advance(milliseconds: 3_000)
        try tick()
        #expect(node.forwarded.map { $0.request.isAbandoned?() } == [true])
        node.forwarded.removeFirst().done(.failed(.dropped))
        node.isLeader = true
        #expect(try other.run() == ["OK"] && other.run("EXISTS c") == ["0"])
    }
}
