internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Applies key commands: the data model executes them on a shard's rows, and this file stores their writes.
extension GroupMachine {
    /// Executes the first transaction, and the following ones until one is refused or exceeds the budget.
    mutating func execute(
        _ batch: CommandBatch, at start: Place, _ context: inout ApplyContext
    ) throws(EngineError) -> Result<SessionAnswer, KeyRefusal> {
        var cost: Int = 0
        var outcome: CommandOutcome
        switch try execute(batch.first, allowsBlindWrite: batch.count > 1, cost: &cost, at: start, &context) {
        case .failure(let refusal): return .failure(refusal)
        case .success(let first): outcome = first
        }
        if let reply = batch.first.singleKeyReply(outcome) { return .success(answer(reply, at: start)) }

        for transaction in batch.rest {
            guard cost < RequestBudget.batchCostMax, transaction.validationError == nil,
                transaction.sizeError(at: version) == nil
            else { break }
            let located: Result<Place, KeyRefusal> = try transaction.key.withUnsafeBufferPointer {
                (key) throws(EngineError) in
                try place(of: key, at: start.index, in: &context)
            }
            // The outcome has one time, and a shard's clock may differ after a migration.
            guard case .success(let place) = located, place.now == start.now,
                case .success(let next) = try execute(
                    transaction, allowsBlindWrite: true, cost: &cost, at: place, &context)
            else { break }
            outcome.answers += next.answers
        }
        return .success(.transacted(outcome))
    }

    func answer(_ reply: KeyReply, at place: Place) -> SessionAnswer {
        if case .put = reply, version.supports(.putVersions) { .put(version: place.version) } else { .key(reply) }
    }

    private mutating func execute(
        _ logged: Transaction, allowsBlindWrite: Bool, cost: inout Int, at place: Place,
        _ context: inout ApplyContext
    ) throws(EngineError) -> Result<CommandOutcome, KeyRefusal> {
        if logged.traits.contains(.typed), let error = logged.versionError(at: version) {
            return .failure(.invalid(error.message))
        }
        if allowsBlindWrite, logged.commands.count == 1, let value = logged.commands[0].blindWrite {

            return try put(logged.key, value, at: place, &context).map { _ in
                CommandOutcome(Self.replaced, time: place.now)
            }
        }
        var transaction: Transaction = logged
        if plant == .ignoresGuards { transaction = Transaction(logged.commands, isAllOrNothing: logged.isAllOrNothing) }
        let result: Result<Execution, KeyRefusal>
        do {
            if version.supports(.absenceGuards), try !stayedAbsent(transaction.guards, at: place, context) {
                return .success(CommandOutcome([], time: place.now, isCarriedOut: false))
            }
            if version.supports(.timeBounds) {
                let bounds = timeBounds ?? TimeBounds(exactly: groupTime(in: context))
                transaction = bounds.adjust(transaction, at: place.now)
            }
            result = try AppliedRows.execute(
                transaction, rules: version, collectsEvents: !notifications.flags.isEmpty, at: place, context)
        } catch { return .failure(try context.refusal(after: error)) }
        switch result {
        case .failure(let refusal): return .failure(refusal)
        case .success(let execution):
            if let refusal = expansion.charge(execution, of: logged) { return .failure(refusal) }
            var outcome: CommandOutcome = execution.outcome

            cost += outcome.answers.reduce(execution.cost) { $0 + $1.payloadBytes }
            if plant == .keepsHalf { outcome.isCarriedOut = true }
            if outcome.isCarriedOut {
                try recordPadding(of: transaction, execution.keys, at: place, &context)
                for key in execution.keys { try store(key, at: place, &context) }
                try storeElements(execution.rows, at: place, &context)
                notifications.add(execution)
            }
            return .success(outcome)
        }
    }

    private mutating func store(_ accessed: AccessedKey, at place: Place, _ context: inout ApplyContext)
        throws(EngineError)
    {
        let (key, shard, family): ([UInt8], ShardID, FamilyID) = (accessed.key, place.shard, place.family)
        if accessed.isPurged {
            let row: [UInt8]? = try context.get(family, KeyRows.userKey(key))
            return try store(key, nil, over: row, of: shard, in: family, at: place.index, &context)
        }
        guard accessed.isChanged else { return }
        if accessed.record == nil { recordDeletion(of: key, in: shard, at: place.index) }
        guard accessed.isStored || accessed.record != nil else { return }
        try setEnd(
            of: key, accessed.record?.end, after: accessed.storedExpiry, of: shard, in: family, at: place.index,
            &context)
        try setKey(key, accessed.record, of: shard, in: family, at: place.index, &context)
        guard accessed.isWritten else { return }
        if accessed.wasExpired { try recordChange(.expire, of: key, in: shard, at: place.index, &context) }
        if accessed.record != nil || !accessed.wasExpired {
            try recordChange(
                accessed.record == nil ? .delete : .put, of: key, to: accessed.record, in: shard, at: place.index,
                &context)
        }
        if accessed.record?.needsRankCounts == true, version.supports(.collectionMaintenance) {
            try scheduleCounting(of: key, shard, family, at: place.index, &context)
        }
    }
}

/// A shard's rows during apply, including the writes of earlier entries in the write batch.
final class AppliedRows: RowSource {
    private let place: GroupMachine.Place
    private let context: ApplyContext

    private init(_ place: GroupMachine.Place, _ context: ApplyContext) {
        self.place = place
        self.context = context
    }

    /// The copy of `context` must be released before the next write, which would otherwise copy the write batch.
    @inline(never)
    static func execute(
        _ transaction: Transaction, rules: ClusterVersion, collectsEvents: Bool, at place: GroupMachine.Place,
        _ context: ApplyContext
    )
        throws(EngineError) -> Result<Execution, KeyRefusal>
    {
        try transaction.result(
            on: AppliedRows(place, context), version: place.version, isLogged: true, rules: rules,
            collectsEvents: collectsEvents)
    }

    @inline(never)
    static func countRanks(
        of record: inout KeyRecord, rowsLeft: inout Int, at place: GroupMachine.Place, _ context: ApplyContext
    ) throws(EngineError) -> [(key: [UInt8], value: [UInt8]?)] {
        do { return try record.countRanks(on: AppliedRows(place, context), rowsLeft: &rowsLeft) } catch {
            throw error as? EngineError ?? .corruption(place: "the rank counts of a sorted set")
        }
    }

    func row(_ key: [UInt8]) throws -> [UInt8]? { try context.get(place.family, key) }
    func time() -> UInt64 { place.now }

    func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
        let next: RowIterator<EngineError> = try context.storage.rows(
            place.family, lower: lower, upper: upper, reverse: reverse, reading: keysOnly ? .keys : .pairs)
        return { try next() }
    }
}

extension Transaction {
    /// Separates deterministic refusals from storage errors.
    func result(
        on source: any RowSource, version: UInt64, isLogged: Bool, rules: ClusterVersion = .newest,
        interruption: RequestBudget.Interruption? = nil, collectsEvents: Bool = false
    ) throws(EngineError) -> Result<
        Execution, KeyRefusal
    > {
        do {
            return .success(
                try execute(
                    on: source, version: version, isLogged: isLogged, rules: rules, interruption: interruption,
                    collectsEvents: collectsEvents))
        } catch let error as EngineError {
            throw error
        } catch let refusal as CommandRefusal {
            return .failure(
                [.scriptConflict, .abandoned].contains(refusal) ? .busy(refusal.message) : .invalid(refusal.message))
        } catch let error as CodingError {
            throw .corruption(place: error.place)
        } catch {
            invariantFailure("a command threw \(error)")
        }
    }
}
