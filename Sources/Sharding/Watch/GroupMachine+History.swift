internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Records the changes of watched keys as rows of their shard (docs/internals/watch.md).
extension GroupMachine {
    /// Trimming by size removes this much more than it must, so that few writes need a scan.
    private static let trimStepBytes: UInt64 = 64 << 10

    // MARK: - Changes

    /// Call it for every change of a user key, in order.
    ///
    /// - Parameter value: the value of a string that was put.
    @inline(__always)
    mutating func recordChange(
        _ kind: WatchEvent.Kind, of key: Borrowed, type: ValueType = .string,
        value: Borrowed = Borrowed(start: nil, count: 0), in shard: ShardID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        guard try hasHistory(shard, context),
            histories[shard.index].interests.contains(covering: UnsafeRawBufferPointer(key), where: { _ in true }),
            let place = historyPlace(of: shard, at: index, context)
        else { return }
        try appendHistory(HistoryRow.Kind(kind), key: key, type: type, value: value, at: place, &context)
    }

    mutating func recordChange(
        _ kind: WatchEvent.Kind, of key: [UInt8], to record: KeyRecord? = nil, in shard: ShardID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        guard try hasHistory(shard, context) else { return }
        let type = record?.type ?? .string
        try key.withUnsafeBufferPointer { (key) throws(EngineError) in
            try (type == .string ? record?.value ?? [] : []).withUnsafeBufferPointer { (value) throws(EngineError) in
                try recordChange(kind, of: key, type: type, value: value, in: shard, at: index, &context)
            }
        }
    }

    /// Loads `histories[shard.index]` on first use.
    @inline(__always)
    private mutating func hasHistory(_ shard: ShardID, _ context: ApplyContext) throws(EngineError) -> Bool {
        if shard.index >= histories.count || !histories[shard.index].isLoaded { try loadHistory(of: shard, context) }
        return histories[shard.index].state != nil
    }

    @inline(never)
    private mutating func loadHistory(of shard: ShardID, _ context: ApplyContext) throws(EngineError) {
        histories += repeatElement(ShardHistory(), count: max(0, shard.index + 1 - histories.count))
        histories[shard.index] = try ShardHistory(context.families[ShardRecord.family(shard)], in: context)
    }

    private func historyPlace(of shard: ShardID, at index: LogIndex, _ context: ApplyContext) -> Place? {
        guard let record = shards[shard], record.state == .serving,
            let family = context.families[ShardRecord.family(shard)]
        else { return nil }
        return Place(
            shard: shard, family: family, index: index, now: record.time(atLogTime: groupTime(in: context)),
            version: record.version(at: index))
    }

    /// Returns `nil` unless the shard is served and has history.
    private mutating func history(of shard: ShardID, at index: LogIndex, _ context: ApplyContext) throws(EngineError)
        -> (state: HistoryState, place: Place)?
    {
        guard let place = historyPlace(of: shard, at: index, context), try hasHistory(shard, context) else {
            return nil
        }
        return histories[shard.index].state.map { ($0, place) }
    }

    private mutating func appendHistory(
        _ kind: HistoryRow.Kind, key: some Collection<UInt8>, type: ValueType = .string, value: some Collection<UInt8>,
        at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        let shard = place.shard.index
        var position = HistoryPosition(version: place.version)
        if let last = histories[shard].last, last.version == place.version {
            position = last.successor
        } else {
            // Only before an entry's first change, so that a transaction of any size is recorded whole.
            try trimToSize(at: place, &context)
            changedHistories[place.shard] = place.version
        }
        let total = histories[shard].totalBytes.addingClamped(
            UInt64(key.count + value.count + HistoryRow.overheadBytes))
        histories[shard].last = position
        histories[shard].totalBytes = total
        try putRow(
            place.shard, place.family, ShardRows.history, key: { HistoryRow.append(position, to: &$0) },
            value: {
                $0.byte(kind.rawValue)
                $0.byte(type.rawValue)
                $0.varint(place.now)
                $0.varint(total)
                $0.blob(key)
                $0.blob(value)
            }, at: place.index, in: &context)
    }

    private mutating func save(
        _ state: HistoryState?, deleting rows: [[UInt8]] = [], at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        for key in rows { try setRow(place.shard, place.family, key, nil, at: place.index, in: &context) }
        try setRow(place.shard, place.family, HistoryState.key, state?.row, at: place.index, in: &context)
        if state == nil {
            histories[place.shard.index] = ShardHistory()
        } else {
            histories[place.shard.index].state = state
        }
    }

    // MARK: - Interests

    mutating func register(_ registration: WatchRegistration, at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError) -> GroupReply
    {
        guard version.supports(.watch) else { return .outOfStep("a watch needs cluster version 4") }
        let (target, retention) = (registration.target, registration.retention)
        let served = registration.shards.filter { shards[$0]?.state == .serving }
        for shard in served {
            try discardInvalidHistory(of: shard, at: index, &context)
            if try hasHistory(shard, context), let message = refusal(of: target, in: shard) {
                return .refused(.invalid(message))
            }
        }
        for shard in served {
            if context.families[ShardRecord.family(shard)] == nil {
                _ = try context.mapFamily(ShardRecord.family(shard))
            }
            guard let place = historyPlace(of: shard, at: index, context), let record = shards[shard] else { continue }
            var state =
                histories[shard.index].state
                ?? HistoryState(
                    retention: retention, versionShift: record.versionShift, origin: place.version,
                    floor: place.version,
                    oldestVersion: place.version, dueAt: place.now.addingClamped(retention.maintenanceInterval))
            state.retention = retention
            try save(state, at: place, &context)
            var since = place.version
            if histories[shard.index].interests.contains(target),
                let row = try context.get(place.family, Interest.key(target))
            {
                since = try Interest(row: row).since
            }
            let interest = Interest(since: since, lapsesAt: place.now.addingClamped(retention.interestTTL))
            try setRow(shard, place.family, Interest.key(target), interest.row, at: index, in: &context)
            histories[shard.index].interests.insert(target)
        }
        return .stepped
    }

    private func refusal(of target: WatchTarget, in shard: ShardID) -> String? {
        let interests = histories[shard.index].interests
        let (count, limit, name) =
            target.isPrefix
            ? (interests.prefixCount, WatchRegistration.prefixesMax, "prefixes")
            : (interests.keyCount, WatchRegistration.keysMax, "keys")
        let fits = count < limit && interests.byteCount + target.bytes.count <= WatchRegistration.bytesMax
        guard !fits, !interests.contains(target) else { return nil }
        let reached = count < limit ? "\(WatchRegistration.bytesMax) bytes of watched keys" : "\(limit) watched \(name)"
        return "shard \(shard) has reached its limit of \(reached); watch a common prefix instead, or "
            + "wait until unused ones lapse"
    }

    // MARK: - Retention

    private mutating func trimToSize(at place: Place, _ context: inout ApplyContext) throws(EngineError) {
        let shard = place.shard.index
        guard var state = histories[shard].state, histories[shard].bytes > state.retention.bytes else { return }
        let goal =
            histories[shard].totalBytes - state.retention.bytes + min(Self.trimStepBytes, state.retention.bytes / 8)
        let rows = try state.trim(place.family, context) { $1.trimmedBytes < goal }
        try save(state, deleting: rows, at: place, &context)
    }

    /// Removes lapsed interests and old rows. A shard stays due until the budget has sufficed.
    mutating func maintainHistory(
        of shard: ShardID, within budget: inout RowBudget, at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        try discardInvalidHistory(of: shard, at: index, &context)
        guard !budget.isSpent, let (before, place) = try history(of: shard, at: index, context),
            before.dueAt <= place.now
        else { return }
        let interests = try ShardHistory.interestRows(place.family, context)
        for row in interests {
            let interest = try Interest(row: row.value)
            guard interest.since < before.origin || interest.lapsesAt <= place.now else { continue }
            try setRow(shard, place.family, row.key, nil, at: index, in: &context)
            guard interest.since >= before.origin else { continue }
            histories[shard.index].interests.remove(Interest.target(ofKey: row.key))
            try appendHistory(.lapse, key: row.key, value: [UInt8](), at: place, &context)
        }
        var state = histories[shard.index].state ?? before
        let isUnused = histories[shard.index].interests.isEmpty
        let rows = try state.trim(place.family, context) { row, state in
            let isOld = row.position.version <= state.floor || row.time.addingClamped(state.retention.age) <= place.now
            guard !budget.isSpent, isUnused || isOld else { return false }
            budget.rows -= 1
            budget.bytes -= row.value.count
            return true
        }
        if !budget.isSpent { state.dueAt = place.now.addingClamped(state.retention.maintenanceInterval) }
        try save(isUnused && !budget.isSpent ? nil : state, deleting: rows, at: place, &context)
        budget.rows -= interests.count
    }

    /// Stops recording, and expires all tokens. Maintenance then deletes the rows.
    mutating func discardHistory(of shard: ShardID, at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        guard case (var state, let place)? = try history(of: shard, at: index, context) else { return }
        (state.origin, state.floor, state.dueAt) = (place.version, place.version, 0)
        state.versionShift = shards[shard]?.versionShift ?? 0
        histories[shard.index].interests = TargetIndex()
        changedHistories[shard] = place.version
        try save(state, at: place, &context)
    }

    private mutating func discardInvalidHistory(of shard: ShardID, at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        guard let state = try history(of: shard, at: index, context)?.state,
            state.versionShift != shards[shard]?.versionShift
        else { return }
        try discardHistory(of: shard, at: index, &context)
    }

    // MARK: - Migration

    /// Before a freeze. The target cannot tell an invalid history from a valid one.
    mutating func releaseHistory(of shard: ShardID, at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        try discardInvalidHistory(of: shard, at: index, &context)
        // The signal sends waiting nodes to the new owner.
        if let place = try history(of: shard, at: index, context)?.place { changedHistories[shard] = place.version }
    }

    /// After an activation.
    mutating func adoptHistory(
        of shard: ShardID, frozenAt version: UInt64, at index: LogIndex, _ context: inout ApplyContext
    )
        throws(EngineError)
    {
        guard case (var state, let place)? = try history(of: shard, at: index, context) else { return }
        state.versionShift = shards[shard]?.versionShift ?? 0
        try save(state, at: place, &context)
        // The lost members of a recovered group may have activated the shard before, and served changes.
        guard try KeyVersions.margin(in: context) > 0 else { return }
        try appendHistory(.skip, key: [UInt8](), value: bigEndianBytes(version), at: place, &context)
    }
}
