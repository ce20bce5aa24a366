package import Engines
package import FlotillaDataModel
package import Keyspace
package import RaftLog

/// Evaluates read-only commands on one snapshot.
extension GroupReader {
    package enum Evaluation {
        case done(CommandOutcome)
        case refused(KeyRefusal)
        /// A key has expired by the group's clock but not by log time. The caller commits an entry and reads again.
        case needsNewerLogTime
    }

    /// A batch ends once its results have this many bytes.
    private static let batchBytesMax: Int = 1 << 20

    /// Reads the first transaction, and the following ones until one cannot be served at once or the budget is spent.
    ///
    /// - Parameters:
    ///   - mayWait: allows `needsNewerLogTime`.
    ///   - clock: called at most once, and only if the result depends on an expiry.
    package func read(
        _ batch: CommandBatch, shardCount: Int, mayWait: Bool, interruption: RequestBudget.Interruption? = nil,
        clock: () -> GroupTime?
    )
        throws(EngineError) -> Evaluation
    {
        var outcome: CommandOutcome = CommandOutcome([], time: 0)
        outcome.answers.reserveCapacity(batch.count)
        var groupTime: GroupTime?? = .none
        var (bytes, cost) = (0, 0)
        for index in 0..<batch.count where bytes < Self.batchBytesMax && bytes + cost < RequestBudget.batchCostMax {
            let transaction: Transaction = batch[index]
            let shard: ShardID = transaction.shard(of: shardCount)
            let start: Int = outcome.answers.count
            func stop(_ reason: Evaluation) -> Evaluation {
                outcome.answers.removeSubrange(start...)
                return index == 0 ? reason : .done(outcome)
            }
            var times: ReadTimes
            switch try read(transaction, in: shard, into: &outcome.answers, cost: &cost, interruption) {
            case .failure(let refusal): return stop(.refused(refusal))
            case .success(let found): times = found
            }
            if let expiry = times.nextExpiry {
                let sampled: GroupTime? = groupTime ?? clock()
                groupTime = .some(sampled)
                let now: Milliseconds = try time(of: shard, at: sampled)
                if expiry <= now, mayWait || index > 0 { return stop(.needsNewerLogTime) }
                // A TTL also decreases while the log has no entries.
                times.now = max(times.now, min(sampled?.reportedTime(shardTime: now) ?? now, expiry - 1))
                // The outcome has one time, and a shard's clock may differ after a migration.
                if outcome.time != 0, outcome.time != times.now { return stop(.needsNewerLogTime) }
            }
            if index == 0 || times.nextExpiry != nil { outcome.time = times.now }
            for position in start..<outcome.answers.count { bytes += outcome.answers[position].payloadBytes }
        }
        return .done(outcome)
    }

    /// The rows of a served shard, for scripts to run on.
    package func speculativeRows(of shard: ShardID, at time: GroupTime?) throws(EngineError) -> Result<
        BufferedRows, KeyRefusal
    > {
        let now: Milliseconds = max(try self.time(of: shard), try self.time(of: shard, at: time))
        return try serving(shard).map { BufferedRows(over: SnapshotRows(self, shard, $0), time: now) }
    }

    private struct ReadTimes {
        /// The shard's log time, or 0 if no key has an expiry.
        var now: Milliseconds = 0
        var nextExpiry: Milliseconds?
    }

    private func read(
        _ transaction: Transaction, in shard: ShardID, into results: inout [CommandResult], cost: inout Int,
        _ interruption: RequestBudget.Interruption?
    )
        throws(EngineError) -> Result<ReadTimes, KeyRefusal>
    {
        let family: FamilyID?
        switch try serving(shard) {
        case .failure(let refusal): return .failure(refusal)
        case .success(let found): family = found
        }
        // Fast path: a single get needs no row view.
        if transaction.commands.count == 1, transaction.traits.contains(.returnsRecord) {
            var record: KeyRecord?
            if let family {
                record = try view.get(family, key: KeyRows.userKey(transaction.key)).map(KeyRecord.init(row:))
            }
            let now: Milliseconds = record?.end == nil ? 0 : try time(of: shard)
            cost += record?.value.count ?? 0
            record = record?.unlessOver(at: now)
            if transaction.isStrict, let type = record?.type, type != .string {
                return .failure(.invalid(type.nativeError))
            }
            results.append(record?.answer ?? .absent)
            return .success(ReadTimes(now: now, nextExpiry: record?.end))
        }
        let rows = SnapshotRows(self, shard, family)
        return try transaction.result(on: rows, version: 0, isLogged: false, interruption: interruption).map {
            cost += $0.cost
            results += $0.outcome.answers
            return ReadTimes(now: $0.outcome.time, nextExpiry: $0.nextExpiry)
        }
    }
}

private final class SnapshotRows: RowSource {
    private let reader: GroupReader
    private let shard: ShardID
    /// `nil` while the shard has no rows.
    private let family: FamilyID?

    init(_ reader: GroupReader, _ shard: ShardID, _ family: FamilyID?) {
        (self.reader, self.shard, self.family) = (reader, shard, family)
    }

    func row(_ key: [UInt8]) throws -> [UInt8]? { try family.flatMap { try reader.view.get($0, key: key) } }
    func time() throws -> UInt64 { try reader.time(of: shard) }

    func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
        guard let family else { return { nil } }
        let cursor: any Cursor = try reader.view.cursor(
            family, lower: lower, upper: upper, reverse: reverse, reading: keysOnly ? .keys : .pairs)
        return { try cursor.next { (Array($0), Array($1)) } }
    }
}

extension Transaction {
    package func shard(of shardCount: Int) -> ShardID { Slot.shard(ofSlot: slot, shardCount: shardCount) }
}
