public import Bytes
internal import Keyspace

/// Transactions that take effect in order, possibly in different slots. Most batches hold one.
///
/// A server executes a non-empty prefix and returns its results as one list, or it refuses the first transaction. The
/// caller submits the rest again. No transaction can therefore overtake an earlier one.
public struct CommandBatch: Sendable, Equatable {
    /// The limits of a batch with more than one transaction.
    public static let countMax: Int = 1_024
    public static let payloadBytesMax: Int = 1 << 20
    public static let commandsMax: Int = Limits.smallTransactionStepsMax

    public let first: Transaction
    public private(set) var rest: [Transaction]

    /// If `rest` is not empty, all transactions must be batchable, and a batch that writes must begin with a write.
    public init(_ first: Transaction, rest: [Transaction] = []) {
        self.first = first
        self.rest = rest
    }

    @inlinable public var count: Int { rest.count + 1 }
    public var traits: CommandTraits { rest.reduce(first.traits) { $0.union($1.traits) } }
    @inlinable public var isRead: Bool { first.isRead && rest.allSatisfy { $0.isRead } }
    public var payloadBytes: Int { rest.reduce(first.payloadBytes) { $0 + $1.payloadBytes } }

    @inlinable public subscript(index: Int) -> Transaction { index == 0 ? first : rest[index - 1] }

    /// Keeps the first `count` transactions, and at least one.
    public mutating func truncate(to count: Int) {
        if count < self.count { rest.removeLast(self.count - max(1, count)) }
    }

    /// The number of leading transactions within the limits. A longer batch would not decode.
    package var fittingCount: Int {
        var (bytes, commands) = (first.payloadBytes, first.commands.count)
        let fitting = rest.prefix(Self.countMax - 1).prefix { transaction in
            (bytes, commands) = (bytes + transaction.payloadBytes, commands + transaction.commands.count)
            return bytes <= Self.payloadBytesMax && commands <= Self.commandsMax
        }
        return 1 + fitting.count
    }

    /// The number of transactions that produced a list of results.
    public func executedCount(results: Int) -> Int {
        var remaining: Int = results - first.commands.count
        for (index, transaction) in rest.enumerated() {
            remaining -= transaction.commands.count
            if remaining < 0 { return index + 1 }
        }
        return count
    }

    public func encode(to writer: inout ByteWriter) {
        writer.varint(rest.count)
        first.encode(to: &writer)
        for transaction in rest { transaction.encode(to: &writer) }
    }

    /// Also checks the limits, since forwarded batches use this encoding.
    public init(from reader: inout ByteReader) throws(CodingError) {
        let restCount: Int = try reader.count()
        guard restCount < Self.countMax else { throw CodingError("command batch") }
        self.init(try Transaction(from: &reader, stepsMax: Limits.transactionStepsMax))
        guard restCount > 0 else { return }
        rest.reserveCapacity(restCount)
        var stepsLeft: Int = Self.commandsMax - first.commands.count
        for _ in 0..<restCount {
            let transaction: Transaction = try Transaction(from: &reader, stepsMax: stepsLeft)
            guard transaction.isBatchable(after: first) else { throw CodingError("command batch") }
            stepsLeft -= transaction.commands.count
            rest.append(transaction)
        }
        guard first.isBatchable(after: first), first.isRead == isRead, payloadBytes <= Self.payloadBytesMax else {
            throw CodingError("command batch")
        }
    }

    public static func == (left: CommandBatch, right: CommandBatch) -> Bool {
        left.first.form == right.first.form && ByteWriter.bytes(left.encode) == ByteWriter.bytes(right.encode)
    }
}
