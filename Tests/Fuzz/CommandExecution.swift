package import FlotillaDataModel
package import FlotillaRESP

/// A standalone connection whose commands execute on rows in memory.
package final class MemoryDatabase {
    /// Only the database's thread uses it.
    private final class Cursors: ScanCursorStore, @unchecked Sendable {
        private var table: ScanCursors = ScanCursors(seed: 1)

        func keep(_ position: ScanCursors.Position) -> UInt64 { table.keep(position) }
        func resume(_ cursor: UInt64) -> ScanCursors.Position? { table.resume(cursor) }
    }

    package let rows: BufferedRows = BufferedRows(over: nil, time: 1_000)
    package var conversation: Conversation = Conversation(id: 1, password: nil, isStandalone: true)

    package init() { conversation.cursors = Cursors() }

    /// Sends the words of `line`, followed by `arguments`.
    @discardableResult
    package func send(_ line: String, _ arguments: [[UInt8]] = []) -> RESPValue {
        switch conversation.hear(line.split(separator: " ").map { Array($0.utf8) } + arguments).turn {
        case .say(let reply): return reply
        case .take(let transaction, _, let reading):
            do {
                if let error = transaction.validationError { throw CommandRefusal(message: error) }
                let execution = try transaction.execute(on: rows, version: 1, isLogged: !transaction.isRead)
                if execution.outcome.isCarriedOut { rows.store(execution.keys, execution.rows) }
                return reading(execution.outcome)
            } catch let refusal as CommandRefusal {
                return .error("ERR \(refusal.message)")
            } catch { preconditionFailure("\(error) would stop apply") }
        default: return .error("ERR the command needs a node")
        }
    }
}

/// Executes lines of words as commands.
package func fuzzCommands(_ input: [UInt8]) {
    let database = MemoryDatabase()
    for line in ["GEOADD g 1 1 a 180 85 b", "ZADD g inf c -1 d 1e19 e", "PFADD p a", "SET s abc", "HSET ha f 1"] {
        database.send(line)
    }
    for line in input.split(whereSeparator: { $0 == 0x0a || $0 == 0x0d }).prefix(64) {
        if case let words = line.split(separator: 0x20), !words.isEmpty { database.send("", words.map { Array($0) }) }
    }
}

/// Treats the input as a stored HyperLogLog. Encoding a valid one again must keep its count.
package func fuzzHyperLogLog(_ input: [UInt8]) {
    let database = MemoryDatabase()
    database.send("SET a", [input])
    let count = database.send("PFCOUNT a absent")
    if database.send("PFMERGE b a") == .ok { precondition(database.send("PFCOUNT b") == count) }
    if case .integer = database.send("PFADD a", [input]) {
        precondition(database.send("PFADD a", [input]) == .integer(0))
    }
}
