internal import Keyspace

/// One execution of a `TypedCommand`: its unread arguments and the collections that it has opened.
final class Call {
    let command: TypedCommand
    var rows: RowView
    var random: SeededRandom
    private var position: Int = 0
    private var opened: [Container] = []

    init(_ command: TypedCommand, _ rows: consuming RowView) {
        self.command = command
        self.rows = rows
        random = SeededRandom(state: command.seed)
    }

    func now() throws -> UInt64 { command.time > 0 ? command.time : try rows.now() }

    // MARK: - Collections

    /// A command that changes a collection must open it only once.
    func open<Value: Container>(_ key: [UInt8]) throws -> Value {
        let record: KeyRecord? = try record(key)
        guard record == nil || record?.type == Value.type else { throw ReplyError.wrongType }
        let value: Value = try Value(key, record, in: rows.elements)
        opened.append(value)
        return value
    }

    /// Opens the next argument.
    func open<Value: Container>() throws -> Value { try open(try next()) }

    func firstExisting<Value: Container>(_ keys: [[UInt8]]) throws -> Value? {
        try keys.first { try record($0) != nil }.map { try open($0) }
    }

    /// Replaces a key of any type by an empty collection without an expiry.
    func replace<Value: Container>(_ key: [UInt8]) throws -> Value {
        if try record(key) != nil { try rows.store(nil, at: key) }
        return try open(key)
    }

    func record(_ key: [UInt8]) throws -> KeyRecord? {
        let record: KeyRecord? = try rows.record(key)
        guard rows.cost <= Limits.transactionBytesMax else { throw CommandRefusal.tooLarge }
        return record
    }

    func save() throws {
        for container in opened where container.isChanged {
            try container.prepareToSave()
            if !container.exists { container.elements.markEmpty(container.prefix) }
            try rows.store(container.record, at: container.key)
        }
    }

    // MARK: - Arguments

    var remaining: Int { command.arguments.count - position }
    var wrongArity: ReplyError { ReplyError("ERR wrong number of arguments for '\(command.spec.name)' command") }

    func next() throws -> [UInt8] {
        guard remaining > 0 else { throw ReplyError.syntax }
        position += 1
        return command.arguments[position - 1]
    }

    func take(_ count: Int) throws -> [[UInt8]] {
        guard (0...remaining).contains(count) else { throw ReplyError.syntax }
        position += count
        return Array(command.arguments[position - count..<position])
    }

    func rest() throws -> [[UInt8]] { try take(remaining) }
    func peek() -> [UInt8]? { remaining > 0 ? command.arguments[position] : nil }

    /// Consumes the next argument if it is this keyword.
    func accept(_ keyword: StaticString) -> Bool {
        guard peek()?.isKeyword(keyword) == true else { return false }
        position += 1
        return true
    }

    /// Consumes one of two keywords, and returns true for the first.
    func choose(_ first: StaticString, or second: StaticString) throws -> Bool {
        if accept(first) { return true }
        guard accept(second) else { throw ReplyError.syntax }
        return false
    }

    func finish() throws { if remaining > 0 { throw ReplyError.syntax } }

    func integer(atLeast minimum: Int = .min, or error: ReplyError = .notAnInteger) throws -> Int {
        guard let number = Int64(decimal: try next()), number >= minimum else { throw error }
        return Int(number)
    }

    func double(or error: ReplyError = .notAFloat) throws -> Double {
        guard let number = Double(score: try next()) else { throw error }
        return number
    }

    /// The optional last argument of a pop.
    func popCount() throws -> Int? {
        guard remaining <= 1 else { throw ReplyError.syntax }
        return remaining == 0 ? nil : try integer(atLeast: 0, or: .notPositive)
    }

    /// Validates a blocking command's timeout. The server does the waiting.
    func skipTimeout() throws { _ = try Blocking.timeout(seconds: try next()) }

    /// The arguments of `LMPOP` and `ZMPOP`.
    func multiPop(_ first: StaticString, or second: StaticString) throws -> (keys: [[UInt8]], isFirst: Bool, count: Int)
    {
        let keys: [[UInt8]] = try take(try integer(atLeast: 1, or: ReplyError("ERR numkeys should be greater than 0")))
        let isFirst: Bool = try choose(first, or: second)
        let count: Int =
            accept("COUNT") ? try integer(atLeast: 1, or: ReplyError("ERR count should be greater than 0")) : 1
        try finish()
        return (keys, isFirst, count)
    }

    /// A key as its client knows it, for error messages.
    func name(ofKey key: [UInt8]) -> String { key.dropFirst(command.keyPrefixLength).excerpt }
}

extension Collection<UInt8> {
    /// Compares with an upper-case keyword, ignoring case.
    func isKeyword(_ keyword: StaticString) -> Bool {
        count == keyword.utf8CodeUnitCount
            && keyword.withUTF8Buffer { elementsEqual($0) { (0x61...0x7a).contains($0) ? $0 - 0x20 == $1 : $0 == $1 } }
    }

    var excerpt: String { String(decoding: prefix(128), as: UTF8.self) }
}
