public import Keyspace

/// The results and buffered writes of a transaction.
public struct Execution {
    /// Its time is 0 if point reads found no key with an expiry.
    public let outcome: CommandOutcome
    /// The caller stores the changed keys if `outcome.isCarriedOut`.
    public let keys: [AccessedKey]
    /// The changed rows of collections, which are stored with the keys. A `nil` value deletes the row.
    public let rows: [(key: [UInt8], value: [UInt8]?)]
    /// The earliest expiry of the live records that were read.
    public let nextExpiry: UInt64?
    /// Bytes read and written.
    public let cost: Int
    /// `nil` unless they were requested.
    package let events: [KeyspaceEvent]?
}

extension Transaction {

    /// Executes a valid transaction. Throws the errors of `source`, or a `CommandRefusal`.
    ///
    /// - Parameters:
    ///   - version: the version that written keys get.
    ///   - rules: in apply, the active cluster version.
    public func execute(
        on source: any RowSource, version: UInt64, isLogged: Bool, rules: ClusterVersion = .newest,
        interruption: RequestBudget.Interruption? = nil, collectsEvents: Bool = false
    ) throws -> Execution {
        let isBuffered: Bool = isLogged || !traits.isDisjoint(with: [.prefix, .typed])
        let budget = RequestBudget(isLogged: isLogged, rules: rules, interruption: interruption)
        var rows = RowView(source, version: version, isBuffered: isBuffered, budget)
        rows.scriptTime = scriptTime
        if collectsEvents { rows.events = [] }
        if isLogged || traits.contains(.prefix) { _ = try rows.now() }
        var results: [CommandResult] = []
        let succeeded: Bool
        do {
            succeeded = try guardsHold(on: &rows) && run(on: &rows, into: &results, limitsResults: isBuffered)
        } catch let refusal as CommandRefusal where results.count < commands.count {
            throw refusal.withRemedy(for: commands[results.count], isAlone: commands.count == 1)
        }
        if rows.revivesKey { throw CommandRefusal.scriptConflict }
        let changed: [(key: [UInt8], value: [UInt8]?)] = succeeded && isLogged ? try rows.finishElements() : []
        return Execution(
            outcome: CommandOutcome(results, time: rows.time ?? 0, isCarriedOut: succeeded), keys: rows.keys,
            rows: changed,
            nextExpiry: rows.nextExpiry, cost: budget.cost, events: rows.events)
    }

    func guardsHold(on rows: inout RowView) throws -> Bool {
        for precondition in guards {
            let record: KeyRecord? = try rows.record(precondition.key)
            try rows.budget.checkRecords()
            guard precondition.condition.holds(of: record) else { return false }
        }
        return true
    }

    /// Returns false if the transaction aborts.
    func run(on rows: inout RowView, into results: inout [CommandResult], limitsResults: Bool) throws -> Bool {
        results.reserveCapacity(commands.count)
        var (skipped, resultBytes): (Int, Int) = (0, 0)
        for command in commands {
            let result: CommandResult = skipped > 0 ? .done(false) : try run(command, on: &rows)
            skipped = skipped > 0 ? skipped - 1 : result.succeeded ? 0 : command.skipsOnFailure
            if case .wrongType(let type, _, _) = result {
                if isStrict || form != .transaction { throw CommandRefusal(message: type.nativeError) }
                skipped = command.traits.contains(.guardsNext) ? 1 : command.skipsOnFailure
            }
            if limitsResults { resultBytes += result.payloadBytes }
            try rows.budget.checkRecords(resultBytes: resultBytes)
            results.append(result)
            if isAllOrNothing, !result.succeeded, !command.traits.contains(.neverAborts) { return false }
        }
        return true
    }

    private func run(_ command: any KeyCommand, on rows: inout RowView) throws -> CommandResult {
        if traits.contains(.needsString), command.traits.contains(.needsString),
            let record = try rows.record(command.key), record.type != .string
        {
            return record.answer
        }
        return try command.execute(on: &rows)
    }
}
