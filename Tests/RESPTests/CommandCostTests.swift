import FlotillaDataModel
import FlotillaTestTraits
import Keyspace
import Testing

/// Counts the bytes that commands read.
private final class MeteredRows: RowSource {
    let base = BufferedRows(over: nil, time: 1_000)
    var bytes = 0

    func time() -> UInt64 { base.now }

    func row(_ key: [UInt8]) throws -> [UInt8]? {
        let row = try base.row(key)
        bytes += row?.count ?? 0
        return row
    }

    func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
        let next = try base.rows(from: lower, to: upper, reverse: reverse, keysOnly: keysOnly)
        return {
            let row = try next()
            self.bytes += row.map { $0.key.count + (keysOnly ? 0 : $0.value.count) } ?? 0
            return row
        }
    }
}

/// Runs every row of the command table with every argument list below that it accepts, on a large key of every type.
@Suite struct CommandCostTests {
    private let rows = MeteredRows()
    private let keys = ["string", "number", "hash", "list", "set", "zset", "stream", "hll"]
    /// `K` is the large key, and `T` is absent. Add a list here if a new command accepts none.
    private let argumentLists = """
        K|K K|K T|T K K|K 0|K 9000|K -9000|K 1|K 0 -1|K 1 1|K 400 600|K 8000000 1|K -inf +inf|K +inf -inf|K - +|K + -|\
        K 0 COUNT 9000|K ALPHA|K ALPHA STORE T|K BEFORE 500 x|K 0 500|K T 500|K T 0|K T LEFT LEFT|K T LEFT LEFT 0|2 K K|\
        T 2 K K|T K 0 -1|XOR T K K|K SET u8 8000000 1|1 K LEFT COUNT 900|0 1 K LEFT COUNT 900|1 K MIN COUNT 900|\
        0 1 K MIN COUNT 900|K MAXLEN 5|K MAXLEN 5 * f v|STREAMS K 0|GROUP g c STREAMS K 0|K g|K g c|K g 5|K new 0|\
        K g - + 9000|K g d 0 5|K g d 0 0 COUNT 900|K FULL COUNT 0|K SAMPLES 0|K 1 1 x|K 1 1 inf m|\
        K 500 1 m|K 500 1 m STORE T|K FROMMEMBER 500 BYRADIUS 1 m|T K FROMMEMBER 500 BYBOX 1 1 m
        """.split(separator: "|")

    init() throws {
        let padding = String(repeating: "x", count: 300)
        var lines = ["setbit string 4000000 1", "set number 1", "pfadd hll a b"]
        for number in 1...1_000 {
            let item = number == 500 ? "500" : "\(number)\(padding)"
            lines += ["hset hash \(item) 1", "rpush list \(item)", "sadd set \(item)", "zadd zset 0 \(item)"]
            lines += ["xadd stream \(number) f \(item)"]
        }
        for line in lines + ["xgroup|create stream g 0", "xreadgroup GROUP g c STREAMS stream >"] {
            let words = line.split(separator: " ").map { String($0) }
            let spec = try #require(CommandSpec.named(words[0]))
            let plan = try #require(parse(spec, words[1...]))
            let execution = try Transaction(plan.commands).execute(on: rows, version: 1, isLogged: true)
            rows.base.store(execution.keys, execution.rows)
        }
    }

    private func parse(_ spec: CommandSpec, _ arguments: some Collection<String>) -> CommandPlan? {
        let words = spec.name.split(separator: "|").map { Array($0.utf8) } + arguments.map { Array($0.utf8) }
        guard spec.accepts(wordCount: words.count) else { return nil }
        return try? ClientCommand(spec, words, in: .keyspace, scripts: nil).plan(seed: 1)
    }

    /// Every changed key has a keyspace event, and collecting them changes nothing else.
    private func checkEvents(_ plan: CommandPlan, _ plain: Execution, _ label: Comment) throws {
        guard plain.keys.contains(where: { $0.isChanged }) else { return }
        let observed = try Transaction(plan.commands).execute(
            on: rows.base, version: 2, isLogged: true, collectsEvents: true)
        #expect(observed.cost == plain.cost && observed.outcome.answers == plain.outcome.answers, label)
        // Redis has no event for deliveries, or for a consumer that does not exist.
        let silent = ["xack", "xreadgroup", "xclaim", "xautoclaim", "xgroup|delconsumer"]
        guard !silent.contains((plan.commands[0] as? TypedCommand)?.spec.name ?? "") else { return }
        for key in observed.keys where key.isChanged {
            let old = try rows.base.row(KeyRows.userKey(key.key)).map(KeyRecord.init(row:))
            guard old?.value != key.record?.value || old?.end != key.record?.end else { continue }
            #expect(observed.events?.contains { $0.key == key.key && $0.name != "new" } == true, label)
        }
    }

    /// Returns false if the command returns an error, or does not read the large key.
    private func check(_ plan: CommandPlan, _ label: Comment) throws -> Bool {
        var interruptions = 0
        rows.bytes = 0
        let execution = try Transaction(plan.commands).execute(on: rows, version: 2, isLogged: true) {
            interruptions += 1
        }
        try checkEvents(plan, execution, label)
        let read = rows.bytes
        let records = execution.keys.reduce(0) { $0 + ($1.isChanged ? $1.record?.value.count ?? 0 : 0) }
        let elements = execution.rows.reduce(0) { $0 + $1.key.count + ($1.value?.count ?? 0) }
        // Deleting a collection looks at a fixed number of row keys.
        #expect(max(read + elements, records) <= execution.cost + 2_048, label)
        if !label.rawValue.contains("string") {
            #expect(interruptions >= read / (RequestBudget.interruptionInterval + 2_048), label)
        }
        if case .error = plan.reply(execution.outcome.answers[...], 0) { return false }
        let script = ScriptCall(source: [], keys: [[1]], arguments: [], keyPrefix: [], isReadOnly: false)
        let recorder = ScriptRecorder(BufferedRows(over: rows, time: rows.time()))
        let run = try recorder.run(Transaction([script])) { _ in
            .integer(try recorder.execute(plan.commands, revealsExpiry: false).count)
        }
        #expect(run.cost == execution.cost, label)
        return read > 0
    }

    @Test func rowsThatATransactionHasDeletedAreChargedFromVersion4() throws {
        func command(_ name: String, _ arguments: [UInt8]...) throws -> TypedCommand {
            TypedCommand(try #require(CommandSpec.named(name)), arguments)
        }
        let fill = try command("hset", [1], [1], [1], [2], Array(repeating: 0, count: 8 << 20))
        let filled = try Transaction([fill]).execute(on: rows, version: 1, isLogged: true)
        rows.base.store(filled.keys, filled.rows)
        let scans = try Transaction([command("hdel", [1], [2])] + Array(repeating: command("hkeys", [1]), count: 200))
        #expect(try scans.execute(on: rows, version: 2, isLogged: true, rules: .v3).cost < 9 << 20)
        #expect(throws: CommandRefusal.self) { try scans.execute(on: rows, version: 2, isLogged: true, rules: .v4) }
    }

    /// The rows for `EVAL` access keys only through the other commands, each of which also runs in a script here.
    @Test(.optimizedOnly) func everyCommandIsChargedForTheBytesThatItReadsAndWrites() throws {
        for spec in CommandSpec.groups.filter({ $0.name != "scripting" }).flatMap({ $0.commands }) + [.listKeys] {
            var successes = 0
            for (list, key) in argumentLists.flatMap({ list in keys.map { (list, $0) } }) {
                let arguments = list.split(separator: " ").map { $0 == "K" ? key : String($0) }
                if let plan = parse(spec, arguments), try check(plan, "\(spec.name) \(arguments)") { successes += 1 }
            }
            #expect(successes > 0, "\(spec.name) accepts none of the argument lists")
        }
    }
}
