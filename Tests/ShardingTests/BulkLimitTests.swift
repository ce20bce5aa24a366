import FlotillaDataModel
import FlotillaSharding
import FlotillaTestTraits
import Keyspace
import RaftLog
import Testing

/// Long keys and bulk commands, before and after cluster version 4.
@Suite(.serialized) struct BulkLimitTests {
    private let rows = BufferedRows(over: nil, time: 1)
    private let padding = [UInt8](repeating: 0x78, count: 1_000)

    @discardableResult
    private func run(_ commands: [any KeyCommand], rules: ClusterVersion = .v4, stores: Bool = true) throws -> Execution
    {
        let transaction = Transaction(commands)
        let execution = try transaction.execute(on: rows, version: 1, isLogged: !transaction.isRead, rules: rules)
        if stores { rows.store(execution.keys, execution.rows) }
        return execution
    }

    private func reply(_ text: String, rules: ClusterVersion = .v4, stores: Bool = true) throws -> Reply {
        do { return try run([typed(text)], rules: rules, stores: stores).outcome.answers[0].reply } catch let refusal
            as CommandRefusal
        {
            return .error(refusal.message)
        }
    }

    private func fill(_ text: String, count: Int, _ words: (Int) -> [[UInt8]]) throws {
        let command = try typed(text)
        for start in stride(from: 0, to: count, by: 10_000) {
            let arguments = (start..<min(count, start + 10_000)).flatMap(words)
            try run([TypedCommand(command.spec, command.arguments + arguments)])
        }
    }

    @Test func largeLists() throws {
        try fill("rpush l", count: 70_000) { [$0 == 35_000 ? bytes("middle") : padding] }
        let isComplete = try reply("lrange l 0 9999") == .array(Array(repeating: .bytes(padding), count: 10_000))
        #expect(isComplete)
        #expect("\(try reply("lrange l 0 39999"))".contains("33554432 bytes; read the range in several parts"))
        #expect("\(try reply("lrem l 0 middle", rules: .v3))".contains("would"))
        #expect(try [reply("lrem l 0 middle"), reply("lpos l middle")] == [.integer(1), .null])
        try fill("rpush l", count: 70_000) { [bytes("\($0)")] }
        #expect(try [reply("ltrim l 0 39999"), reply("llen l")] == [.status("OK"), .integer(40_000)])
    }

    @Test(.optimizedOnly) func largeRangesOfASortedSetAreRemoved() throws {
        try fill("zadd z", count: 46_000) { [bytes("\($0)"), bytes("\($0)") + padding] }
        #expect("\(try reply("zremrangebyscore z 0 44999", rules: .v3))".contains("67108864 bytes; remove the members"))
        let rebuilt = try run([typed("zremrangebyscore z 0 44999")], stores: false)
        #expect(rebuilt.outcome.answers[0].reply == .integer(45_000) && rebuilt.rows.count < 3_000)
        try fill("zadd z", count: 30_000) { [bytes("50000"), bytes("\($0)")] }
        #expect(try reply("zremrangebyrank z 0 44999", stores: false) == .integer(45_000))
        #expect(try [reply("zremrangebyscore z 0 44999"), reply("zcard z")] == [.integer(45_000), .integer(31_000)])
    }

    @Test(.optimizedOnly, arguments: [0, 460], [0, 1]) func removalsAgreeWithVersion3(nameBytes: Int, scoreStep: Int)
        throws
    {
        let stem = String(repeating: "x", count: nameBytes)
        try fill("zadd z", count: 1_200) { [bytes("\($0 / 3 * 3 * scoreStep)"), bytes("\(stem)\(1_000 + $0)")] }
        for (low, high) in [(0, 255), (0, 1_150), (40, 1_199), (30, 1_160), (300, 900), (700, 702)] {
            for range in [
                "rank z \(low) \(high)", "score z \(low) \(high)",
                "lex z [\(stem)\(1_000 + low) (\(stem)\(1_000 + high)",
            ] {
                let lines = [
                    "zremrangeby\(range)", "zrange z 0 -1 withscores", "zcount z 9 1190", "zpopmax z", "zpopmin z",
                ]
                let replies = try [ClusterVersion.v3, .v4].map {
                    try run(lines.map(typed), rules: $0, stores: false).outcome.answers.map(\.reply)
                }
                let agree = replies[0] == replies[1]
                #expect(agree, "\(range.prefix(5)) \(low) \(high)")
            }
        }
    }

    @Test func deletedValuesDoNotCountAsLoaded() throws {
        let keys = (0..<10).map { bytes("{t}\($0)") }
        for key in keys { try run([KeyStep(key, .set(value: [UInt8](repeating: 1, count: 4 << 20)))]) }
        #expect(throws: CommandRefusal.self) { try run(keys.map { KeyStep($0, .delete()) }, rules: .v3) }
        #expect(try run(keys.map { KeyStep($0, .delete()) }).outcome.answers.allSatisfy { $0 == .done(true) })
    }

    @Test func applyRefusesLongKeysAndManyStepsBeforeVersion4() throws {
        let bench = try MachineBench.finalized()
        let (short, long) = (bytes("{t}"), bytes("{t}") + padding)
        let transactions: [[any KeyCommand]] = [
            [KeyStep(long, .set(value: []))], [KeyStep(short, .set(value: [])), KeyStep(long, .append([1]))],
            [KeyStep(short, .rename(to: long, replaces: true))],
            [KeyStep(short, .deleteRange(from: long, to: [], limit: 1))],
            Array(repeating: KeyStep(short, .delete()), count: 20_000),
        ]
        let commands =
            transactions.map { GroupCommand.execute(CommandBatch(Transaction($0)), nil) }
            + [.write(key: long, .put(value: []), nil), .write(key: long, .append(value: [1]), nil)]
        for command in commands { #expect("\(try bench.run(command))".contains("needs cluster version 4")) }
        try bench.run(
            .execute(CommandBatch(Transaction([KeyStep(short, .delete())]), rest: [Transaction(transactions[1])]), nil))
        #expect(try bench.rowCount(KeyRows.user) == 0)
        try bench.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        for command in commands {
            if case .refused(let refusal) = try bench.run(command) { Issue.record("\(refusal)") }
        }
        #expect(try bench.reader.get(long, shardCount: 1).get() == [1])
    }

    @Test(arguments: [GroupCommand.passTime, .clear(0, after: [])])
    func oneEntryRemovesFewLongKeys(command: GroupCommand) throws {
        let bench = try MachineBench.finalized()
        try bench.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        let steps = (0..<100).map {
            KeyStep(bytes("{t}\($0)") + repeatElement(1, count: 8_000), .set(value: [], .lasts(5)))
        }
        try bench.run(.execute(CommandBatch(Transaction(steps)), nil))
        bench.now += 10
        #expect(try bench.run(command) != .cleared(through: nil))
        #expect(try bench.rowCount(KeyRows.user) == 30)
        try bench.run(command)
        #expect(try bench.rowCount(KeyRows.user) == 0)
    }

    @Test func aPrefixStepIsBoundedByTheSizeOfItsKeys() throws {
        let tail = [UInt8](repeating: 1, count: 8_000)
        try run((0..<500).map { KeyStep(bytes("{t}\($0)") + tail, .set(value: [])) })
        let step = KeyStep(bytes("{t}"), .deleteAll(limit: 500))
        let execution = try run([step, step])
        #expect((100...300).contains(execution.keys.count))
        #expect(execution.outcome.answers == [.number(70), .number(1)])
    }
}
