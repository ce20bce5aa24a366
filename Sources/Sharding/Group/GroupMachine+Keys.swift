internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// What users write: single keys, transactions, and keys that end.
///
/// Whether a key has ended is a matter of its shard's time alone, which is the same on every replica. A row that has ended
/// counts as absent from then on, and goes with a later entry; `KeyRows.keyEnd` tells which are next.
extension GroupMachine {
    /// Keys that one entry removes at most: the others wait for the next one, and so does whoever writes.
    static let keysEndedAtOnce = 4_096

    /// Bytes of somebody else's, for as long as a call lasts.
    typealias Borrowed = UnsafeBufferPointer<UInt8>

    /// Where and when an entry writes.
    struct Place {
        let shard: ShardID
        let family: FamilyID
        let index: LogIndex
        /// The shard's time.
        let now: Milliseconds
        /// What the keys have that the entry writes: more than any of them had before, here or where the shard was.
        let version: UInt64
    }

    /// Where a key lives, if it may be written here.
    mutating func place(
        of key: Borrowed, at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) -> Result<Place, KeyRefusal> {
        do throws(KeyspaceError) { try Limits.check(key: key) } catch { return .failure(.invalid(error.description)) }
        guard key.count <= Limits.shortKeyBytesMax || version.supports(.longKeys) else {
            return .failure(.invalid(KvError.needsFinalize(.longKeys, active: version).message))
        }
        guard let shardCount else { return .failure(.wrongGroup(shard: 0)) }
        let shard = Slot.shard(of: UnsafeRawBufferPointer(key), shardCount: shardCount)
        guard let record = shards[shard] else { return .failure(.wrongGroup(shard: shard)) }
        switch record.state {
        case .serving: break
        case .frozen where plant == .writesWhileFrozen: break
        case .frozen(_, let epoch): return .failure(.frozen(ShardEpoch(shard: shard, epoch: epoch)))
        case .gone: return .failure(.wrongGroup(shard: shard))
        }
        let name = ShardRecord.family(shard)
        let family = if let mapped = context.families[name] { mapped } else { try context.mapFamily(name) }
        return .success(
            Place(
                shard: shard, family: family, index: index, now: record.time(atLogTime: groupTime(in: context)),
                version: isVersioned ? record.version(at: index) : 0))
    }

    // MARK: - One key

    mutating func put(
        _ key: Borrowed, _ value: Borrowed, at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) -> Result<KeyReply, KeyRefusal> {
        if let refusal = Self.refusal(ofValue: value) { return .failure(refusal) }
        let (shard, family) = (place.shard, place.family)
        let isNew = try notifications.flags.contains(.newKey) ? !isLive(Array(key), at: place, &context) : false
        if mayReplaceOtherRows(key, at: place, context) {
            let key = Array(key)
            let stored: [UInt8]? = try context.getUnlessLost(family, KeyRows.userKey(key))
            let before = stored.flatMap(KeyRows.end(ofRecord:))
            if let before, before <= place.now {
                try recordChange(.expire, of: key, in: shard, at: place.index, &context)
                notifications.add("expired", .expired, key)
            }
            try discardElements(of: stored, shard, family, at: place.index, &context)
            try setEnd(of: key, nil, after: before, of: shard, in: family, at: place.index, &context)
        }
        try sample(UnsafeRawBufferPointer(key), exists: true, shard, family, at: place.index, &context)
        try putRow(
            shard, family, KeyRows.user, key: { $0.bytes.append(contentsOf: key) },
            value: {
                KeyRows.appendHead(end: nil, version: place.version, to: &$0.bytes)
                $0.bytes.append(contentsOf: value)
            }, at: place.index, in: &context)
        try recordChange(.put, of: key, value: value, in: shard, at: place.index, &context)
        if isNew { notifications.add("new", .newKey, key) }
        notifications.add("set", .string, key)
        return .success(.put)
    }

    /// A record with a TTL or with elements has further rows, which a put must remove.
    ///
    /// Only caches answer this, and `true` is always right. So their read errors never fail a put.
    private mutating func mayReplaceOtherRows(_ key: Borrowed, at place: Place, _ context: ApplyContext) -> Bool {
        do {
            let hasCollections = try mayHoldCollections(place.shard, place.family, in: context)
            if !hasCollections, try !mayEnd(place.shard, place.family, in: context) { return false }
            return try overwrites.needsRead(
                UnsafeRawBufferPointer(key), at: place, hasCollections: hasCollections, context)
        } catch {
            overwrites.giveUp(on: place.shard)
            return true
        }
    }

    private func isLive(_ key: [UInt8], at place: Place, _ context: inout ApplyContext) throws(EngineError) -> Bool {
        let stored: [UInt8]? = try context.getUnlessLost(place.family, KeyRows.userKey(key))
        return stored.map { KeyRows.end(ofRecord: $0) ?? .max > place.now } ?? false
    }

    mutating func put(
        _ key: [UInt8], _ value: [UInt8], at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) -> Result<KeyReply, KeyRefusal> {
        try key.withUnsafeBufferPointer { (key) throws(EngineError) in
            try value.withUnsafeBufferPointer { (value) throws(EngineError) in try put(key, value, at: place, &context)
            }
        }
    }

    private static func refusal(ofValue value: some Collection<UInt8>) -> KeyRefusal? {
        do throws(KeyspaceError) { try Limits.check(value: value) } catch { return .invalid(error.description) }
        return nil
    }

    /// Writes what a key has from now on, or deletes it (`nil`), together with the row that tells when it ends.
    ///
    /// - Parameter stored: the key's row, if it has one; it needn't be known where nothing ends.
    mutating func store(
        _ key: [UInt8], _ record: KeyRecord?, over stored: [UInt8]?, of shard: ShardID, in family: FamilyID,
        at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        try setEnd(
            of: key, record?.end, after: stored.flatMap(KeyRows.end(ofRecord:)),
            of: shard, in: family, at: index, &context)
        if record == nil {
            let hasExpired = stored.flatMap(KeyRows.end(ofRecord:)).map { $0 <= time(of: shard, in: context) } ?? false
            try recordChange(hasExpired ? .expire : .delete, of: key, in: shard, at: index, &context)
            recordDeletion(of: key, row: stored, in: shard, at: index)
            try discardElements(of: stored, shard, family, at: index, &context)
        }
        try setKey(key, record, of: shard, in: family, at: index, &context)
    }

    mutating func setKey(
        _ key: [UInt8], _ record: KeyRecord?, of shard: ShardID, in family: FamilyID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        try key.withUnsafeBufferPointer { (key) throws(EngineError) in
            try sample(UnsafeRawBufferPointer(key), exists: record != nil, shard, family, at: index, &context)
            if let record, record.end != nil || record.type != .string {
                overwrites.insert(UnsafeRawBufferPointer(key), in: shard)
            }
        }
        guard let record else { return try setRow(shard, family, KeyRows.userKey(key), nil, at: index, in: &context) }
        try putRow(
            shard, family, KeyRows.user, key: { $0.bytes += key },
            value: {
                KeyRows.appendHead(end: record.end, version: record.version, type: record.type, to: &$0.bytes)
                $0.bytes += record.value
            }, at: index, in: &context)
    }

    mutating func setEnd(
        of key: [UInt8], _ end: Milliseconds?, after before: Milliseconds?, of shard: ShardID, in family: FamilyID,
        at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        guard end != before else { return }
        if let before { try setRow(shard, family, KeyRows.keyEndRow(before, key), nil, at: index, in: &context) }
        guard let end else { return }
        hasEnds[shard] = true
        try setRow(shard, family, KeyRows.keyEndRow(end, key), [], at: index, in: &context)
    }

    /// Bytes that `clear` reads at most, and the record that reaches it.
    private static let clearedBytesMax = 4 << 20

    /// Deletes keys of a shard, whatever they are called, from behind one on and as many as one entry may.
    mutating func clear(
        _ shard: ShardID, after last: [UInt8], at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) -> GroupReply {
        switch shards[shard]?.state {
        case .serving: break
        case .frozen(_, let epoch): return .refused(.frozen(ShardEpoch(shard: shard, epoch: epoch)))
        case .gone, nil: return .refused(.wrongGroup(shard: shard))
        }
        guard let family = context.families[ShardRecord.family(shard)] else { return .cleared(through: nil) }
        let lower = last.isEmpty ? [KeyRows.user] : KeyRows.userKey(last) + [0]
        var budget = RowBudget(rows: Self.keysEndedAtOnce, bytes: 0)
        let rows = try Self.rowsToDelete(
            from: lower, to: [KeyRows.user + 1], keyOffset: 1, in: family, within: &budget, context)
        // How much is deleted hangs on it: rows say it, which all replicas have, and not `hasEnds`.
        let hasElements: Bool = try mayHoldCollections(shard, family, in: context)
        let isLookedUp = try hasEndRow(family, in: context) || shards[shard]?.tracking != nil || hasElements
        var bytes = 0
        for row in rows {
            if plant == .notesNoClears {
                context.delete(family, row)
                continue
            }
            let (key, stored) = (Array(row.dropFirst()), try isLookedUp ? context.get(family, row) : nil)
            try store(key, nil, over: stored, of: shard, in: family, at: index, &context)
            bytes += stored?.count ?? 0
            if bytes > Self.clearedBytesMax { return .cleared(through: key) }
        }
        let isComplete = rows.count < Self.keysEndedAtOnce && budget.longKeyBytes > 0
        return .cleared(through: isComplete ? nil : rows.last.map { Array($0.dropFirst()) })
    }

    /// The first row keys of a range, in which user keys begin at `keyOffset`. It deducts only their long keys.
    @inline(never)
    static func rowsToDelete(
        from lower: [UInt8], to upper: [UInt8], keyOffset: Int, in family: FamilyID, within budget: inout RowBudget,
        _ context: ApplyContext
    ) throws(EngineError) -> [[UInt8]] {
        // An expiry row is read with its checksum, while a record may be large.
        let next = try context.storage.rows(
            family, lower: lower, upper: upper, reverse: false, reading: lower.first == KeyRows.user ? .keys : .pairs)
        var keys: [[UInt8]] = []
        while keys.count < budget.rows, budget.longKeyBytes > 0, let row = try next() {
            keys.append(row.key)
            budget.longKeyBytes -= RequestBudget.cost(ofKey: row.key.dropFirst(keyOffset))
        }
        return keys
    }

    // MARK: - Keys that end

    /// Saves looks, and nothing else: what this process remembers isn't what others do. Where it says no, nothing ends.
    private mutating func mayEnd(
        _ shard: ShardID, _ family: FamilyID, in context: ApplyContext
    ) throws(EngineError) -> Bool {
        if let known = hasEnds[shard] { return known }
        let found = try hasEndRow(family, in: context)
        hasEnds[shard] = found
        return found
    }

    private func hasEndRow(_ family: FamilyID, in context: ApplyContext) throws(EngineError) -> Bool {
        try !context.scan(family, lower: [KeyRows.keyEnd], upper: [KeyRows.keyEnd + 1], limit: 1).isEmpty
    }

    /// Removes keys that have ended, those first that have done so first.
    mutating func removeEnded(
        _ shard: ShardID, now: Milliseconds, within budget: inout RowBudget, at index: LogIndex,
        in context: inout ApplyContext
    ) throws(EngineError) {
        guard !budget.isSpent, let family = context.families[ShardRecord.family(shard)],
            try mayEnd(shard, family, in: context)
        else { return }
        let now = plant == .endsKeysEarly ? now.addingClamped(200) : now
        let upper = KeyRows.keyEndRow(now.addingClamped(1), [])
        let ended = try Self.rowsToDelete(
            from: [KeyRows.keyEnd], to: upper, keyOffset: 9, in: family, within: &budget, context)
        for row in ended where !budget.isSpent {
            budget.rows -= 1
            let key = KeyRows.userKey(Array(row.dropFirst(9)))
            try setRow(shard, family, row, nil, at: index, in: &context)
            // The key's own row has the last word on when it ends.
            guard let record = try context.getUnlessLost(family, key), let end = KeyRows.end(ofRecord: record),
                end <= now
            else {
                continue
            }
            budget.bytes -= record.count
            recordDeletion(of: key.dropFirst(), row: record, in: shard, at: index)
            try discardElements(of: record, shard, family, at: index, &context)
            let userKey = Array(key.dropFirst())
            try setKey(userKey, nil, of: shard, in: family, at: index, &context)
            try recordChange(.expire, of: userKey, in: shard, at: index, &context)
            notifications.add("expired", .expired, userKey)
        }
    }
}
