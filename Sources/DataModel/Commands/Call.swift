internal import Keyspace

/// One execution of a `TypedCommand`: its unread arguments and the collections that it has opened.
package final class Call: ArgumentReader {
    let command: TypedCommand
    var rows: RowView
    var random: SeededRandom
    private var opened: [Container] = []
    private var events: [(name: String, container: Container)]?

    init(_ command: TypedCommand, _ rows: consuming RowView) {
        self.command = command
        self.rows = rows
        random = SeededRandom(state: command.seed)
        super.init(command.spec, command.arguments, from: 0)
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
        let existed = try record(key) != nil
        if existed { try rows.store(nil, at: key) }
        let value: Value = try open(key)
        value.existed = existed
        return value
    }

    func record(_ key: [UInt8]) throws -> KeyRecord? {
        let record: KeyRecord? = try rows.record(key)
        try rows.budget.checkRecords()
        return record
    }

    func save() throws {
        for container in opened where container.isChanged {
            try container.prepareToSave()
            if !container.exists { container.elements.markEmpty(container.prefix) }
            try rows.store(container.record, at: container.key)
        }
        if rows.events != nil { notify() }
    }

    // MARK: - Keyspace events

    /// Replaces the row's event, for a command whose events depend on its arguments.
    func setEvents(_ list: @autoclosure () -> [(name: String, container: Container)]) {
        if rows.events != nil { events = list() }
    }

    private func notify() {
        for (name, container) in events ?? opened.map({ (spec.event, $0) }) {
            let existed = exchange(&container.existed, with: container.exists)
            guard existed || container.exists else { continue }
            if !existed { rows.notify("new", .newKey, container.key) }
            if !name.isEmpty, container.reports(name) {
                rows.notify(name, type(of: container).type.eventClass, container.key)
            }
            if !container.exists { rows.notify("del", .generic, container.key) }
        }
    }

    // MARK: - Arguments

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

extension ValueType {
    fileprivate var eventClass: NotificationFlags {
        switch self {
        case .string: .string
        case .hash: .hash
        case .list: .list
        case .set: .set
        case .sortedSet: .sortedSet
        case .stream: .stream
        }
    }
}
