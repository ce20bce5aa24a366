internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog

/// Decides which history rows go, and which interests lose changes by that.
///
///     spared rows of quiet targets, with gaps │ all recent rows
///                                        trimmedBytes
extension ShardHistory {
    /// The changes that the caller must store.
    struct Trim {
        var state: HistoryState
        var deletedRows: [[UInt8]] = []
        var changedInterests: Set<WatchTarget> = []
    }

    /// Trimming by size removes this much more than it must, so that few writes need a scan.
    private static let trimStepBytes: UInt64 = 64 << 10

    @inline(never)
    mutating func trimToSize(_ trim: inout Trim, at place: GroupMachine.Place, _ context: ApplyContext)
        throws(EngineError)
    {
        let limit = trim.state.retention.bytes
        let goal = totalBytes - limit + min(Self.trimStepBytes, limit / 8)
        var budget = GroupMachine.RowBudget.garbage
        try trimSpared(&trim, within: &budget, at: place, context)
        let next = try Self.rows(from: trim.state.oldestVersion, place.family, context)
        while trim.state.trimmedBytes < goal, let row = try next() {
            guard trim.state.pass(row), !spare(row, &trim, at: place.now) else { continue }
            delete(row, &trim)
        }
    }

    /// Deletes the rows that are old or invalid, or all rows if there is no interest.
    @inline(never)
    mutating func trimByAge(
        _ trim: inout Trim, within budget: inout GroupMachine.RowBudget, at place: GroupMachine.Place,
        _ context: ApplyContext
    ) throws(EngineError) {
        try trimSpared(&trim, within: &budget, at: place, context)
        let next = try Self.rows(from: trim.state.oldestVersion, place.family, context)
        while let row = try next(), !budget.isSpent,
            isObsolete(row, after: trim.state.retention.age, trim.state, at: place.now)
        {
            guard trim.state.pass(row) else { continue }
            budget.spend(on: row)
            delete(row, &trim)
        }
    }

    private mutating func trimSpared(
        _ trim: inout Trim, within budget: inout GroupMachine.RowBudget, at place: GroupMachine.Place,
        _ context: ApplyContext
    ) throws(EngineError) {
        guard let gaps = trim.state.gaps, gaps.sparedBytes > 0 else { return }
        let next = try Self.rows(from: gaps.oldestSpared, place.family, context)
        while trim.state.gaps?.sparedBytes != 0, let row = try next(), row.totalBytes <= trim.state.trimmedBytes {
            trim.state.gaps?.oldestSpared = row.position.version
            guard !budget.isSpent, isObsolete(row, after: trim.state.retention.sparedAge, trim.state, at: place.now)
            else { return }
            budget.spend(on: row)
            countSpared(&trim, covering(row)) { $0 - min($0, UInt64(row.bytes)) }
            delete(row, &trim)
        }
    }

    /// Keeps the row if it fits the share of an interest that can still use it.
    ///
    /// The share is a quarter of the space that is still free, so busy targets never fill it. Targets that get busy one
    /// after another could leave little, so each has a fixed minimum too.
    private mutating func spare(_ row: HistoryRow, _ trim: inout Trim, at now: Milliseconds) -> Bool {
        let (retention, size) = (trim.state.retention, UInt64(row.bytes))
        guard let used = trim.state.gaps?.sparedBytes, row.kind.event != nil, used + size <= retention.bytes,
            !isObsolete(row, after: retention.sparedAge, trim.state, at: now)
        else { return false }
        let free = retention.bytes / 2 - min(used, retention.bytes / 2)
        let share = max(free / 4, retention.bytes / 4 / UInt64(max(4, interests.count)))
        let targets = covering(row)
        let isWanted = targets.compactMap { interests[$0] }.contains {
            $0.since < row.position.version && $0.sparedBytes + size <= share
        }
        guard isWanted else { return false }
        if used == 0 { trim.state.gaps?.oldestSpared = row.position.version }
        countSpared(&trim, targets) { $0 + size }
        return true
    }

    private mutating func countSpared(_ trim: inout Trim, _ targets: [WatchTarget], _ change: (UInt64) -> UInt64) {
        if let bytes = trim.state.gaps?.sparedBytes { trim.state.gaps?.sparedBytes = change(bytes) }
        for target in targets {
            if let bytes = interests[target]?.sparedBytes { interests[target]?.sparedBytes = change(bytes) }
        }
        trim.changedInterests.formUnion(targets)
    }

    private mutating func delete(_ row: HistoryRow, _ trim: inout Trim) {
        let version = row.position.version
        trim.deletedRows.append(HistoryRow.key(row.position))
        guard let last = trim.state.gaps?.lastVersion, row.kind != .skip else {
            return trim.state.floor = max(trim.state.floor, version)
        }
        trim.state.gaps?.lastVersion = max(last, version)
        guard row.kind != .lapse else { return }
        for target in covering(row) where interests[target]?.since ?? .max < version {
            interests[target]?.since = version
            trim.changedInterests.insert(target)
        }
    }

    private func isObsolete(_ row: HistoryRow, after age: Milliseconds, _ state: HistoryState, at now: Milliseconds)
        -> Bool
    {
        interests.isEmpty || row.position.version <= state.floor || row.time.addingClamped(age) <= now
    }

    private func covering(_ row: HistoryRow) -> [WatchTarget] {
        var found: [WatchTarget] = []
        _ = row.key.withUnsafeBytes { key in
            targets.contains(covering: key) { target in
                found.append(target)
                return false
            }
        }
        return found
    }

    private static func rows(from version: UInt64, _ family: FamilyID, _ context: ApplyContext) throws(EngineError)
        -> () throws(EngineError) -> HistoryRow?
    {
        let next = try context.storage.rows(
            family, lower: HistoryRow.key(HistoryPosition(version: version)), upper: HistoryRow.end, reverse: false,
            reading: .pairs)
        return { () throws(EngineError) in
            guard let stored = try next() else { return nil }
            return try HistoryRow(stored.key, stored.value)
        }
    }
}

extension HistoryState {
    /// Moves the start of the recent rows past this one. Returns false if it was spared before.
    fileprivate mutating func pass(_ row: HistoryRow) -> Bool {
        guard gaps == nil || row.totalBytes > trimmedBytes else { return false }
        (oldestVersion, trimmedBytes) = (row.position.version, row.totalBytes)
        return true
    }
}

extension GroupMachine.RowBudget {
    fileprivate mutating func spend(on row: HistoryRow) {
        rows -= 1
        bytes -= row.value.count
    }
}
