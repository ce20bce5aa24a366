import FlotillaDataModel
import FlotillaSharding
import FlotillaTestTraits
import Keyspace
import RaftLog
import Testing

/// Rows in memory, and the cost of the last transaction.
private final class Store {
    let rows = BufferedRows(over: nil, time: 1)
    var (rules, cost): (ClusterVersion, Int) = (.v4, 0)

    @discardableResult func run(_ lines: String...) throws -> [Reply] { try run(lines) }

    @discardableResult func run(_ lines: [String]) throws -> [Reply] {
        let execution = try Transaction(lines.map(typed)).execute(on: rows, version: 1, isLogged: true, rules: rules)
        rows.store(execution.keys, execution.rows)
        cost = execution.cost
        return execution.outcome.answers.map(\.reply)
    }

    func record() throws -> KeyRecord { KeyRecord(row: try #require(try rows.row(KeyRows.userKey(bytes("z"))))) }

    func elementRows() throws -> Int {
        let next = try rows.rows(from: [KeyRows.element], to: [KeyRows.element + 1], reverse: false, keysOnly: true)
        var count = 0
        while try next() != nil { count += 1 }
        return count
    }
}

@Suite struct RankCountTests {
    private func fill(_ range: Range<Int>, key: String = "z") -> String {
        "zadd \(key) " + range.map { "\($0) m\($0)" }.joined(separator: " ")
    }

    /// Version 3 has no counts, and finds every result by a scan. Long names give deep trees, and longer ones ties.
    @Test(.optimizedOnly, arguments: [(0, 5_000), (0, 1), (440, 1), (446, 1), (460, 3)])
    func countsAgreeWithScans(padding: Int, scores: Int) throws {
        let (counted, scanned) = (Store(), Store())
        (counted.rules, scanned.rules) = (.v3, .v3)
        var state = UInt64(padding + scores)
        func draw(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            return Int(state >> 33) % bound
        }
        func name() -> String { String(repeating: "x", count: padding) + "\(draw(12_000))" }
        let (rounds, step) = padding == 0 ? (60, 500) : (24, 300)
        for round in 0..<rounds {
            if round == 4 { counted.rules = .v4 }
            let size = min(round + 1, rounds - round) * step / 2
            let (rank, known) = (draw(size), name())
            let writes =
                round < rounds * 2 / 3
                ? ["zadd z " + (0..<step).map { _ in "\(draw(scores)) \(name())" }.joined(separator: " ")]
                : ["zremrangebyrank z \(rank) \(rank + draw(step))", "zpopmin z 140", "zpopmax z 140"]
            let lines =
                writes + [
                    "zadd z \(draw(scores)) \(known)", "zrank z \(known)", "zrevrank z \(known)",
                    "zrange z \(rank) \(rank + 3)", "zrevrange z \(rank) \(rank + 3)",
                    "zcount z (\(draw(scores)) \(draw(2 * scores))", "zlexcount z [\(name()) (\(known)",
                    "zlexcount z (\(known) +", "zrevrangebyscore z \(draw(scores)) 0 limit \(rank) 3",
                    "zrangebylex z (\(name()) + limit \(rank / 2) 2",
                ]
            let agree = try zip(counted.run(lines), scanned.run(lines)).map { $0 == $1 }
            try #require(agree.firstIndex(of: false) == nil, "round \(round)")
            if round == rounds * 2 / 3 - 1 { #expect(try counted.elementRows() > scanned.elementRows()) }
        }
        try counted.run("zpopmin z 100000")
        #expect(try counted.elementRows() == 0)
    }

    @Test func theCostOfARankDoesNotGrowWithTheSet() throws {
        let costs = try [2_000, 30_000].map { size in
            let (store, rank) = (Store(), size / 256 * 128 + 64)
            try store.run(fill(0..<size))
            let replies = try store.run("zrank z m\(rank)", "zcount z 64 (\(rank)", "zrange z \(rank) \(rank)")
            #expect(replies == [.integer(rank), .integer(rank - 64), .array([.bytes(bytes("m\(rank)"))])])
            return store.cost
        }
        #expect(costs[1] < 2 * costs[0])
    }

    @Test func theCostOfAWriteGrowsOnlyWithTheTreesDepth() throws {
        let costs = try [2_000, 30_000].map { size in
            let store = Store()
            try store.run(fill(0..<size))
            try store.run("zadd z 1 x", "zpopmax z")
            return store.cost
        }
        #expect(costs[1] < 2 * costs[0])
    }

    @Test func existingSetsAreCountedInStepsAfterFinalization() throws {
        let bench = try MachineBench.finalized()
        func record() throws -> KeyRecord {
            try #require(try bench.reader.record(of: bytes("{t}a"), shardCount: 1).get())
        }
        try bench.reply(fill(0..<40_000, key: "{t}z"))
        #expect(try !bench.reader.isDue(0, clock: nil))
        try bench.run(.activateVersion(.init(.v4, prepared: activationOfVersion3.prepared)))
        try bench.run(.passTime)
        try bench.execute(KeyStep(bytes("{t}z"), .rename(to: bytes("{t}a"), replaces: true)))
        try bench.reply("zadd {t}a -1 first")
        let version = try record().version
        var entries = 0
        for _ in 0..<10 where try bench.reader.isDue(0, clock: nil) {
            try bench.restart()
            try bench.run(.passTime)
            entries += 1
            #expect(try bench.reply("zrank {t}a m20000") == .integer(20_001))
        }
        #expect(try entries == 3 && !record().needsRankCounts && record().version == version)
        #expect(try bench.rowCount(KeyRows.uncounted) == 0)
    }

    @Test(arguments: [("sadd z @", "spop z"), ("hset z @ 1", "hdel z @"), ("zadd z @ @", "zpopmin z")])
    func aSmallCollectionLeavesItsTombstonesBehind(add: String, remove: String) throws {
        let results = try [ClusterVersion.v3, .v4].map { rules in
            let store = Store()
            store.rules = rules
            try store.run((0..<10).map { add.replacing("@", with: "\($0)") })
            var prefixes: Set<[UInt8]?> = []
            let replies = try (10..<210).flatMap { number in
                prefixes.insert(try store.record().elementPrefix)
                return try store.run([add, remove].map { $0.replacing("@", with: "\(number)") })
            }
            return (ids: prefixes.count, replies: replies, rows: try store.elementRows())
        }
        #expect(results.map(\.ids) == [1, 5])
        #expect(results[0].replies == results[1].replies && results[0].rows == results[1].rows)
    }

    @Test func aLargeValueIsNeitherRelocatedNorReadOften() throws {
        let store = Store()
        try store.run("hset z large " + String(repeating: "x", count: 300_000))
        let prefix = try store.record().elementPrefix
        let costly = try (0..<300).count { _ in
            try store.run("hset z a 1", "hdel z a")
            return store.cost > 100_000
        }
        #expect(try costly == 1 && store.record().elementPrefix == prefix)
    }
}
