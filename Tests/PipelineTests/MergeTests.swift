import Bytes
import FlotillaAuth
import FlotillaClientCore
import FlotillaDataModel
import FlotillaPipeline
import FlotillaRESP
import Keyspace
import Testing

/// The keys `b` and `c` are in one shard, and `a` in the other.
@Suite struct MergeTests {
    private let node: TestNode

    init() throws {
        node = try TestNode()
        // The node forwards everything, and `settle` serves the forwarded requests.
        node.adopt(owner: 8, number: 2)
    }

    /// Sends each command on a connection of its own.
    @discardableResult private func sendTogether(_ commands: String...) -> [TestConnection] {
        let connections = commands.indices.map { TestConnection(node, isProxy: true, id: Int64($0 + 1)) }
        node.inOneTurn { for (connection, command) in zip(connections, commands) { connection.send(command) } }
        return connections
    }

    private func replies(_ connections: [TestConnection]) throws -> [String] {
        try node.settle()
        return connections.flatMap { $0.replies }
    }

    /// The number of commands in each forwarded request.
    private func forwardedCounts() throws -> [Int] {
        try node.forwarded.map {
            guard case .batch(let bytes, _) = $0.request.attempt(in: nil) else { return 1 }
            var reader = ByteReader(bytes, place: "batch")
            return try CommandBatch(from: &reader).count
        }
    }

    @Test func writesShareAnEntryPerShardAndKeepTheirResults() throws {
        let wrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"
        let connections = sendTogether("RPUSH b x", "SET a 1", "RPUSH b y", "INCR b", "INCRBY c 7")
        #expect(try replies(connections) == ["1", "OK", "2", wrongType, "7"])
        #expect(node.logged.map(\.count) == [4, 1])
    }

    @Test func readsPopsAndDeletesAreMergedOnlyWithTheirKind() throws {
        try TestConnection(node, isProxy: true).run("RPUSH b x y z|SET c 1")
        let connections = sendTogether("LPOP b", "GET c", "DEL {b}1", "LPOP b", "GET {b}2", "SET {b}3 1", "DEL {b}4")
        #expect(try forwardedCounts() == [2, 2, 2, 1])
        #expect(node.forwarded.map(\.request.needsOutcome) == [true, false, false, false])
        #expect(try replies(connections) == ["x", "1", "0", "y", "nil", "OK", "0"])
    }

    @Test(arguments: [
        "WATCH b", "LRANGE b 0 -1", "LPOP b 2", "SUNIONSTORE b {b}1", "MULTI|SET b 1|SET {b}1 1|EXEC",
        "SET b \(String(repeating: "v", count: 5_000))", "HDEL b 1 2 3 4 5 6 7 8 9 10 11 12",
    ])
    func costlyCommandsAndWatchAreForwardedAlone(command: String) throws {
        sendTogether(command, command)
        #expect(try forwardedCounts() == [1, 1])
    }

    @Test func twoSetsOfPromptClientsBecomeOneBatch() throws {
        let connections = (1...20).map { TestConnection(node, isProxy: true, id: $0) }
        func send(on range: Range<Int>) { node.inOneTurn { for each in connections[range] { each.send("INCR b") } } }
        send(on: 0..<20)
        try node.settle()
        node.timers = []
        send(on: 0..<10)
        send(on: 10..<20)
        #expect(try forwardedCounts() == [10])
        node.advance(milliseconds: 1)
        try node.settle()
        #expect(node.logged.map(\.count) == [20, 10])
        send(on: 0..<10)
        #expect(try forwardedCounts() == [20])
        #expect(try replies(connections).compactMap { Int($0) }.sorted() == Array(1...50))
    }

    @Test func usersAreNotMerged() throws {
        let connections = (1...3).map { TestConnection(node, isProxy: true, id: $0) }
        connections[1].scheduler.caller.principal = .node
        node.inOneTurn { for connection in connections { connection.send("SET b 1") } }
        #expect(try forwardedCounts() == [2, 1])
    }

    @Test func aWatchedKeyNoticesAMergedWriteAndDelete() throws {
        let watcher = sendTogether("WATCH b", "GET c")[0]
        try node.settle()
        sendTogether("SET b 1", "SET c 1")
        sendTogether("DEL b", "DEL c")
        try node.settle()
        #expect(try watcher.run("MULTI|SET b 2|EXEC") == ["OK", "OK", "QUEUED", "nil"])
    }

    @Test(arguments: [KvError.Code.noSpace, .invalidArgument, .failedPrecondition])
    func aRefusalFailsOnlyItsOwnCommand(code: KvError.Code) throws {
        let connections = sendTogether("INCR b", "INCR c", "INCR c")
        node.forwarded.removeFirst().done(.failed(KvError(code, "\(code)")))
        #expect(try forwardedCounts() == [1, 1, 1])
        node.forwarded.removeFirst().done(.failed(KvError(code, "\(code)")))
        #expect(try replies(connections) == ["\(code)", "1", "2"])
    }

    @Test(arguments: [KvError.Code.outcomeUnknown, .internal])
    func aBatchThatMayHaveRunIsNotRepeated(code: KvError.Code) throws {
        let connections = sendTogether("INCR b", "INCR c")
        node.forwarded.removeFirst().done(.failed(KvError(code, "")))
        #expect(try replies(connections) == ["\(code)", "\(code)"] && node.logged.isEmpty)
    }

    @Test func theRestOfACutBatchIsForwardedAgain() throws {
        try node.put("b", String(repeating: "v", count: 2 << 20))
        try node.put("c", "small")
        #expect(try replies(sendTogether("GET b", "GET c", "GET c")).map(\.utf8.count) == [2 << 20, 5, 5])
    }

    @Test func aBatchIsRetriedUntilAllItsClientsAreGone() throws {
        let connections = sendTogether("INCR b", "INCR c")
        let request = try #require(node.forwarded.first).request
        connections[0].scheduler.caller.cancel()
        #expect(request.isAbandoned?() == false)
        connections[1].scheduler.caller.cancel()
        #expect(request.isAbandoned?() == true)
    }
}
