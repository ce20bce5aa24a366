import FlotillaDataModel
import FlotillaPipeline
import FlotillaSharding
import Keyspace
import Testing

@Suite struct SpaceAdmissionTests {
    /// The list `{a}l`, the set `{a}e` and the string `{a}s` have about 20 kB each.
    private func loaded(_ version: ClusterVersion = .newest) throws -> (TestNode, TestConnection) {
        let node = try TestNode(version: version)
        let client = TestConnection(node)
        let elements = (0..<20).map { $0 == 10 ? "mid" : "\($0)" + String(repeating: "x", count: 1_000) }.joined(
            separator: " ")
        #expect(
            try client.run("RPUSH {a}l \(elements)|SADD {a}e \(elements)|SETRANGE {a}s 19999 x") == [
                "20", "20", "20000",
            ])
        return (node, client)
    }

    @Test(
        arguments: [ClusterVersion.v3, .v4],
        [
            "COPY {a}l {a}n", "SUNIONSTORE {a}n {a}e", "SORT {a}l ALPHA STORE {a}n", "BITOP NOT {a}n {a}s",
            "SETBIT {a}n 160000 1", "SETRANGE {a}n 20000 x", "APPEND {a}s x", "RENAME {a}s {a}n", "EXPIRE {a}s 100",
            "LINSERT {a}l BEFORE mid x", "LREM {a}l 1 mid", "EVAL COPY,{a}l,{a}n 1 {a}l",
            "MULTI|SET {a}n 1|COPY {a}l {a}m|EXEC",
        ])
    func aWriteIsAdmittedByWhatItWrites(version: ClusterVersion, command: String) throws {
        let (node, client) = try loaded(version)
        try node.reportSpace(budget: 5_000)
        #expect(try client.run(command).last == "noSpace")
        #expect(try client.run("EXISTS {a}n|LLEN {a}l|STRLEN {a}s") == ["0", "20", "20000"])
        #expect(try client.run("RPUSH {a}t 1|COPY {a}t {a}u") == ["1", "1"])
        try node.reportSpace(budget: 100_000)
        #expect(try !["noSpace", "busy"].contains(client.run(command).last))
        #expect(node.space.withLedger { $0.bytesInFlight } == 0)
    }

    @Test(arguments: [ClusterVersion.v3, .v4]) func writesInFlightShareTheBudget(version: ClusterVersion) throws {
        let (node, client) = try loaded(version)
        try node.reportSpace(budget: 50_000)
        let clients = (2..<6).map { TestConnection(node, id: $0) }
        for (index, client) in clients.enumerated() { client.send("COPY {a}l {a}\(index)") }
        #expect(try clients.flatMap { try $0.run() } == ["1", "1", "busy", "busy"])
        try node.reportSpace(budget: 50_000)
        #expect(try client.run("COPY {a}l {a}x|COPY {a}x {a}y|COPY {a}y {a}z") == ["1", "1", "busy"])
    }

    @Test func theRecoverySpaceIsKeptForDeletes() throws {
        let (node, client) = try loaded()
        try node.reportSpace(.removalsOnly)
        #expect(try client.run("SREM {a}e mid|SADD {a}e mid") == ["1", "noSpace"])
        try node.reportSpace(.deletesOnly, budget: 0)
        #expect(try client.run("LPOP {a}l|DEL {a}l|UNLINK {a}e|STRLEN {a}s") == ["noSpace", "1", "1", "20000"])
    }

    @Test(arguments: ["WATCH a|MULTI|GET a|EXEC", "EVAL GET,a 1 a", "EVAL DEL,a 1 a", "GETDEL a"])
    func loggedReadsAndDeletesWorkOnAFullDisk(commands: String) throws {
        let (node, client) = try loaded()
        try node.put("a", "1")
        try node.reportSpace(.filledByOthers, budget: 5_000)
        #expect(try client.run(commands).last == "1")
    }

    @Test func eachDeletedLongKeyIsChargedOnce() throws {
        let (node, client) = try loaded()
        let key = "{a}" + String(repeating: "x", count: 8_000)
        func multi(_ commands: [String]) throws -> String? {
            try node.reportSpace()
            return try client.run("MULTI|\(commands.joined(separator: "|"))|EXEC").last
        }
        #expect(try multi((1...8).map { "HDEL \(key) \($0)|EXISTS \(key)\($0)" }) != "noSpace")
        #expect(try multi(["SET {a}n 1"] + (1...8).map { "DEL \(key)\($0)" }) == "noSpace")
    }

    @Test func aSilentFlushWorksOnAFullDisk() throws {
        let (node, client) = try loaded()
        try node.reportSpace(.deletesOnly, budget: 0)
        let flush = CommandBatch(Transaction([TypedCommand(.flushKey, [bytes("{a}l")])]))
        node.pipeline.execute(flush, for: Caller(origin: .unknown), forwards: false) { _ in }
        try node.settle()
        #expect(try client.run("EXISTS {a}l") == ["0"])
    }

    @Test(arguments: [(1 << 20, 1), (1 << 30, 3)])
    func rangeDeletesRunOneAtATimeWhileSpaceIsShort(budget: Int, concurrent: Int) throws {
        let (node, client) = try loaded()
        try node.reportSpace(budget: budget)
        let delete = CommandBatch(Transaction([KeyStep(bytes("{a}"), .deleteAll(limit: 1))]))
        let before = node.commits.count
        for _ in 0..<3 { node.pipeline.execute(delete, for: Caller(origin: .unknown), forwards: false) { _ in } }
        #expect(node.commits.count - before == concurrent)
        try node.settle()
        #expect(try client.run("EXISTS {a}l {a}e {a}s") == ["0"])
    }

    @Test func aPipelineWaitsForTheNextMeasurement() throws {
        let (node, client) = try loaded()
        try client.run("SETRANGE {a}s 199999 x")
        try node.reportSpace(budget: 500_000)
        client.send("APPEND {a}s x|APPEND {a}s x|APPEND {a}s x")
        for _ in 0..<8 { try node.step() }
        #expect(client.replies.count == 2)
        try node.reportSpace(budget: 500_000)
        #expect(try client.run() == ["200001", "200002", "200003"])
    }

    @Test func scatteredSpaceTakesOnlySmallRows() throws {
        let (node, client) = try loaded()
        try node.reportSpace(rowBytesMax: 4_096)
        let large = String(repeating: "x", count: 5_000)
        #expect(try client.run("COPY {a}l {a}m|COPY {a}s {a}n|SET {a}n \(large)") == ["1", "noSpace", "noSpace"])
    }

    @Test func aResultThatASessionKeepsIsCharged() throws {
        let (node, client) = try loaded()
        try node.reportSpace(budget: 5_000)
        let transaction = KvTransaction([KeyStep(bytes("{a}s"), .read), KeyStep(bytes("{a}s"), .delete())])
        let session = SessionStamp(
            token: .init(repeating: 1, count: SessionStamp.tokenBytes), end: 1_060_000, sequence: 1, lowestUnanswered: 1
        )
        let results = try node.request(KvRequest(id: 1, .transact(transaction, session)))
        let error: KvError? = if case .failed(let error)? = results.first { error } else { nil }
        #expect(error?.code == .noSpace)
        #expect(try client.run("EXISTS {a}s") == ["1"])
    }

    /// The bytes and the accounting are part of cluster version 4.
    @Test func theLogFormatIsPinned() throws {
        let node = try TestNode(version: .v4)
        try node.put("a", String(repeating: "x", count: 400))
        let append = GroupCommand.write(key: bytes("a"), .append(value: [7]), nil)
        let entry = append.proposal(within: WriteAllowance(expandedMax: 289, rowBytesMax: 512))
        #expect(entry == [20, 31, 0xA1, 2, 1, 0x80, 4, 1, 1, 97, 0, 2, 1, 7])
        #expect(try node.apply(entry) == .key(.appended(length: 401)))
        #expect(try node.apply(entry) == .refused(.noSpace(WriteSize(bytes: 290, rowBytes: 467))))
        #expect(try GroupReader(node.layout, in: node.snapshot()).expandedBytes() == 289)
    }
}
