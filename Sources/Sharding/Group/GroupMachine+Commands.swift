internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Applies key commands: the data model executes them on a shard's rows, and this file stores their writes.
extension GroupMachine {
    /// A batch ends once its transactions have read and written this many bytes.
    private static let batchCostMax: Int = 2 << 20
    /// Batches leave the rest of a session's row to single writes, which cannot shorten their results.
    private static let batchSessionBytesMax: Int = SessionLimits.answerBytesMax * 3 / 4

    private struct BatchBudget {
        var cost: Int = 0
        /// The space left for results in the session's row. A retry must find all of them there.
        var sessionBytes: Int?

        /// Returns false if the results do not fit.
        mutating func reserve(for results: [KeyAnswer]) -> Bool {
            guard let available = sessionBytes else { return true }
            let left: Int = results.reduce(available) { $0 - $1.encodedBytesMax }
            sessionBytes = left
            return left >= 0
        }
    }

    /// Executes the first transaction, and the following ones until one is refused or exceeds the budget.
    mutating func execute(
        _ batch: CommandBatch, in session: SessionStamp?, at start: Place, _ context: inout ApplyContext
    ) throws(EngineError) -> Result<SessionAnswer, KeyRefusal> {
        var budget: BatchBudget = BatchBudget()
        var outcome: KvOutcome
        switch try execute(batch.first, allowsBlindWrite: batch.count > 1, within: &budget, at: start, &context) {
        case .failure(let refusal): return .failure(refusal)
        case .success(let first): outcome = first
        }
        if let reply = batch.first.singleKeyReply(outcome) { return .success(.key(reply)) }
        if let session, batch.count > 1 {
            let free: Int = Self.batchSessionBytesMax - rowBytes(of: session, in: start.shard)
            budget.sessionBytes = min(free, SessionLimits.outcomeBytesMax) - KvOutcome.encodedHeaderBytesMax
            _ = budget.reserve(for: outcome.answers)
        }
        for transaction in batch.rest {
            guard budget.cost < Self.batchCostMax, transaction.validationError == nil else { break }
            let located: Result<Place, KeyRefusal> = try transaction.key.withUnsafeBufferPointer {
                (key) throws(EngineError) in
                try place(of: key, at: start.index, in: &context)
            }
            // The outcome has one time, and a shard's clock may differ after a migration.
            guard case .success(let place) = located, place.now == start.now,
                case .success(let next) = try execute(
                    transaction, allowsBlindWrite: true, within: &budget, at: place, &context)
            else { break }
            outcome.answers += next.answers
        }
        return .success(.transacted(outcome))
    }

    private mutating func execute(
        _ logged: Transaction, allowsBlindWrite: Bool, within budget: inout BatchBudget, at place: Place,
        _ context: inout ApplyContext
    ) throws(EngineError) -> Result<KvOutcome, KeyRefusal> {
        let sessionIsFull: KeyRefusal = .busy("the session has no space for the result")
        if allowsBlindWrite, logged.commands.count == 1, let value = logged.commands[0].blindWrite {
            guard budget.reserve(for: Self.replaced) else { return .failure(sessionIsFull) }
            return try put(logged.key, value, at: place, &context).map { _ in KvOutcome(Self.replaced, time: place.now)
            }
        }
        var transaction: Transaction = logged
        if plant == .ignoresGuards { transaction = Transaction(logged.commands, isAllOrNothing: logged.isAllOrNothing) }
        if version >= .v3 {
            guard try stayedAbsent(transaction.guards, at: place, context) else {
                return .success(KvOutcome([], time: place.now, isCarriedOut: false))
            }
            transaction = (timeBounds ?? TimeBounds(exactly: groupTime(in: context))).adjust(transaction, at: place.now)
        }
        switch try AppliedRows.execute(transaction, at: place, context) {
        case .failure(let refusal): return .failure(refusal)
        case .success(let execution):
            var outcome: KvOutcome = execution.outcome
            guard budget.reserve(for: outcome.answers) else { return .failure(sessionIsFull) }
            budget.cost += outcome.answers.reduce(execution.cost) { $0 + $1.payloadBytes }
            if plant == .keepsHalf { outcome.isCarriedOut = true }
            if outcome.isCarriedOut {
                try recordPadding(of: transaction, execution.keys, at: place, &context)
                for key in execution.keys { try store(key, at: place, &context) }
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
    }
}

/// A shard's rows during apply, including the writes of earlier entries in the write batch.
private final class AppliedRows: RowSource {
    private let place: GroupMachine.Place
    private let context: ApplyContext

    private init(_ place: GroupMachine.Place, _ context: ApplyContext) {
        self.place = place
        self.context = context
    }

    /// The copy of `context` must be released before the next write, which would otherwise copy the write batch.
    @inline(never)
    static func execute(_ transaction: Transaction, at place: GroupMachine.Place, _ context: ApplyContext)
        throws(EngineError) -> Result<Execution, KeyRefusal>
    {
        try transaction.result(on: AppliedRows(place, context), version: place.version, isLogged: true)
    }

    func row(_ key: [UInt8]) throws -> [UInt8]? { try context.get(place.family, key) }
    func time() -> UInt64 { place.now }

    func rowKeys(from lower: [UInt8], to upper: [UInt8], limit: Int) throws -> [[UInt8]] {
        try context.scan(place.family, lower: lower, upper: upper, limit: limit, reading: .keys).map { $0.key }
    }
}

extension Transaction {
    /// Separates deterministic refusals from storage errors.
    func result(on source: any RowSource, version: UInt64, isLogged: Bool) throws(EngineError) -> Result<
        Execution, KeyRefusal
    > {
        do {
            return .success(try execute(on: source, version: version, isLogged: isLogged))
        } catch let error as EngineError {
            throw error
        } catch let refusal as CommandRefusal {
            return .failure(.invalid(refusal.message))
        } catch {
            invariantFailure("a command threw \(error)")
        }
    }
}
