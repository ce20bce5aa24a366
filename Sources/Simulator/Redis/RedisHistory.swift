/// Checks that Redis commands are linearizable, execute at most once, and take effect in the order of their connection.
///
/// The order in which replicas first apply writes is the linearization, so no search is needed. A write must return the
/// model's reply at its position. A read must return the model's reply at some position between its request and its reply.
package struct RedisHistory {
    package struct Violation: Error { package let sentence: String }

    private struct Operation {
        let commands: [[String]]
        let connection: Int
        let isWrite: Bool
        /// The number of writes that had been executed when it was sent.
        let sentAt: Int
        var execution: (position: Int, reply: [String])?
        /// Its client has learned that it had no effect, or its element was requeued.
        var isVoid: Bool = false
        /// It may execute only if the key has had one value from this position on.
        var watched: (key: String, position: Int)?

        var isPop: Bool { commands.count == 1 && ["LPOP", "BLPOP", "LMPOP", "BZPOPMIN"].contains(commands[0][0]) }
        /// The key and the element that a pop has removed.
        var popped: [String]? { execution.map { commands[0][0] == "LPOP" ? [commands[0][1]] + $0.reply : $0.reply } }
        var isBlocking: Bool { commands.count == 1 && (commands[0][0].first == "B" || commands[0].contains("BLOCK")) }
    }

    private var operations: [Operation] = []
    /// The state after each write.
    private var states: [RedisModel] = [RedisModel()]
    /// By connection: the last executed operation, and the position of the last answered one.
    private var (lastWrites, positions): ([Int: Int], [Int: Int]) = ([:], [:])

    /// Pops whose element is neither delivered nor requeued yet.
    private(set) var unsettledPops: [(id: Int, connection: Int)] = []

    package init() {}

    package var nextID: Int { operations.count }

    package mutating func sent(_ commands: [[String]], on connection: Int, isWrite: Bool) {
        operations.append(
            Operation(commands: commands, connection: connection, isWrite: isWrite, sentAt: states.count - 1))
    }

    /// The number of writes that have been executed.
    var position: Int { states.count - 1 }

    mutating func requireUnchanged(_ key: String, since position: Int, for id: Int) {
        operations[id].watched = (key, position)
    }

    /// A replica has applied the write, and its session did not recognize it as a retry.
    package mutating func executed(_ id: Int) throws(Violation) {
        let operation = operations[id]
        var state = states[states.count - 1]
        let reply = state.execute(operation.commands)
        guard operation.execution == nil else { throw violation(id, "is executed twice") }
        guard !operation.isVoid else {
            throw violation(id, "is executed after its client learned that it had no effect")
        }
        if let (key, position) = operation.watched,
            states[position...].contains(where: { $0[key] != states[position][key] })
        {
            throw violation(id, "is executed although its watched key has changed")
        }
        if operation.isBlocking, reply == RedisModel.null { return }
        if let later = lastWrites.updateValue(id, forKey: operation.connection), later > id {
            throw violation(id, "is executed after \(describe(later)) of the same connection")
        }
        operations[id].execution = (states.count, reply)
        states.append(state)
        if operation.isPop, reply != RedisModel.null { unsettledPops.append((id, operation.connection)) }
    }

    /// A node has executed `LPUSH key element` or `ZADD key score member`.
    package mutating func requeued(_ words: [String]) throws(Violation) {
        let popped = [words[1]] + words[2...].reversed()
        guard let index = unsettledPops.firstIndex(where: { operations[$0.id].popped == popped }) else {
            throw Violation(sentence: "\(popped.map { $0.prefix(20) }) is requeued, but no undelivered pop holds it")
        }
        operations[unsettledPops.remove(at: index).id].isVoid = true
        var state = states[states.count - 1]
        _ = state.execute([words])
        states.append(state)
    }

    /// An entry has deleted a range of keys. Returns their number.
    mutating func flushed(after last: [UInt8], through: [UInt8]? = nil, limit: Int = .max) -> Int {
        var state = states[states.count - 1]
        let keys = state.values.keys.filter {
            last.lexicographicallyPrecedes($0.utf8) && through?.lexicographicallyPrecedes($0.utf8) != true
        }.sorted().prefix(limit)
        for key in keys { state[key] = [] }
        states.append(state)
        return keys.count
    }

    package mutating func refused(_ id: Int) throws(Violation) {
        guard operations[id].execution == nil else {
            throw violation(id, "was executed, but is reported as not executed")
        }
        operations[id].isVoid = true
    }

    package mutating func replied(_ id: Int, _ reply: [String]) throws(Violation) {
        let operation = operations[id]
        let earliest = max(operation.sentAt, positions[operation.connection] ?? 0)
        if let (position, expected) = operation.execution {
            guard reply == expected else { throw violation(id, "returns \(reply) instead of \(expected)") }
            guard position > earliest else { throw violation(id, "has overtaken a read of its connection") }
            guard !operation.isVoid else { throw violation(id, "returns an element that was requeued") }
            unsettledPops.removeAll { $0.id == id }
            positions[operation.connection] = position
            return
        }
        guard !operation.isWrite || operation.isBlocking && reply == RedisModel.null else {
            throw violation(id, "returns \(reply), but was not executed")
        }
        guard let position = states[earliest...].firstIndex(where: { $0.preview(operation.commands) == reply }) else {
            throw violation(id, "returns \(reply), which is not linearizable")
        }
        (positions[operation.connection], operations[id].isVoid) = (position, true)
    }

    func lastCommand(_ id: Int) -> [String] { operations[id].commands.last ?? [] }
    func connection(of id: Int) -> Int { operations[id].connection }
    func isGuarded(_ id: Int) -> Bool { operations[id].watched != nil }
    func isBlocking(_ id: Int) -> Bool { operations[id].isBlocking }
    func isExecuted(_ id: Int) -> Bool { operations[id].execution != nil }

    /// Whether the command has a reason to wait in the current state.
    func mustWait(_ id: Int) -> Bool {
        isBlocking(id) && !isExecuted(id) && states.last?.preview(operations[id].commands) == RedisModel.null
    }

    func describe(_ id: Int) -> String {
        "command \(id) (\(operations[id].commands.joined().map { $0.prefix(60) }.joined(separator: " ")))"
    }

    private func violation(_ id: Int, _ problem: String) -> Violation {
        Violation(sentence: "\(describe(id)) \(problem)")
    }
}
