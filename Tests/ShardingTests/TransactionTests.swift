import Engines
import FlotillaDataModel
import FlotillaSharding
import FlotillaTestTraits
import Keyspace
import RaftLog
import Testing

/// Several steps in one entry, and keys that end.
@Suite struct TransactionTests {
    typealias Bench = MachineBench<GroupMachine>

    private func take(
        _ bench: Bench, _ steps: [(String, KeyAction)], isAllOrNothing: Bool = false, guards: [KeyGuard] = []
    ) throws -> [CommandResult] {
        let transaction = KvTransaction(
            steps.map { KeyStep(bytes($0.0), $0.1) }, isAllOrNothing: isAllOrNothing, guards: guards)
        guard case .transacted(let outcome) = try bench.run(.transact(transaction, nil)) else {
            Issue.record("it was refused")
            return []
        }
        return outcome.answers.map(\.unversioned)
    }

    // MARK: - Steps

    @Test func versionsGrowWithEachWriteAndWithNothingElse() throws {
        let bench = try Bench.group()
        func version(_ steps: [KeyAction] = []) throws -> UInt64? {
            let transaction = KvTransaction((steps + [.read]).map { KeyStep(bytes("k"), $0) })
            guard case .transacted(let outcome) = try bench.run(.transact(transaction, nil)),
                case .value(_, _, let version)? = outcome.answers.last
            else { return nil }
            return version
        }
        _ = try bench.write("k", .put(value: bytes("7")))
        var last = try #require(try version())
        #expect(try version() == last)
        for action in [
            KeyAction.set(value: bytes("7")), .add(0), .append([]), .limit(.endless), .addDecimal(bytes("1")),
            .overwrite(from: 0, bytes("8")),
        ] {
            let next = try #require(try version([action]))
            #expect(next > last, "\(action)")
            #expect(try version() == next)
            last = next
        }
        for action in [
            KeyAction.set(value: [], if: .absent), .overwrite(from: 0, []), .add(.max), .limit(.kept, if: .hasEnd),
        ] {
            #expect(try version([action]) == last, "\(action) changes nothing")
        }
        for operation in [KeyOperation.append(value: []), .compareAndSet(expected: bytes("8"), value: bytes("9"))] {
            #expect(try bench.write("k", operation) != .key(.compared(succeeded: false)))
            let next = try #require(try version())
            #expect(next > last, "\(operation)")
            last = next
        }
        try bench.restart()
        #expect(try version() == last)
        #expect(try take(bench, [("k", .set(value: bytes("a"), if: .version(last - 1)))]) == [.done(false)])
        #expect(try take(bench, [("k", .set(value: bytes("9"), if: .version(last)))]) == [.done(true)])
        // It has its old value again.
        #expect(try take(bench, [("k", .delete())], guards: [KeyGuard(bytes("k"), .version(last))]).isEmpty)
        #expect(try take(bench, [("other", .delete(if: .version(0)))]) == [.done(false)])
    }

    /// Two programs may apply the same log: what it makes must not depend on which one does.
    @Test func whatAnEarlierProgramHasProposedGetsNoVersion() throws {
        let bench = try Bench.group()
        func version() throws -> UInt64? {
            let transaction = GroupCommand.transact(KvTransaction([KeyStep(bytes("k"), .read)]), nil)
            guard case .transacted(let outcome)? = try bench.apply([transaction.encoded]).first,
                case .value(_, _, let version)? = outcome.answers.first
            else { return nil }
            return version
        }
        let command = GroupCommand.write(key: bytes("k"), .put(value: []), nil)
        _ = try bench.apply([command.encoded])
        #expect(try version() == 0)
        _ = try bench.apply([command.proposal])
        #expect(try version() ?? 0 > 0)
        #expect(try GroupCommand(encoded: command.proposal) == command)
    }

    /// What the entries of one log number would be old elsewhere.
    @Test func aShardThatHasMovedGoesOnWithItsVersions() throws {
        let record = ShardRecord(state: .serving, epoch: 1)
        var moved = record
        moved.versionShift = 1_000
        #expect(try ShardRecord(encoded: moved.encoded) == moved)
        #expect(try ShardRecord(encoded: moved.encoded).versionShift == 1_000)
    }

    @Test func decimalsAreAddedExactly() throws {
        let bench = try Bench.group()
        #expect(try take(bench, [("k", .addDecimal(bytes("0.1")))]) == [.value(bytes("0.1"), end: nil)])
        #expect(try take(bench, [("k", .addDecimal(bytes("0.2")))]) == [.value(bytes("0.3"), end: nil)])
        #expect(try take(bench, [("k", .addDecimal(bytes("x")))]) == [.refused(.notANumber)])
        _ = try bench.write("k", .put(value: bytes("none")))
        #expect(try take(bench, [("k", .addDecimal(bytes("1")))]) == [.refused(.notANumber)])
        _ = try bench.write("k", .put(value: bytes("9e4932")))
        #expect(try take(bench, [("k", .addDecimal(bytes("1e4932")))]) == [.refused(.overflow)])
    }

    @Test func aCheckThatFailsSkipsItsStepsAndNoOthers() throws {
        let bench = try Bench.group()
        let steps: [(String, KeyAction)] = [
            ("k", .check(.absent, orSkip: 2)), ("k", .check(.absent, orSkip: 2)), ("k", .add(10)), ("k", .add(1)),
        ]
        #expect(try take(bench, steps) == [.done(true), .done(true), .number(10), .number(11)])
        #expect(try take(bench, steps) == [.done(false), .done(false), .done(false), .number(12)])
        for count in [-1, 1] { #expect(KvTransaction([KeyStep([1], .check(.absent, orSkip: count))]).flaw != nil) }
    }

    @Test func aRangeEndsBelowItsEndAndWithItsTag() throws {
        let bench = try Bench.group()
        for key in ["{a}1", "{a}2", "{a}3", "{a}4", "{b}1"] { _ = try bench.write(key, .put(value: [])) }
        func delete(_ start: String, _ end: String) throws -> [CommandResult] {
            try take(bench, [("{a}", .deleteRange(from: bytes(start), to: bytes(end), limit: 9))])
        }
        #expect(try delete("{a}4", "{a}2") == [.number(0)])
        #expect(try delete("{a}2", "{a}4") == [.number(2)])
        #expect(try delete("{a}2", "{z}") == [.number(1)])
        #expect(try bench.get("{a}1") == "" && bench.get("{b}1") == "")
    }

    @Test func manyKeysOfATagAreListedAndDeletedTogether() throws {
        let bench = try Bench.group()
        for number in 0..<600 {
            _ = try bench.write("{a}\(String("000\(number)".suffix(3)))", .put(value: bytes("\(number)")))
        }
        _ = try bench.write("{b}", .put(value: []))
        _ = try take(bench, [("{a}000", .set(value: bytes("brief"), .lasts(5))), ("{a}zzz", .set(value: []))])
        bench.now += 5
        func list(_ steps: [(String, KeyAction)]) throws -> [String] {
            guard case .pairs(let pairs)? = try take(bench, steps).last else { return ["nothing"] }
            return pairs.map { String(decoding: $0.key, as: UTF8.self) }
        }
        // What has ended isn't there, and what the same transaction does is seen.
        #expect(try list([("{a}", .list(from: [], limit: 2))]) == ["{a}001", "{a}002"])
        #expect(
            try list([
                ("{a}0015", .set(value: [])), ("{a}002", .delete()), ("{a}", .list(from: bytes("{a}001"), limit: 3)),
            ])
                == ["{a}001", "{a}0015", "{a}003"])
        #expect(try list([("{a}", .list(from: [], limit: 4_096))]).count == 600)
        #expect(try list([("{a}", .list(from: bytes("{b"), limit: 9))]) == [])
        #expect(try take(bench, [("{a}0", .deleteAll(limit: 50))]) == [.number(50)])
        #expect(try take(bench, [("{a}0", .deleteAll(limit: 4_096))]) == [.number(49)])
        #expect(try take(bench, [("{a}", .deleteAll(limit: 4_096))]) == [.number(501)])
        #expect(try take(bench, [("{a}", .deleteAll(limit: 1))]) == [.number(0)])
        #expect(try bench.get("{b}") == "")
        for (prefix, limit) in [("a", 1), ("{a", 1), ("{}", 1), ("{a}", 0), ("{a}", 4_097)] {
            let transaction = KvTransaction([KeyStep(bytes(prefix), .deleteAll(limit: limit))])
            #expect(transaction.flaw != nil, "\(prefix) \(limit)")
        }
        let many = [KeyStep](repeating: KeyStep(bytes("{a}"), .deleteAll(limit: 1)), count: 17)
        #expect(KvTransaction(many).flaw != nil && KvTransaction(Array(many.dropLast())).flaw == nil)
    }

    @Test func aShardIsClearedInSteps() throws {
        let bench = try Bench.group()
        let shard = Slot.shard(of: bytes("k"), shardCount: 4)
        _ = try take(bench, [("k", .set(value: [], .lasts(1_000)))])
        _ = try bench.write("{k}other", .put(value: []))
        #expect(try bench.run(.clear(shard, after: bytes("k"))) == .cleared(through: nil))
        #expect(try bench.get("k") == "" && bench.get("{k}other") == nil)
        #expect(try bench.run(.clear(shard, after: [])) == .cleared(through: nil))
        #expect(try bench.get("k") == nil && bench.get("{k}other") == nil)
        for number in 0..<3 { _ = try bench.write("{k}\(number)", .put(value: [UInt8](repeating: 7, count: 3 << 20))) }
        _ = try take(bench, [("{k}9", .set(value: [], .lasts(1_000)))])
        // Not all of what is to be read at once.
        #expect(try bench.run(.clear(shard, after: [])) == .cleared(through: bytes("{k}1")))
        #expect(try bench.run(.clear(shard, after: bytes("{k}1"))) == .cleared(through: nil))
        #expect(try bench.get("{k}9") == nil)
        #expect(try bench.run(.clear(9, after: [])) == .refused(.wrongGroup(shard: 9)))
    }

    /// What a process remembers of keys that ended long ago is not in the log.
    @Test func aReplicaThatHasRestartedClearsWhatTheOthersDo() throws {
        let benches = try (0..<2).map { _ in try Bench.group(shards: 1) }
        for bench in benches {
            _ = try take(bench, [("brief", .set(value: [], .lasts(1_000)))])
            bench.now += 1_000
            try bench.run(.passTime)
            for number in 0..<3 { _ = try bench.write("\(number)", .put(value: [UInt8](repeating: 7, count: 3 << 20))) }
        }
        try benches[0].restart()
        let replies = try benches.map { try $0.run(.clear(0, after: [])) }
        #expect(replies[0] == replies[1])
        for number in 0..<3 {
            #expect(try benches[0].get("\(number)", shards: 1) == benches[1].get("\(number)", shards: 1))
        }
    }

    @Test func laterStepsSeeWhatEarlierOnesHaveDone() throws {
        let bench = try Bench.group()
        let answers = try take(
            bench,
            [
                ("k", .set(value: bytes("1"))), ("k", .add(41)), ("k", .append(bytes("!"))), ("k", .read),
                ("k", .overwrite(from: 4, bytes("x"))), ("k", .add(1)), ("k", .delete()), ("k", .read),
                ("k", .delete()),
            ])
        #expect(
            answers == [
                .done(true), .number(42), .length(3), .value(bytes("42!"), end: nil), .length(5), .refused(.notANumber),
                .done(true), .absent, .done(false),
            ])
        #expect(try bench.get("k") == nil)
    }

    /// A plain set looks at less where nothing ends. With a step behind it that only reads, the same one doesn't.
    @Test(arguments: UInt64(1)...10) func aPlainSetWritesWhatOneAmongOthersDoes(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let benches = try (0..<2).map { _ in try Bench.group(shards: 1) }
        func outcome(_ bench: Bench, _ steps: [KeyStep]) throws -> CommandOutcome? {
            guard case .transacted(let outcome) = try bench.run(.transact(KvTransaction(steps), nil)) else {
                return nil
            }
            return outcome
        }
        func rows(_ bench: Bench) throws -> [[UInt8]: [UInt8]] {
            var rows: [[UInt8]: [UInt8]] = [:]
            guard let family = try bench.reader.family(0) else { return rows }
            try bench.engine.snapshot().scan(family) { key, value in
                rows[Array(key)] = Array(value)
                return true
            }
            return rows
        }
        for turn in 0..<80 {
            let key = bytes("{x}\(Int.random(in: 0..<5, using: &random))")
            let other: KeyAction? =
                switch Int.random(in: 0..<12, using: &random) {
                case 0 where turn > 20: .set(value: bytes("brief"), .lasts(UInt64.random(in: 1...9, using: &random)))
                case 1: .delete()
                case 2: .append(bytes("!"))
                default: nil
                }
            let step = KeyStep(key, other ?? .set(value: bytes("\(turn)")))
            let plain = try #require(try outcome(benches[0], [step]))
            let among = try #require(try outcome(benches[1], [step, KeyStep(key, .read)]))
            #expect(plain.answers.first == among.answers.first && plain.time == among.time)
            #expect(plain.isCarriedOut && among.isCarriedOut)
            #expect(try rows(benches[0]) == rows(benches[1]), "after turn \(turn)")
            if turn % 17 == 0 { for bench in benches { try bench.restart() } }
            for bench in benches { bench.now += 1 }
        }
    }

    @Test func allOrNothingIsEither() throws {
        let bench = try Bench.group()
        _ = try bench.write("{x}b", .put(value: bytes("old")))
        let steps: [(String, KeyAction)] = ["{x}a", "{x}b", "{x}c"].map { ($0, .set(value: bytes("new"), if: .absent)) }
        #expect(try take(bench, steps, isAllOrNothing: true) == [.done(true), .done(false)])
        #expect(try bench.get("{x}a") == nil && bench.get("{x}b") == "old")
        #expect(try take(bench, steps) == [.done(true), .done(false), .done(true)])
        #expect(try bench.get("{x}a") == "new" && bench.get("{x}b") == "old")
    }

    /// What is to be gone may have been.
    @Test func aDeleteWithoutAConditionStopsNothing() throws {
        let bench = try Bench.group()
        let steps: [(String, KeyAction)] = [("{x}a", .delete()), ("{x}b", .set(value: bytes("v")))]
        #expect(try take(bench, steps, isAllOrNothing: true) == [.done(false), .done(true)])
        #expect(try take(bench, [("k", .delete(if: .present))] + [], isAllOrNothing: true) == [.done(false)])
        #expect(try bench.get("{x}b") == "v")
    }

    @Test func aRetryInItsSessionHearsTheSameAndDoesNothing() throws {
        let bench = try Bench.group()
        let session = TestSession(1, end: bench.now + 60_000)
        func take(_ steps: [KeyAction], _ sequence: UInt64, on key: String = "k") throws -> GroupReply {
            let transaction = KvTransaction(steps.map { KeyStep(bytes(key), $0) })
            return try bench.run(.transact(transaction, session.stamp(sequence, lowest: 1)))
        }
        let first = try take([.add(1), .read], 1)
        guard case .transacted(let told) = first else {
            Issue.record("\(first)")
            return
        }
        #expect(told.answers.map(\.unversioned) == [.number(1), .value(bytes("1"), end: nil)])
        let long = try take([.set(value: [UInt8](repeating: 7, count: 2_000)), .read], 2)
        guard case .transacted = long else {
            Issue.record("a long answer was not told the first time")
            return
        }
        for _ in 0..<2 {
            #expect(try take([.add(1), .read], 1) == first)
            #expect(try take([.set(value: bytes("again")), .read], 2) == .forgotten)
            try bench.restart()
        }
        #expect(try bench.get("k")?.utf8.count == 2_000)
        // One that did nothing is never taken for one that was carried out.
        let failed = try bench.run(
            .transact(
                KvTransaction([KeyStep(bytes("k"), .read), KeyStep(bytes("k"), .add(1))], isAllOrNothing: true),
                session.stamp(3, lowest: 1)))
        guard case .transacted(let outcome) = failed else {
            Issue.record("\(failed)")
            return
        }
        #expect(!outcome.isCarriedOut && outcome.answers.count == 2)
        let retry = GroupCommand.transact(KvTransaction([KeyStep(bytes("k"), .delete())]), session.stamp(3, lowest: 1))
        #expect(try bench.run([retry]) == [.transacted(CommandOutcome([], time: 0, isCarriedOut: false))])
        #expect(try bench.get("k")?.utf8.count == 2_000)
        // What is kept of answers is bounded by bytes, and nobody is kept out by that.
        _ = try bench.write("s", .put(value: [UInt8](repeating: 7, count: 500)))
        for sequence in UInt64(4)...40 {
            guard case .transacted = try take([.read, .append([])], sequence, on: "s") else {
                Issue.record("transaction \(sequence) was refused")
                return
            }
        }
        let replies = try (UInt64(4)...40).map { try take([.delete()], $0, on: "s") }
        let kept = replies.count { $0 != .forgotten }
        #expect((10...16).contains(kept), "\(kept) answers of 500 bytes")
    }

    @Test func aGuardThatDoesNotHoldStopsEverything() throws {
        let bench = try Bench.group()
        let write: [(String, KeyAction)] = [("k", .set(value: bytes("new")))]
        #expect(try take(bench, write, guards: [KeyGuard(bytes("k"), .equal(bytes("old")))]).isEmpty)
        #expect(try bench.get("k") == nil)
        #expect(try take(bench, write, guards: [KeyGuard(bytes("k"), .absent)]) == [.done(true)])
        #expect(try take(bench, write, guards: [KeyGuard(bytes("k"), .unchanged(bytes("new"), end: 9))]).isEmpty)
    }

    @Test func renamedAndCopiedValuesKeepTheirEnd() throws {
        let bench = try Bench.group()
        let end = bench.now + 5_000
        _ = try take(bench, [("{x}a", .set(value: bytes("v"), .lasts(5_000)))])
        #expect(
            try take(
                bench,
                [
                    ("{x}a", .copy(to: bytes("{x}b"), replaces: false)),
                    ("{x}a", .copy(to: bytes("{x}b"), replaces: false)),
                    ("{x}a", .rename(to: bytes("{x}c"), replaces: true)),
                    ("{x}a", .rename(to: bytes("{x}c"), replaces: true)),
                    ("{x}c", .rename(to: bytes("{x}c"), replaces: false)), ("{x}b", .read), ("{x}c", .read),
                ]) == [
                    .done(true), .done(false), .done(true), .refused(.noSuchKey), .done(false),
                    .value(bytes("v"), end: end), .value(bytes("v"), end: end),
                ])
    }

    /// A small request must not make a replica write for seconds.
    @Test(.optimizedOnly) func whatATransactionTouchesIsBounded() throws {
        let bench = try Bench.group()
        let steps = (0..<8).map { ("{x}\($0)", KeyAction.overwrite(from: Limits.valueBytesMax - 1, [1])) }
        let transaction = KvTransaction(steps.map { KeyStep(bytes($0.0), $0.1) })
        guard case .refused(.invalid(let why)) = try bench.run(.transact(transaction, nil)) else {
            Issue.record("64 MiB were written for eight bytes")
            return
        }
        #expect(why.contains("split it"))
        #expect(try bench.get("{x}0") == nil)
    }

    /// Commands of a few bytes each, which a log may have thousands of.
    @Test func whatManyEntriesWriteIsNotHeldAtOnce() throws {
        let bench = try Bench.group()
        _ = try bench.write("{x}", .put(value: [UInt8](repeating: 7, count: Limits.valueBytesMax)))
        let copies = (0..<12).map { number in
            GroupCommand.transact(
                KvTransaction([KeyStep(bytes("{x}"), .copy(to: bytes("{x}\(number)"), replaces: true))]), nil)
        }
        let replies = try bench.run(copies)
        #expect(
            replies.allSatisfy {
                if case .transacted(let outcome) = $0 { outcome.answers == [.done(true)] } else { false }
            })
        #expect(bench.parts == 3)
        try bench.restart()
        #expect(try (0..<12).allSatisfy { try bench.get("{x}\($0)")?.utf8.count == Limits.valueBytesMax })
    }

    @Test func keysOfOtherSlotsAreRefused() throws {
        let bench = try Bench.group()
        for steps in [
            [KeyStep(bytes("a"), .read), KeyStep(bytes("b"), .read)],
            [KeyStep(bytes("a"), .copy(to: bytes("b"), replaces: true))], [], [KeyStep([], .read)],
        ] {
            guard case .refused(.invalid) = try bench.run(.transact(KvTransaction(steps), nil)) else {
                Issue.record("\(steps) was taken")
                continue
            }
        }
    }

    @Test func numbersAreReadAsRedisReadsThem() throws {
        let bench = try Bench.group()
        for (text, sum) in [("0", 1), ("-1", 0), ("9223372036854775806", Int64.max)] {
            #expect(try take(bench, [("k", .set(value: bytes(text))), ("k", .add(1))]).last == .number(sum))
        }
        for text in ["", "-", "+1", "01", "-0", " 1", "1 ", "1.0", "9223372036854775808", "99999999999999999999"] {
            #expect(
                try take(bench, [("k", .set(value: bytes(text))), ("k", .add(1))]).last == .refused(.notANumber),
                "\(text)")
        }
        #expect(
            try take(bench, [("k", .set(value: bytes("\(Int64.max)"))), ("k", .add(1))]).last == .refused(.overflow))
    }

    // MARK: - Ends

    @Test func aKeyEndsByTheLogsTime() throws {
        let bench = try Bench.group()
        _ = try take(bench, [("k", .set(value: bytes("v"), .lasts(1_000)))])
        bench.now += 999
        try bench.run(.passTime)
        #expect(try bench.get("k") == "v")
        bench.now += 1
        // Whatever the entry is about: the key is absent from then on, though its row is still there.
        _ = try bench.write("other", .put(value: []))
        #expect(try bench.get("k") == nil)
        #expect(try take(bench, [("k", .read)]) == [.absent])
        #expect(
            try bench.write("k", .compareAndSet(expected: nil, value: bytes("w"))) == .key(.compared(succeeded: true)))
        #expect(try bench.get("k") == "w")
        bench.now += 1_000_000
        try bench.run(.passTime)
        #expect(try bench.get("k") == "w", "what was set without an end has none")
    }

    @Test func everyWriteKnowsThatAKeyHasEnded() throws {
        for operation in [
            KeyOperation.append(value: bytes("x")), .delete, .compareAndSet(expected: bytes("v"), value: nil),
        ] {
            let bench = try Bench.group()
            _ = try take(bench, [("k", .set(value: bytes("v"), .lasts(10)))])
            bench.now += 10
            let reply = try bench.write("k", operation)
            let absent = try Bench.group().write("k", operation)
            #expect(reply == absent, "\(operation)")
        }
    }

    @Test func appendingKeepsTheEndAndPuttingRemovesIt() throws {
        let bench = try Bench.group()
        _ = try take(bench, [("k", .set(value: bytes("v"), .lasts(10)))])
        #expect(try bench.write("k", .append(value: bytes("w"))) == .key(.appended(length: 2)))
        #expect(try take(bench, [("k", .read)]) == [.value(bytes("vw"), end: bench.now + 10)])
        _ = try bench.write("k", .put(value: bytes("x")))
        #expect(try take(bench, [("k", .read)]) == [.value(bytes("x"), end: nil)])
    }

    /// Rows of ends are those of the records that have one, whatever happens, also over a restart.
    @Test func rowsOfEndsGoWithTheirKeys() throws {
        let bench = try Bench.group(shards: 1)
        func rows() throws -> (ends: Int, users: Int) {
            var (ends, users) = (0, 0)
            let view = try bench.engine.snapshot()
            guard let family = try bench.reader.family(0) else { return (0, 0) }
            try view.scan(family) { key, _ in
                if key.first == KeyRows.keyEnd { ends += 1 }
                if key.first == KeyRows.user { users += 1 }
                return true
            }
            return (ends, users)
        }
        for number in 0..<10 {
            _ = try take(bench, [("k\(number)", .set(value: [], .lasts(UInt64(number + 1) * 100)))])
        }
        #expect(try rows() == (10, 10))
        try bench.restart()
        _ = try bench.write("k9", .put(value: []))
        _ = try bench.write("k8", .delete)
        _ = try take(bench, [("k7", .limit(.lasts(50)))])
        _ = try take(bench, [("k6", .set(value: [], .lasts(60)))])
        #expect(try rows() == (8, 9))
        bench.now += 300
        try bench.run(.passTime)
        // Left are k3 to k5, and k9, which has no end.
        #expect(try rows() == (3, 4))
        bench.now += 10_000
        try bench.run(.passTime)
        #expect(try rows() == (0, 1))
        #expect(try !bench.reader.isDue(0, clock: .max))
    }

    @Test func oneEntryRemovesOnlySoMany() throws {
        let bench = try Bench.group(shards: 1)
        for batch in 0..<9 {
            let steps = (0..<1_000).map { ("{x}\(batch)/\($0)", KeyAction.set(value: [], .lasts(10))) }
            _ = try take(bench, steps)
        }
        bench.now += 10
        var entries = 0
        while try bench.reader.isDue(0, clock: bench.now), entries < 10 {
            try bench.run(.passTime)
            entries += 1
        }
        #expect(entries == 3)
    }

    @Test func scansLeaveOutWhatHasEnded() throws {
        let bench = try Bench.group(shards: 1)
        for number in 0..<6 {
            _ = try take(bench, [("k\(number)", .set(value: [7], number % 2 == 0 ? .lasts(10) : .endless))])
        }
        bench.now += 10
        _ = try bench.write("other", .delete)
        for keysOnly in [false, true] {
            let page = try bench.reader.scan(0, start: [], end: [], limit: 10, keysOnly: keysOnly, bytesMax: 1 << 20)
                .get()
            #expect(page.pairs.map(\.key) == ["k1", "k3", "k5"].map(bytes) && !page.more)
        }
    }

    @Test(
        arguments: [
            (.isEndless, [true, false, false]), (.hasEnd, [false, true, true]), (.grows, [false, true, false]),
            (.shrinks, [true, false, true]), ([.hasEnd, .shrinks], [false, false, true]),
        ] as [(LifetimeCondition, [Bool])])
    func endsChangeOnlyOnTheirConditions(condition: LifetimeCondition, expected: [Bool]) throws {
        let bench = try Bench.group()
        // To 50 from none, from less and from more.
        for (lifetime, isDone) in zip([KeyLifetime.endless, .lasts(10), .lasts(90)], expected) {
            let answers = try take(bench, [("k", .set(value: [], lifetime)), ("k", .limit(.lasts(50), if: condition))])
            #expect(answers.last == .done(isDone), "\(lifetime)")
        }
    }
}

extension CommandResult {
    /// What matters where it isn't about versions.
    fileprivate var unversioned: CommandResult {
        if case .value(let value, let end, _) = self { .value(value, end: end) } else { self }
    }
}
