import FlotillaDataModel
import Keyspace
import Testing

/// Commands that fill a new collection have their own insertion path. Released logs need its rows and charges to equal
/// those of `ZADD` and `SADD`.
@Suite struct BulkInsertionTests {
    private let rows = BufferedRows(over: nil, time: 1)

    private func execute(_ commands: [TypedCommand], rules: ClusterVersion = .v4) throws -> Execution {
        try Transaction(commands).execute(on: rows, version: 1, isLogged: true, rules: rules)
    }

    private func store(_ line: String) throws {
        let execution = try execute([typed(line)])
        rows.store(execution.keys, execution.rows)
    }

    private func strings(_ line: String, rules: ClusterVersion = .v4) throws -> [String] {
        func flatten(_ reply: Reply) -> [String] {
            switch reply {
            case .bytes(let bytes): [String(decoding: bytes, as: UTF8.self)]
            case .double(let score): ["\(score)"]
            case .list(_, let items): items.flatMap(flatten)
            default: []
            }
        }
        return try execute([typed(line)], rules: rules).outcome.answers.flatMap { flatten($0.reply) }
    }

    /// Released logs need the old results. The new ones are those of Redis 7.0 and Valkey 9.1.
    @Test(arguments: [
        ("zinter 2 two inf WEIGHTS 1 0", "2.0", "0.0"), ("zinter 2 inf two WEIGHTS 0 1", "2.0", "2.0"),
        ("zinter 2 inf inf WEIGHTS 1 0", "inf", "0.0"), ("zinter 2 two inf WEIGHTS 1 0 AGGREGATE MIN", "0.0", "2.0"),
        ("zinter 2 two inf WEIGHTS -1 0 AGGREGATE MAX", "0.0", "-2.0"), ("zunion 2 two inf WEIGHTS 1 0", "2.0", "2.0"),
        ("zunion 3 large inf two WEIGHTS 1 -1 1", "2.0", "0.0"),
        ("zinter 3 inf large two WEIGHTS -1 1 1", "2.0", "0.0"),
    ]) func infiniteScoresCombineByTheRulesOfTheirVersion(line: String, old: String, new: String) throws {
        for stored in ["zadd two 2 m", "zadd inf inf m", "zadd large inf m inf n"] { try store(stored) }
        #expect(try [.v5, .v6].map { try strings(line + " WITHSCORES", rules: $0)[1] } == [old, new])
    }

    /// - Parameter single: reads the same sources, then inserts the members one by one.
    private func expectEqual(bulk: String, single: [String], rules: ClusterVersion) throws {
        let left = try execute([typed(bulk)], rules: rules)
        let right = try execute(single.map(typed), rules: rules)
        #expect(!left.rows.isEmpty)
        #expect(left.rows.elementsEqual(right.rows) { $0.key == $1.key && $0.value == $1.value })
        #expect(left.keys.filter(\.isChanged).map(\.record) == right.keys.filter(\.isChanged).map(\.record))
        #expect(left.cost == right.cost)
    }

    /// Paddings around 448 bytes cut the members in the score index.
    @Test(arguments: [(1, 0), (9, 0), (700, 0), (300, 20), (300, 446)], [ClusterVersion.v3, .v4])
    func storedSortedSetEqualsSingleInsertions(size: (count: Int, padding: Int), rules: ClusterVersion) throws {
        let padding = String(repeating: "x", count: size.padding)
        let scores = ["-inf", "-1.5", "-0", "0", "2", "2", "1e300", "inf"]
        try store("zadd a " + (0..<size.count).map { "\(scores[$0 % 8]) \(padding)\($0)" }.joined(separator: " "))
        try store("zadd b " + (0..<size.count).map { "\($0 % 5) \(padding)\(2 * $0)" }.joined(separator: " "))
        let sources = [
            ("zunionstore t 2 a b", "zunion 2 a b"), ("zinterstore t 2 a b", "zinter 2 a b"),
            ("zrangestore t a 0 -1 REV", "zrange a 0 -1 REV"),
        ]
        for (bulk, read) in sources {
            let found = try strings(read + " WITHSCORES")
            let pairs = stride(from: 0, to: found.count, by: 2).map { "\(found[$0 + 1]) \(found[$0])" }
            try expectEqual(bulk: bulk, single: [read, "zadd t " + pairs.joined(separator: " ")], rules: rules)
        }
    }

    @Test(arguments: ["", "member"], [ClusterVersion.v3, .v4])
    func storedSetEqualsSingleInsertions(prefix: String, rules: ClusterVersion) throws {
        try store("sadd a " + (0..<300).map { "\(prefix)\($0)" }.joined(separator: " "))
        try store("sadd b " + (0..<300).map { "\(prefix)\(3 * $0)" }.joined(separator: " "))
        for name in ["sunion", "sinter", "sdiff"] {
            let add = "sadd t " + (try strings("\(name) a b")).joined(separator: " ")
            try expectEqual(bulk: "\(name)store t a b", single: ["\(name) a b", add], rules: rules)
        }
    }

    @Test func unionIsOrderedByScoreAndMember() throws {
        try store("zadd a 0 b 0 ab 0 a 0 abcdefghij 0 abcdefghi 0 c -1 z 1 y")
        #expect(try strings("zunion 1 a") == ["z", "a", "ab", "abcdefghi", "abcdefghij", "b", "c", "y"])
    }
}
