internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Records the changes of watched keys as rows of their shard (docs/internals/data-model.md).
extension GroupMachine {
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
            histories[shard.index].targets.contains(covering: UnsafeRawBufferPointer(key), where: { _ in true }),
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

    private mutating func save(_ state: HistoryState?, at place: Place, _ context: inout ApplyContext)
        throws(EngineError)
    {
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
        guard registration.change == nil || version.supports(.fairWatches) else {
            return .outOfStep("\(ClusterFeature.fairWatches.name) needs cluster version 5")
        }
        let served = registration.shards.filter { shards[$0]?.state == .serving }
        if registration.change == .release {
            for shard in served { try release(registration, in: shard, at: index, &context) }
            return .stepped
        }
        var displaced: [ShardID: [WatchTarget]] = [:]
        for shard in served {
            try discardInvalidHistory(of: shard, at: index, &context)
            guard try hasHistory(shard, context), let place = historyPlace(of: shard, at: index, context) else {
                continue
            }
            switch histories[shard.index].admission(of: registration, at: place.now) {
            case .admitted(let targets): displaced[shard] = targets
            case .refused(let reason): return .refused(.invalid("shard \(shard) \(reason)"))
            }
        }
        for shard in served {
            if context.families[ShardRecord.family(shard)] == nil {
                _ = try context.mapFamily(ShardRecord.family(shard))
            }
            guard let place = historyPlace(of: shard, at: index, context) else { continue }
            try renew(registration, at: place, &context)
            for target in displaced[shard] ?? [] { try retire(target, leaving: nil, at: place, &context) }
        }
        return .stepped
    }

    private mutating func renew(_ registration: WatchRegistration, at place: Place, _ context: inout ApplyContext)
        throws(EngineError)
    {
        let (history, retention) = (place.shard.index, registration.retention)
        var state =
            histories[history].state
            ?? HistoryState(
                retention: retention, versionShift: shards[place.shard]?.versionShift ?? 0, origin: place.version,
                floor: place.version, oldestVersion: place.version,
                dueAt: place.now.addingClamped(retention.maintenanceInterval))
        var interest = histories[history].interests[registration.target] ?? Interest(since: place.version, lapsesAt: 0)
        (state.retention, interest.lapsesAt) = (retention, place.now.addingClamped(retention.interestTTL))
        if case .use(let owner, _) = registration.change {
            (state.gaps, interest.owner) = (state.gaps ?? HistoryState.Gaps(lastRemoval: place.version), owner)
        }
        try save(state, at: place, &context)
        try save(interest, for: registration.target, at: place, &context)
    }

    private mutating func release(
        _ registration: WatchRegistration, in shard: ShardID, at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        try discardInvalidHistory(of: shard, at: index, &context)
        guard let place = try history(of: shard, at: index, context)?.place,
            var interest = histories[shard.index].interests[registration.target],
            interest.isInUse(at: place.now, registration.retention)
        else { return }
        interest.lapsesAt = place.now.addingClamped(registration.retention.releasedTTL)
        try retire(registration.target, leaving: interest, at: place, &context)
    }

    /// Removes or shortens an interest. The `lapse` row makes the nodes that still watch the target check it.
    private mutating func retire(
        _ target: WatchTarget, leaving interest: Interest?, at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        try save(interest, for: target, at: place, &context)
        if interest == nil, var state = histories[place.shard.index].state, state.gaps != nil {
            state.gaps?.lastRemoval = place.version
            try save(state, at: place, &context)
        }
        let value: [UInt8] = interest == nil ? [] : [1]
        try appendHistory(.lapse, key: Interest.key(target), value: value, at: place, &context)
    }

    private mutating func save(
        _ interest: Interest?, for target: WatchTarget, at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        try setRow(place.shard, place.family, Interest.key(target), interest?.row, at: place.index, in: &context)
        histories[place.shard.index].set(interest, for: target)
    }

    // MARK: - Retention

    private mutating func trimToSize(at place: Place, _ context: inout ApplyContext) throws(EngineError) {
        let shard = place.shard.index
        guard let state = histories[shard].state, histories[shard].bytes > state.retention.bytes else { return }
        var trim = ShardHistory.Trim(state: state)
        try histories[shard].trimToSize(&trim, at: place, context)
        try saveRows(of: trim, at: place, &context)
        try save(trim.state, at: place, &context)
    }

    private mutating func saveRows(of trim: ShardHistory.Trim, at place: Place, _ context: inout ApplyContext)
        throws(EngineError)
    {
        for key in trim.deletedRows { try setRow(place.shard, place.family, key, nil, at: place.index, in: &context) }
        for target in trim.changedInterests.sorted(by: Interest.isOrdered) {
            try save(histories[place.shard.index].interests[target], for: target, at: place, &context)
        }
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
            if interest.since < before.origin {
                try setRow(shard, place.family, row.key, nil, at: index, in: &context)
            } else if interest.lapsesAt <= place.now {
                try retire(Interest.target(ofKey: row.key), leaving: nil, at: place, &context)
            }
        }
        var trim = ShardHistory.Trim(state: histories[shard.index].state ?? before)
        try histories[shard.index].trimByAge(&trim, within: &budget, at: place, context)
        if !budget.isSpent { trim.state.dueAt = place.now.addingClamped(trim.state.retention.maintenanceInterval) }
        try saveRows(of: trim, at: place, &context)
        try save(histories[shard.index].interests.isEmpty && !budget.isSpent ? nil : trim.state, at: place, &context)
        budget.rows -= interests.count
    }

    /// Stops recording, and expires all tokens. Maintenance then deletes the rows.
    mutating func discardHistory(of shard: ShardID, at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        guard case (var state, let place)? = try history(of: shard, at: index, context) else { return }
        (state.origin, state.floor, state.dueAt) = (place.version, place.version, 0)
        state.versionShift = shards[shard]?.versionShift ?? 0
        histories[shard.index].interests = [:]
        histories[shard.index].targets = TargetIndex()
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
