public import Keyspace

/// The results and buffered writes of a transaction.
public struct Execution {
    /// Its time is 0 if point reads found no key with an expiry.
    public let outcome: KvOutcome
    /// The caller stores the changed keys if `outcome.isCarriedOut`.
    public let keys: [AccessedKey]
    /// The earliest expiry of the live records that were read.
    public let nextExpiry: UInt64?
    /// Bytes read and written.
    public let cost: Int
}

extension Transaction {
    private static let tooLarge: CommandRefusal = CommandRefusal(
        message: "the transaction would read and write more than \(Limits.transactionBytesMax) bytes, or write and "
            + "return more than \(Limits.transactionAnswersMax) bytes; split it")

    /// Executes a valid transaction. Throws the errors of `source`, or a `CommandRefusal`.
    ///
    /// - Parameter version: the version that written keys get.
    public func execute(on source: any RowSource, version: UInt64, isLogged: Bool) throws -> Execution {
        let isBuffered: Bool = isLogged || traits.contains(.prefix)
        var rows: RowView = RowView(source, version: version, isBuffered: isBuffered)
        if isBuffered { _ = try rows.now() }
        var results: [KeyAnswer] = []
        let succeeded: Bool = try run(on: &rows, into: &results, limitsResults: isBuffered)
        return Execution(
            outcome: KvOutcome(results, time: rows.time ?? 0, isCarriedOut: succeeded), keys: rows.keys,
            nextExpiry: rows.nextExpiry, cost: rows.cost)
    }

    private func run(on rows: inout RowView, into results: inout [KeyAnswer], limitsResults: Bool) throws -> Bool {
        for precondition in guards {
            let record: KeyRecord? = try rows.record(precondition.key)
            guard rows.cost <= Limits.transactionBytesMax else { throw Self.tooLarge }
            guard precondition.condition.holds(of: record) else { return false }
        }
        results.reserveCapacity(commands.count)
        var (skipped, resultBytes): (Int, Int) = (0, 0)
        for command in commands {
            let result: KeyAnswer = skipped > 0 ? .done(false) : try command.execute(on: &rows)
            skipped = skipped > 0 ? skipped - 1 : result.cameAbout ? 0 : command.skipsOnFailure
            results.append(result)
            if limitsResults { resultBytes += result.payloadBytes }
            guard rows.cost + resultBytes <= Limits.transactionBytesMax, resultBytes <= Limits.transactionAnswersMax
            else { throw Self.tooLarge }
            if isAllOrNothing, !result.cameAbout, !command.traits.contains(.neverAborts) { return false }
        }
        return true
    }
}
