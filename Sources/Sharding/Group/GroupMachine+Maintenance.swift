internal import Engines
internal import Keyspace
internal import RaftLog

extension GroupMachine {
    /// Applies a `passTime` entry: a bounded step of each kind of background maintenance.
    mutating func maintain(at index: LogIndex, _ context: inout ApplyContext) throws(EngineError) {
        var expiry = RowBudget(
            rows: Self.keysEndedAtOnce, bytes: version.supports(.requestBudgets) ? RowBudget.garbage.bytes : .max)
        var (garbage, history) = (RowBudget.garbage, RowBudget.garbage)
        let served = shards.keys.filter { shards[$0]?.state == .serving }.sorted()
        restartShardClocks(in: context)
        do { try trimPadding(in: served, at: index, &context) } catch { try context.acceptLoss(error) }
        try backfillSample(in: served, at: index, &context)
        // The first shard rotates, so that none takes the whole budget every time.
        let first = served.isEmpty ? 0 : Int(index % UInt64(served.count))
        for shard in served[first...] + served[..<first] {
            let now = time(of: shard, in: context)
            // These steps leave valid rows wherever they stop.
            do {
                try evictExpired(shard, now: now, at: index, in: &context)
                try removeEnded(shard, now: now, within: &expiry, at: index, in: &context)
                try removeGarbage(shard, within: &garbage, at: index, &context)
                try countRanks(shard, within: &garbage, at: index, &context)
            } catch { try context.acceptLoss(error) }
            try maintainHistory(of: shard, within: &history, at: index, &context)
        }
    }

    /// Replaces the wide bounds of shard clocks, if the entry's bounds are narrow.
    private mutating func restartShardClocks(in context: ApplyContext) {
        guard version.supports(.shardClockRestarts), let bounds = timeBounds, bounds.isNarrow else { return }
        let logTime = groupTime(in: context)
        for (shard, var record) in shards where record.needsClockRestart(atLogTime: logTime, bounds) {
            record.startClock(at: record.time(atLogTime: logTime), logTime: logTime, bounds)
            setRecord(shard, record)
            clockRestarts += 1
        }
    }
}
