public import Bytes
public import Keyspace

/// Adapts the released put, append, delete and compare-and-set requests to commands.
///
/// They have their own log encoding, refuse an oversized value with an error, and remove the row of an expired key.
struct SingleKeyWrite: KeyCommand {
    let key: [UInt8]
    let operation: KeyOperation

    var traits: CommandTraits {
        let traits: CommandTraits = operation.addsData ? [.writes, .addsData] : .writes
        if case .compareAndSet(_?, _) = operation { return traits.union([.reads, .needsString]) }
        if case .append = operation { return traits.union(.needsString) }
        return traits
    }

    var argumentBytes: Int { operation.longestValue.count }
    var validationError: String? { Self.sizeError(argumentBytes) }

    func execute(on rows: inout RowView) throws -> CommandResult {
        switch operation {
        case .put(let value): return try set(value, if: .always, on: &rows)
        case .append(let suffix):
            try Self.checkSize((try rows.record(key)?.value.count ?? 0) + suffix.count)
            return try KeyStep(key, .append(suffix)).execute(on: &rows)
        case .delete:
            try rows.purge(key)
            return try KeyStep(key, .delete()).execute(on: &rows)
        case .compareAndSet(let expected, let value?):
            return try set(value, if: expected.map { .equal($0) } ?? .absent, on: &rows)
        case .compareAndSet(let expected?, nil):
            return try KeyStep(key, .delete(if: .equal(expected))).execute(on: &rows)
        case .compareAndSet(nil, nil):
            try rows.purge(key)
            return try KeyStep(key, .check(.absent, orSkip: 0)).execute(on: &rows)
        }
    }

    private func set(_ value: [UInt8], if condition: KeyCondition, on rows: inout RowView) throws -> CommandResult {
        try Self.checkSize(value.count)
        return try KeyStep(key, .set(value: value, if: condition)).execute(on: &rows)
    }

    private static func checkSize(_ bytes: Int) throws {
        if let message = sizeError(bytes) { throw CommandRefusal(message: message) }
    }

    private static func sizeError(_ bytes: Int) -> String? {
        bytes > Limits.valueBytesMax ? KeyspaceError.valueTooLarge(bytes: bytes).description : nil
    }

    func encode(to writer: inout ByteWriter) {
        switch operation {
        case .put(let value):
            writer.byte(1)
            writer.blob(value)
        case .append(let value):
            writer.byte(2)
            writer.blob(value)
        case .delete: writer.byte(3)
        case .compareAndSet(let expected, let value):
            writer.byte(4)
            writer.optional(expected) { $0.blob($1) }
            writer.optional(value) { $0.blob($1) }
        }
    }
}

extension Transaction {

    public convenience init(key: [UInt8], _ operation: KeyOperation) {
        let form: Form
        switch operation {
        case .put: form = .put
        case .append: form = .append
        case .delete: form = .delete
        case .compareAndSet: form = .compareAndSet
        }
        self.init([SingleKeyWrite(key: key, operation: operation)], form: form)
    }

    /// Decodes a single-key write.
    public convenience init(key: [UInt8], from reader: inout ByteReader) throws(CodingError) {
        func blob(_ reader: inout ByteReader) throws(CodingError) -> [UInt8] { try reader.blob() }
        let operation: KeyOperation
        switch try reader.byte() {
        case 1: operation = .put(value: try reader.blob())
        case 2: operation = .append(value: try reader.blob())
        case 3: operation = .delete
        case 4: operation = .compareAndSet(expected: try reader.optional(blob), value: try reader.optional(blob))
        default: throw CodingError("group command")
        }
        self.init(key: key, operation)
    }

    /// The result of a single-key write, or `nil` for other forms.
    public func singleKeyReply(_ outcome: CommandOutcome) -> KeyReply? {
        switch (form, outcome.answers.first) {
        case (.put, _): .put
        case (.append, .length(let length)?): .appended(length: length)
        case (.delete, .done(let existed)?): .deleted(existed: existed)
        case (.compareAndSet, .done(let succeeded)?): .compared(succeeded: succeeded)
        default: nil
        }
    }

    /// The equivalent released request, if there is one.
    public func releasedRequest(_ session: SessionStamp?) -> KvRequest.Operation? {
        switch form {
        case .get: .get(key: key)
        case .transaction: KvTransaction(self).map { .transact($0, session) }
        case .put, .append, .delete, .compareAndSet:
            (commands[0] as? SingleKeyWrite).map { .write(key: key, $0.operation, session) }
        }
    }
}
