internal import Bytes
public import Engines
public import FlotillaDataModel
public import Keyspace
public import RaftLog

/// Reads a group's state from one engine snapshot: a shard's record and its data always belong together.
public struct GroupReader {
    let layout: GroupLayout
    let view: any ReadView

    public init(_ layout: GroupLayout, in view: any ReadView) {
        self.layout = layout
        self.view = view
    }

    /// Of the two rows that every read of a shard begins with; made once.
    private struct ShardKeys {
        private static let all = (0..<Limits.shardCountMax).map { ShardKeys(ShardID(clamping: $0)) }
        static func of(_ shard: ShardID) -> ShardKeys { shard.index < all.count ? all[shard.index] : ShardKeys(shard) }

        let record: [UInt8]
        let family: [UInt8]

        private init(_ shard: ShardID) {
            record = [GroupLayout.statePrefix] + ShardRecord.key(shard)
            family = GroupLayout.familyKey(ShardRecord.family(shard))
        }
    }

    func stateRow(_ key: [UInt8]) throws(EngineError) -> [UInt8]? {
        try view.get(layout.meta, key: [GroupLayout.statePrefix] + key)
    }

    private func decode<Value>(
        _ bytes: [UInt8], _ make: ([UInt8]) throws(CodingError) -> Value
    ) throws(EngineError) -> Value {
        do throws(CodingError) { return try make(bytes) } catch {
            throw .corruption(place: "group \(layout.gid): \(error.place)")
        }
    }

    /// Fixed once it is known.
    public func shardCount() throws(EngineError) -> Int? {
        try stateRow(GroupMachine.shardCountKey).flatMap { $0.withUnsafeBytes { bigEndianNumber($0) } }
            .map { Int(clamping: $0) }
    }

    public func record(_ shard: ShardID) throws(EngineError) -> ShardRecord? {
        guard let row = try view.get(layout.meta, key: ShardKeys.of(shard).record) else { return nil }
        return try decode(row, ShardRecord.init(encoded:))
    }

    /// Every shard that the group has or has had.
    public func records() throws(EngineError) -> [ShardID: ShardRecord] {
        var rows: [(key: [UInt8], value: [UInt8])] = []
        let prefix = [GroupLayout.statePrefix, ShardRecord.prefix]
        try view.scan(layout.meta, lower: prefix, upper: successor(ofPrefix: prefix)) { key, value in
            rows.append((Array(key), Array(value)))
            return true
        }
        var records: [ShardID: ShardRecord] = [:]
        for row in rows where row.key.count == 10 {
            guard let shard = row.key.dropFirst(2).withUnsafeBytes({ bigEndianNumber($0) }) else { continue }
            records[ShardID(clamping: shard)] = try decode(row.value, ShardRecord.init(encoded:))
        }
        return records
    }

    /// What the group's log has decided of a move; `nil` also if a later one has brought the shard here since.
    public func decision(_ shard: ShardEpoch) throws(EngineError) -> ShardDecision? {
        let verdict = try MoveVerdict(row: try stateRow(ShardDecision.key(shard))) { () throws(EngineError) in
            var rows: [[UInt8]] = []
            let range = ShardDecision.keys(after: shard)
            let (lower, upper) = ([GroupLayout.statePrefix] + range.lower, [GroupLayout.statePrefix] + range.upper)
            try view.scan(layout.meta, lower: lower, upper: upper) { _, value in
                rows.append(Array(value))
                return true
            }
            return rows
        }
        guard case .decided(let decision) = verdict else { return nil }
        return decision
    }

    /// The decisions of the group's log that are kept, ordered by shard and epoch.
    public func decisions() throws(EngineError) -> [(shard: ShardEpoch, decision: ShardDecision)] {
        var rows: [(key: [UInt8], value: [UInt8])] = []
        let prefix = [GroupLayout.statePrefix, ShardDecision.prefix]
        try view.scan(layout.meta, lower: prefix, upper: successor(ofPrefix: prefix)) { key, value in
            rows.append((Array(key), Array(value)))
            return true
        }
        var decisions: [(shard: ShardEpoch, decision: ShardDecision)] = []
        for row in rows {
            guard let shard = ShardDecision.shard(ofKey: Array(row.key.dropFirst(2))) else { continue }
            decisions.append((shard, try decode(row.value, ShardDecision.init)))
        }
        return decisions
    }

    /// Moves that the group's members stage, or have staged, and the log has not decided, with what lies staged here.
    public func undecided() throws(EngineError) -> [ShardEpoch] {
        var found: [ShardEpoch] = []
        let prefix = [GroupLayout.statePrefix, ShardDecision.expectationPrefix]
        try view.scan(layout.meta, lower: prefix, upper: successor(ofPrefix: prefix), reading: .keys) { key, _ in
            if let shard = ShardDecision.shard(ofKey: Array(key.dropFirst(2))) { found.append(shard) }
            return true
        }
        for shard in try stagedShards() where !found.contains(shard) {
            if try decision(shard) == nil { found.append(shard) }
        }
        return found
    }

    /// What is staged here of a shard.
    public func staged(_ shard: ShardEpoch) throws(EngineError) -> StagedShard? {
        guard let staged = try layout.staged(StagedShard.name(shard), in: view) else { return nil }
        return try decode(staged.note, StagedShard.init(encoded:))
    }

    /// Shards that are staged here.
    public func stagedShards() throws(EngineError) -> [ShardEpoch] {
        try layout.stagedFamilies(in: view).keys.compactMap { StagedShard.shard(ofName: $0) }
    }

    /// Staged shards that no entry can map any more: their move is decided, or a newer epoch is here.
    public func staleStagedShards() throws(EngineError) -> [ShardEpoch] {
        var stale: [ShardEpoch] = []
        for shard in try stagedShards() {
            let record = try record(shard.shard)
            if try decision(shard) != nil || (record.map { $0.epoch >= shard.epoch } ?? false) { stale.append(shard) }
        }
        return stale
    }

    /// The group's time as expiry sees it: the log's, or a later one that came with a shard.
    public func logTime() throws(EngineError) -> Milliseconds {
        let floor = try stateRow(GroupMachine.timeFloorKey).flatMap { $0.withUnsafeBytes { bigEndianNumber($0) } } ?? 0
        return max(try applied().logTime, floor)
    }

    /// The shard's time: the group's, and what the shard is ahead of it.
    public func time(of shard: ShardID) throws(EngineError) -> Milliseconds {
        let logTime: Milliseconds = try logTime()
        return try record(shard)?.time(atLogTime: logTime) ?? logTime
    }

    public func applied() throws(EngineError) -> AppliedState { try layout.applied(in: view) }

    /// The shard's family; `nil` while it has no rows.
    public func family(_ shard: ShardID) throws(EngineError) -> FamilyID? {
        try layout.family(at: ShardKeys.of(shard).family, in: view)
    }

    /// The family of a shard that is served here.
    func serving(_ shard: ShardID) throws(EngineError) -> Result<FamilyID?, KeyRefusal> {
        switch try record(shard)?.state {
        case .serving: return .success(try family(shard))
        case .frozen(_, let epoch): return .failure(.frozen(ShardEpoch(shard: shard, epoch: epoch)))
        case .gone, nil: return .failure(.wrongGroup(shard: shard))
        }
    }

    public func get(_ key: [UInt8], shardCount: Int) throws(EngineError) -> Result<[UInt8]?, KeyRefusal> {
        try record(of: key, shardCount: shardCount).map { $0?.value }
    }

    /// What a key has; `nil`: it is absent, or has ended by its shard's time.
    public func record(of key: [UInt8], shardCount: Int) throws(EngineError) -> Result<KeyRecord?, KeyRefusal> {
        try record(of: key, in: Slot.shard(of: key, shardCount: shardCount))
    }

    /// The same for who knows the key's shard.
    public func record(of key: [UInt8], in shard: ShardID) throws(EngineError) -> Result<KeyRecord?, KeyRefusal> {
        switch try serving(shard) {
        case .failure(let refusal): return .failure(refusal)
        case .success(nil): return .success(nil)
        case .success(let family?):
            guard let record = try view.get(family, key: KeyRows.userKey(key)).map(KeyRecord.init(row:)) else {
                return .success(nil)
            }
            if let end = record.end, try end <= time(of: shard) { return .success(nil) }
            return .success(record)
        }
    }

    /// One page of the sessions of a shard that is served here, in the order of their ends.
    public func sessions(
        _ shard: ShardID, after: KvSession?, limit: Int
    ) throws(EngineError) -> Result<(sessions: [KvSession], more: Bool), KeyRefusal> {
        let family: FamilyID
        switch try serving(shard) {
        case .failure(let refusal): return .failure(refusal)
        case .success(nil): return .success((sessions: [], more: false))
        case .success(let found?): family = found
        }
        let lower = after.map { SessionEndRow.key($0.end, $0.token) + [0] } ?? [ShardRows.sessionEnd]
        var sessions: [KvSession] = []
        var more = false
        try view.scan(family, lower: lower, upper: [ShardRows.sessionEnd + 1]) { key, value in
            guard sessions.count < limit else {
                more = true
                return false
            }
            guard let row = SessionEndRow.read(Array(key), Array(value)) else { return true }
            sessions.append(
                KvSession(
                    token: row.token, end: row.end, origin: SessionOrigin(row.origin), isClosed: row.isClosed))
            return true
        }
        return .success((sessions: sessions, more: more))
    }

    /// What is there of a frozen shard.
    public enum FrozenRows: Sendable { case family(FamilyID), none }

    /// The rows of a shard that is frozen under this epoch; `nil` if it isn't.
    public func frozen(_ shard: ShardEpoch) throws(EngineError) -> FrozenRows? {
        guard case .frozen(_, let epoch)? = try record(shard.shard)?.state, epoch == shard.epoch else { return nil }
        return try family(shard.shard).map { .family($0) } ?? FrozenRows.none
    }

    /// A shard that is being copied under this epoch, or frozen for that, as it is in this view.
    public struct MovingShard {
        public var rows: FrozenRows
        /// What the group has applied.
        public var through: LogIndex
    }

    /// `nil`: it isn't on the move under this epoch.
    public func moving(_ shard: ShardEpoch) throws(EngineError) -> MovingShard? {
        guard let record = try record(shard.shard), record.isMoving(under: shard.epoch) else { return nil }
        let rows = try family(shard.shard).map { FrozenRows.family($0) } ?? .none
        return MovingShard(rows: rows, through: try applied().position.index)
    }

    /// What this replica can give of a shard that is on the move: its own, or what it has staged of another group's.
    ///
    /// - Parameter missing: what the replica waits for: a copy of that is out of date.
    public func copy(of shard: ShardEpoch, missing: String?) throws(EngineError) -> MovingShard? {
        if let own = try moving(shard) { return own }
        guard missing != StagedShard.name(shard) else { return nil }
        guard let staged = try layout.staged(StagedShard.name(shard), in: view) else { return nil }
        let rows = staged.family.map { FrozenRows.family($0) } ?? FrozenRows.none
        return MovingShard(rows: rows, through: try decode(staged.note, StagedShard.init(encoded:)).through)
    }

    /// What has changed in a shard since a copy of it was as of `index`; `nil`: it isn't on the move under this epoch.
    ///
    /// - Parameters:
    ///   - row: skips the rows of entry `index + 1` up to this key. `nil` if the caller accepts only whole entries.
    ///   - bytesMax: the page ends with the log entry that reaches it, or inside an entry that reaches it alone.
    public func changes(
        of shard: ShardEpoch, after index: LogIndex, row: [UInt8]? = nil, bytesMax: Int
    ) throws(EngineError) -> ShardChanges? {
        guard let record = try record(shard.shard), record.isMoving(under: shard.epoch) else { return nil }
        let applied = try applied().position.index
        let isFrozen = record.state != .serving
        var page = ShardChanges(through: max(applied, index), isAll: true, isFrozen: isFrozen && applied >= index)
        guard index < applied, record.tracking?.epoch == shard.epoch,
            let notes = try layout.family(ChangeRows.family(shard.shard), in: view)
        else { return page }
        let family = try family(shard.shard)
        let cursor = try view.cursor(
            notes, lower: ChangeRows.key(index + 1, (row ?? []) + [0]), upper: [ChangeRows.byIndex + 1], reverse: false,
            reading: .keys)
        var (bytes, last) = (0, LogIndex?.none)
        var entryStart = (bytes: 0, rows: 0)
        while let note = try cursor.next({ key, _ in ChangeRows.read(key) }) {
            guard let note else { throw .corruption(place: "the change-tracking rows of shard \(shard.shard)") }
            if let last, note.index != last, bytes >= bytesMax || page.rows.count >= Self.changesMax {
                (page.through, page.isAll) = (last, false)
                break
            }
            if note.index != last {
                entryStart = (bytes, page.rows.count)
            } else if row != nil,
                bytes - entryStart.bytes >= bytesMax || page.rows.count - entryStart.rows >= Self.changesMax
            {
                (page.through, page.isAll, page.endsInsideEntry) = (note.index - 1, false, true)
                break
            }
            let value = try family.flatMap { family throws(EngineError) in try view.get(family, key: note.row) }
            page.rows.append(ShardChanges.Row(key: note.row, value: value))
            bytes += note.row.count + (value?.count ?? 0)
            last = note.index
        }
        return page
    }

    /// Limits a page's rows as `bytesMax` limits its bytes.
    private static let changesMax = 4_096

    /// The fingerprints of a shard as it is in this view.
    public func hashes(_ shard: ShardID) throws(EngineError) -> ShardHashes {
        guard let family = try family(shard) else { return ShardHashes() }
        return try ShardRows.hashes(of: family, in: view)
    }

    /// The same without reading users' rows, for who knows the content hash of all rows in this view.
    func hashes(_ shard: ShardID, ofAll sum: ContentHash) throws(EngineError) -> ShardHashes {
        var hashes = ShardHashes(user: sum)
        guard let family = try family(shard) else { return hashes }
        try view.scan(family, upper: [KeyRows.user]) { key, value in
            hashes.session.add(key: key, value: value)
            return true
        }
        hashes.user.remove(hashes.session)
        return hashes
    }

    /// The end, in the shard's time, of the session that ends first.
    public func firstSessionEnd(_ shard: ShardID) throws(EngineError) -> Milliseconds? {
        try family(shard).flatMap { family throws(EngineError) in
            try firstEnd(in: family, from: [ShardRows.sessionEnd], to: [ShardRows.sessionEnd + 1])
        }
    }

    /// The end, in the shard's time, of the key that ends next; `nil`: none does. Keys that have ended don't count, though they
    /// may still have rows.
    public func nextKeyEnd(_ shard: ShardID) throws(EngineError) -> Milliseconds? {
        guard let family = try family(shard), try firstKeyEnd(in: family, after: 0) != nil else { return nil }
        return try firstKeyEnd(in: family, after: time(of: shard))
    }

    func firstKeyEnd(in family: FamilyID, after time: Milliseconds) throws(EngineError) -> Milliseconds? {
        try firstEnd(in: family, from: KeyRows.keyEndRow(time.addingClamped(1), []), to: [KeyRows.keyEnd + 1])
    }

    /// Whether a served shard stores a key that has expired by this log time.
    package func hasExpiredKeys(at logTime: Milliseconds) throws(EngineError) -> Bool {
        for (shard, record) in try records() where record.state == .serving {
            guard let family = try family(shard), let end = try firstKeyEnd(in: family, after: 0) else { continue }
            if end <= record.time(atLogTime: logTime) { return true }
        }
        return false
    }

    private func firstEnd(
        in family: FamilyID, from lower: [UInt8], to upper: [UInt8]
    ) throws(EngineError) -> Milliseconds? {
        var end: Milliseconds?
        try view.scan(family, lower: lower, upper: upper, reading: .keys) { key, _ in
            end = bigEndianNumber(UnsafeRawBufferPointer(rebasing: key.dropFirst()))
            return false
        }
        return end
    }

    /// Whether something in the shard has ended by a clock, so that the log's time should pass: sessions and keys go then.
    ///
    /// - Parameter clock: `nil`: the log's time.
    public func isDue(_ shard: ShardID, clock: Milliseconds?) throws(EngineError) -> Bool {
        let now: Milliseconds
        if let clock {
            now = try record(shard)?.time(atLogTime: clock) ?? clock
        } else {
            now = try time(of: shard)
        }
        if let end = try firstSessionEnd(shard), end <= now { return true }
        guard let family = try family(shard) else { return false }
        if let end = try firstKeyEnd(in: family, after: 0), end <= now { return true }
        if let history = try historyState(in: family), history.dueAt <= now { return true }
        return try hasGarbage(in: family) ? true : hasUncountedSets(in: family)
    }
}
