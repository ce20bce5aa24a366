import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import Testing

func typed(_ text: String) throws -> TypedCommand {
    let words = text.split(separator: " ").map(String.init)
    return TypedCommand(try #require(CommandSpec.named(words[0])), words.dropFirst().map(bytes))
}

extension MachineBench where Machine == GroupMachine {
    @discardableResult
    func execute(_ commands: any KeyCommand..., in session: SessionStamp? = nil) throws -> GroupReply {
        try run(.execute(CommandBatch(Transaction(commands)), session))
    }

    @discardableResult
    func reply(_ text: String, in session: SessionStamp? = nil) throws -> Reply? {
        if case .transacted(let outcome) = try execute(typed(text), in: session) {
            outcome.answers[0].reply
        } else {
            nil
        }
    }

    func rowCount(_ kind: UInt8) throws -> Int {
        var count = 0
        try engine.snapshot().scan(#require(try reader.family(0)), lower: [kind], upper: [kind + 1]) { _, _ in
            count += 1
            return true
        }
        return count
    }
}

@Suite struct CollectionTests {
    private func numbers(_ count: Int, each: Int = 1) -> String {
        (0..<count * each).map { "\(10_000 + $0 / each)" }.joined(separator: " ")
    }

    @Test(arguments: 0..<7) func removedCollectionsAreReclaimedInTheBackground(way: Int) throws {
        let bench = try MachineBench.finalized()
        let (key, count) = (bytes("{t}list"), way == 0 ? 17_000 : 100)
        try bench.reply("rpush {t}list \(numbers(count))")
        try bench.restart()
        switch way {
        case 0: try bench.execute(KeyStep(key, .delete()))
        case 1: _ = try bench.write("{t}list", .put(value: [1]))
        case 2: try bench.execute(KeyStep(key, .limit(.lasts(5))))
        case 3: try bench.run(.clear(0, after: []))
        case 4:
            try bench.execute(
                KeyStep(bytes("{t}"), .set(value: [])), KeyStep(bytes("{t}"), .rename(to: key, replaces: true)))
        case 5: try bench.reply("ltrim {t}list 1 0")
        default:
            try bench.execute(
                KeyStep(key, .rename(to: bytes("{t}"), replaces: true)), KeyStep(bytes("{t}"), .deleteAll(limit: 9)))
        }
        #expect(try bench.rowCount(KeyRows.element) == count)
        try bench.execute(
            typed("sadd {t}kept a b"), KeyStep(bytes("{t}kept"), .rename(to: bytes("{t}moved"), replaces: true)))
        bench.now += 10
        for _ in 0..<3 where try bench.reader.isDue(0, clock: bench.now) { try bench.run(.passTime) }
        #expect(try [KeyRows.element, KeyRows.garbage].map(bench.rowCount) == [2, 0])
        #expect(try bench.reply("sismember {t}moved b") == .integer(1))
    }

    @Test func costDoesNotDependOnTheCollectionsSize() throws {
        let costs = try [200, 4_000].map { size in
            let bench = try MachineBench.finalized()
            for command in ["rpush l", "hset h", "zadd z"] { try bench.reply("\(command) \(numbers(size, each: 2))") }
            let rows = try bench.reader.speculativeRows(of: 0, at: nil).get()
            return try [
                "lpush l x", "rpop l", "lindex l 150", "hget h 10100", "zadd z 1 x", "zrangebyscore z 10150 10159",
                "zpopmax z",
            ]
            .map { try Transaction([typed($0)]).execute(on: rows, version: 1, isLogged: true, rules: .v3).cost }
        }
        #expect(costs[0] == costs[1])
    }

    @Test(arguments: 0..<3) func aRetriedPopReturnsItsLargeElement(ending: Int) throws {
        let bench = try MachineBench.finalized()
        let (session, large) = (TestSession(1, end: bench.now + 1_000), String(repeating: "x", count: 100_000))
        try bench.reply("rpush q \(large) next")
        for _ in 0..<2 {
            #expect(try bench.reply("lpop q", in: session.stamp(1)) == .bytes(bytes(large)))
            try bench.restart()
        }
        #expect(try bench.reply("llen q") == .integer(1))
        switch ending {
        case 0: try bench.reply("lpop q", in: session.stamp(2, lowest: 2))
        case 1: try bench.run(.closeSession(0, token: session.token))
        default: bench.now += 2_000
        }
        try bench.run(.passTime)
        #expect(try bench.rowCount(ShardRows.result) == 0)
    }

    @Test func anOversizedReplyChangesNothing() throws {
        let bench = try MachineBench.finalized()
        let push = TypedCommand(try typed("rpush q").spec, [bytes("q"), [UInt8](repeating: 1, count: 5 << 20)])
        try bench.execute(push, push)
        #expect("\(try bench.execute(typed("lpop q 2")))".contains("\(Limits.transactionAnswersMax) bytes"))
        #expect(try bench.reply("llen q") == .integer(2))
    }

    @Test func skippingOwnDeletesCountsTowardsTheLimit() throws {
        let bench = try MachineBench.finalized()
        try bench.reply("sadd s kept \(numbers(3_000))")
        let commands = try [typed("srem s \(numbers(3_000))")] + Array(repeating: typed("smembers s"), count: 1_000)
        #expect("\(try bench.run(.execute(CommandBatch(Transaction(commands)), nil)))".contains("would scan more"))
    }

    @Test func anApproximateTrimStopsAtItsByteBudget() throws {
        let bench = try MachineBench.finalized()
        let add = try typed("xadd s * field")
        for _ in 0..<5 {
            try bench.execute(TypedCommand(add.spec, add.arguments + [[UInt8](repeating: 1, count: 4 << 20)]))
        }
        #expect(try bench.reply("xtrim s maxlen ~ 0") == .integer(4))
    }

    @Test func collectionsNeedVersion3AndRefuseNativeWrites() throws {
        #expect(try MachineBench.group().reply("sadd s a") == nil)
        let bench = try MachineBench.finalized()
        try bench.reply("sadd s a")
        #expect(try bench.write("s", .append(value: [1])) == .refused(.invalid(ValueType.set.nativeError)))
    }

    @Test func scriptEffectsApplyOnlyIfTheirResultsStillHold() throws {
        let bench = try MachineBench.finalized()
        try bench.reply("hset h a 1")
        let call = ScriptCall(source: [], keys: [bytes("h")], arguments: [], keyPrefix: [], isReadOnly: false)
        let recorder = ScriptRecorder(try bench.reader.speculativeRows(of: 0, at: nil).get())
        let effects = try recorder.run(Transaction([call])) { _ in
            try recorder.execute([typed("hset h b 1"), typed("hget h a")], revealsExpiry: false)[1].reply
        }.effects.commands[0]
        try bench.reply("hset h a 2")
        #expect(try bench.execute(effects) == .refused(.busy(CommandRefusal.scriptConflict.message)))
        #expect(try bench.reply("hget h b") == .null)
        try bench.reply("hset h a 1 unrelated 1")
        try bench.execute(effects)
        #expect(try bench.reply("hget h b") == .bytes(bytes("1")))
    }

    @Test func passTimeCompletesTheSampleOfAShardWithoutWrites() throws {
        let bench = try MachineBench.group(shards: 1)
        _ = try bench.run((0..<8_000).map { command("key\($0)", .set(value: [])) })
        let family = try #require(try bench.reader.family(0))
        try bench.run(.passTime)
        try bench.run(.activateVersion(activationOfVersion3))
        for _ in 0..<8 {
            #expect(try bench.reader.unsampledFamilies() == [family])
            try bench.run(.passTime)
        }
        #expect(try bench.reader.unsampledFamilies().isEmpty)
        #expect((6_500...9_500).contains(try bench.reader.estimatedKeys(in: family) ?? 0))
    }

    @Test func theKeyEstimateIgnoresOverwritesAndIncludesOlderKeys() throws {
        let bench = try MachineBench.group(shards: 1)
        func estimate(after action: KeyAction, _ keys: Range<Int>) throws -> UInt64? {
            _ = try bench.run(keys.map { command("key\($0)", action) })
            return try bench.reader.estimatedKeys(in: #require(try bench.reader.family(0)))
        }
        #expect(try estimate(after: .set(value: []), 0..<8_000) == nil)
        try bench.run(.activateVersion(activationOfVersion3))
        let first = try #require(try estimate(after: .set(value: []), 8_000..<10_000))
        #expect((8_000...12_000).contains(first))
        #expect(try estimate(after: .set(value: [], .lasts(99)), 0..<3_000) == first)
        #expect(try estimate(after: .delete(), 0..<10_000) == 0)
    }
}
