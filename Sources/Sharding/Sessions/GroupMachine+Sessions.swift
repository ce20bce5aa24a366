internal import Bytes
internal import Engines
internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Client sessions, which make a write execute once.
extension GroupMachine {
    // MARK: - Writes

    /// What a write changes, once it is known that it is to be executed here and now.
    typealias WriteBody = (
        inout GroupMachine, Place, inout ApplyContext
    ) throws(EngineError) -> Result<SessionAnswer, KeyRefusal>

    mutating func write(
        to key: [UInt8], _ stamp: PlainStamp?, at index: LogIndex, in context: inout ApplyContext,
        _ execute: WriteBody
    ) throws(EngineError) -> GroupReply {
        try key.withUnsafeBufferPointer { (key) throws(EngineError) in
            try write(to: key, stamp, at: index, in: &context, execute)
        }
    }

    /// Executes what is written to a key's shard, unless its session says that it has been.
    mutating func write(
        to key: Borrowed, _ stamp: PlainStamp?, at index: LogIndex, in context: inout ApplyContext, _ execute: WriteBody
    ) throws(EngineError) -> GroupReply {
        let result: Result<SessionAnswer, KeyRefusal>
        switch (try place(of: key, at: index, in: &context), stamp) {
        case (.success(let place), let stamp?): result = try once(stamp, at: place, &context, execute)
        case (.success(let place), nil): result = try execute(&self, place, &context)
        case (.failure(let refusal), _): return .refused(refusal)
        }
        return switch result {
        case .success(.key(let reply)): .key(reply)
        case .success(.put(let version)): .put(version: version)
        case .success(.transacted(let outcome)): .transacted(outcome)
        case .success(.forgotten), .success(.spilled): .forgotten
        case .failure(let refusal): .refused(refusal)
        }
    }

    private mutating func once(
        _ stamp: PlainStamp, at target: Place, _ context: inout ApplyContext, _ execute: WriteBody
    ) throws(EngineError) -> Result<SessionAnswer, KeyRefusal> {
        guard let token = stamp.token else {
            return .failure(.invalid("a session token has \(SessionStamp.tokenBytes) bytes"))
        }
        let (shard, index) = (target.shard, target.index)
        let sessionKey = SessionKey(shard: shard, token: token)
        let (place, isNew): (Sessions.Index, Bool)
        do {
            switch try session(sessionKey, stamp, now: target.now, family: target.family, at: index, in: &context) {
            case .success(let found): (place, isNew) = found
            case .failure(let refusal): return .failure(refusal)
            }
        } catch { return .failure(try context.refusal(after: error)) }
        // The row is changed where it lies: with many writes under way a copy costs more than all the rest.
        var isChanged = isNew
        let (spilled, admission, lowest) = Self.update(&sessions.values[place]) {
            ($0.spilled, $0.admit(stamp), $0.lowest)
        }
        switch admission {
        case .answered(.spilled): return .success(try spilledResult(token, stamp.sequence, at: target, context))
        case .answered(let answer): return .success(answer)
        case .forgotten:
            return .failure(
                .invalid(
                    "write \(stamp.sequence) of the session was already acknowledged, and its result is no longer kept")
            )
        case .full(let count): return .failure(.busy("the session has \(count) unanswered writes in shard \(shard)"))
        case .admitted(let hasForgotten): isChanged = isChanged || hasForgotten
        }
        if plant == .forgetsAnswersEarly { sessions.values[place].removeAnswers(below: stamp.sequence) }
        invariant(
            stamp.sequence >= lowest,
            "write \(stamp.sequence) of a session of shard \(shard) is executed, and answers below \(lowest) are forgotten"
        )
        for sequence in spilled where sequence < lowest {
            try setRow(shard, target.family, token.resultRow(sequence), nil, at: index, in: &context)
        }
        let result = try execute(&self, target, &context)
        // The row is kept after a refusal too: a session that is counted has one.
        if case .success(let answer) = result, !(plant == .forgetsDeletes && answer.isOfDelete) {
            invariant(
                sessions.keys[place] == sessionKey,
                "entry \(index) has lost its session of shard \(shard) while it was executed")
            if case .transacted(let outcome) = answer, stamp.keepsLargeResults || version.supports(.largeResults),
                !sessions.values[place].keepsInline(outcome)
            {
                try setRow(
                    shard, target.family, token.resultRow(stamp.sequence), ByteWriter.bytes(outcome.encode), at: index,
                    in: &context)
                sessions.values[place].record(.spilled, for: stamp.sequence)
            } else {
                sessions.values[place].record(answer, for: stamp.sequence)
            }
            isChanged = true
        }
        // What hasn't changed was changed last by an earlier entry, in whichever batch that was.
        if isChanged, plant != .keepsAnswersInMemoryOnly || sessions[sessionKey]?.answers.count ?? 0 < 2 {
            dirtySessions[sessionKey] = index
        }
        return result
    }

    // MARK: - Sessions

    /// Reading a field through the dictionary's subscript would copy the whole row.
    @inline(__always)
    private static func update<Value>(_ row: inout SessionRow, _ body: (inout SessionRow) -> Value) -> Value {
        body(&row)
    }

    /// Where the session's row lies; a new one at first sight, while its end is ahead of log time. A row goes only once
    /// its end has passed, so a session that is missing and not over was never here.
    private mutating func session(
        _ key: SessionKey, _ stamp: PlainStamp, now: Milliseconds, family: FamilyID, at index: LogIndex,
        in context: inout ApplyContext
    ) throws(EngineError) -> Result<(Sessions.Index, isNew: Bool), KeyRefusal> {
        var place = sessions.index(forKey: key)
        if place == nil, let stored = try row(key, family: family, in: context) { place = keep(stored, as: key) }
        if let place {
            return Self.update(&sessions.values[place]) { $0.end > now && !$0.isClosed }
                ? .success((place, isNew: false)) : .failure(.sessionExpired(logTime: now))
        }
        guard stamp.end > now else { return .failure(.sessionExpired(logTime: now)) }
        guard stamp.end <= now.addingClamped(SessionLimits.lifetimeMax) else {
            return .failure(.sessionTooLong(logTime: now))
        }
        try evictExpired(key.shard, now: now, at: index, in: &context)
        let known = try self.index(of: key.shard, in: context)
        let reserve = stamp.origin == 0 && version.supports(.reservedSessions) ? SessionLimits.reservedForNodes : 0
        guard shards[key.shard] != nil, known.open < SessionLimits.sessionsMax + reserve else {
            return .failure(.busy("shard \(key.shard) has \(SessionLimits.sessionsMax) sessions"))
        }
        guard known.count < SessionLimits.rowsMax + reserve else {
            return .failure(
                .busy("shard \(key.shard) has reached its limit of \(SessionLimits.rowsMax) recently closed sessions"))
        }
        guard stamp.origin == 0 || known.count(of: stamp.origin) < SessionLimits.rowsOfOriginMax else {
            return .failure(
                .busy(
                    """
                    this client's address recently closed \(SessionLimits.rowsOfOriginMax) sessions in shard \
                    \(key.shard); reuse one client for many writes
                    """))
        }
        guard stamp.origin == 0 || known.open(of: stamp.origin) < SessionLimits.sessionsOfOriginMax else {
            return .failure(
                .busy(
                    """
                    this client's address has \(SessionLimits.sessionsOfOriginMax) sessions in shard \
                    \(key.shard); close unused clients, or shorten the session lifetime
                    """))
        }
        let entry = SessionIndex.Entry(end: stamp.end, token: key.token.bytes, origin: stamp.origin)
        indexes[key.shard]?.insert(entry)
        countSessions(of: key.shard)
        try setRow(
            key.shard, family, SessionEndRow.key(entry.end, entry.token), SessionEndRow.value(entry), at: index,
            in: &context)
        return .success((keep(SessionRow(end: stamp.end), as: key), isNew: true))
    }

    private mutating func keep(_ row: SessionRow, as key: SessionKey) -> Sessions.Index {
        sessions[key] = row
        guard let place = sessions.index(forKey: key) else {
            invariantFailure("a row that was just written is missing")
        }
        return place
    }

    /// The row of a session as this batch leaves it; `nil`: it has none.
    private func row(
        _ key: SessionKey, family: FamilyID, in context: ApplyContext
    ) throws(EngineError) -> SessionRow? {
        if let known = sessions[key] { return known }
        guard let stored = try context.get(family, KeyRows.key(ShardRows.session, key.token.bytes)) else {
            return nil
        }
        return try decode(stored, SessionRow.init(encoded:))
    }

    private mutating func index(of shard: ShardID, in context: ApplyContext) throws(EngineError) -> SessionIndex {
        if let known = indexes[shard] { return known }
        var index = SessionIndex()
        if let family = context.families[ShardRecord.family(shard)] {
            let rows = try context.scan(
                family, lower: [ShardRows.sessionEnd], upper: [ShardRows.sessionEnd + 1], limit: .max)
            for row in rows {
                guard let entry = SessionEndRow.read(row.key, row.value) else {
                    throw .corruption(place: "the session rows of shard \(shard)")
                }
                index.insert(entry)
            }
        }
        indexes[shard] = index
        return index
    }

    mutating func evictExpired(
        _ shard: ShardID, now: Milliseconds, at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) {
        guard shards[shard] != nil, let family = context.families[ShardRecord.family(shard)] else { return }
        _ = try self.index(of: shard, in: context)
        let deadline = plant == .evictsLiveSessions ? now.addingClamped(1_500) : now
        let expired = indexes[shard]?.takeEnded(by: deadline, limit: SessionLimits.evictionsMax) ?? []
        guard !expired.isEmpty else { return }
        for entry in expired {
            guard let token = SessionToken(entry.token) else {
                throw .corruption(place: "the session rows of shard \(shard)")
            }
            let key = SessionKey(shard: shard, token: token)
            let end = sessions[key]?.end ?? entry.end
            invariant(end <= now || plant != nil, "a session of shard \(shard) ends at \(end), and log time is \(now)")
            try setRow(shard, family, SessionEndRow.key(entry.end, entry.token), nil, at: index, in: &context)
            do {
                let stored = try row(key, family: family, in: context)
                try removeResults(of: stored, token, shard, family, at: index, &context)
            } catch { try context.acceptLoss(error) }
            // A row that no batch has written yet goes as one that was written: a copy may have it from another replica.
            try flush(key, in: &context)
            try setRow(shard, family, [ShardRows.session] + entry.token, nil, at: index, in: &context)
            sessions[key] = nil
            dirtySessions[key] = nil
        }
        countSessions(of: shard)
    }

    /// The client has closed the session: it counts no longer, and is remembered for a while.
    mutating func closeSession(
        _ shard: ShardID, _ token: [UInt8], at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) -> GroupReply {
        // Who hears that it is done asks nobody else, and a shard that moves takes its sessions with it.
        switch shards[shard]?.state {
        case .serving: break
        case .frozen(_, let epoch): return .refused(.frozen(ShardEpoch(shard: shard, epoch: epoch)))
        case .gone, nil: return .refused(.wrongGroup(shard: shard))
        }
        guard let known = SessionToken(token), let family = context.families[ShardRecord.family(shard)] else {
            return .stepped
        }
        let key = SessionKey(shard: shard, token: known)
        guard var row = try row(key, family: family, in: context), !row.isClosed else { return .stepped }
        _ = try self.index(of: shard, in: context)
        let origin = indexes[shard]?.remove(end: row.end, token: token)?.origin ?? 0
        try setRow(shard, family, SessionEndRow.key(row.end, token), nil, at: index, in: &context)
        if plant == .forgetsClosedSessions {
            try setRow(shard, family, [ShardRows.session] + token, nil, at: index, in: &context)
            sessions[key] = nil
            dirtySessions[key] = nil
            return .stepped
        }
        try removeResults(of: row, known, shard, family, at: index, &context)
        row.isClosed = true
        row.removeAnswers()
        row.end = min(row.end, time(of: shard, in: context).addingClamped(SessionLimits.closedLifetime))
        sessions[key] = row
        dirtySessions[key] = index
        let entry = SessionIndex.Entry(end: row.end, token: token, origin: origin, isClosed: true)
        indexes[shard]?.insert(entry)
        try setRow(
            shard, family, SessionEndRow.key(entry.end, entry.token), SessionEndRow.value(entry), at: index,
            in: &context)
        countSessions(of: shard)
        return .stepped
    }

    private mutating func countSessions(of shard: ShardID) {
        shards[shard]?.sessions = indexes[shard]?.open ?? 0
        dirtyShards.insert(shard)
    }

    /// Writes the rows of a shard's sessions before the batch ends: whether they are written before or after what follows must
    /// not depend on how entries fall into batches.
    mutating func flushSessions(of shard: ShardID, in context: inout ApplyContext) throws(EngineError) {
        for key in dirtySessions.keys where key.shard == shard {
            try flush(key, in: &context)
            dirtySessions[key] = nil
        }
    }

    mutating func flush(_ key: SessionKey, in context: inout ApplyContext) throws(EngineError) {
        guard let index = dirtySessions[key], let row = sessions[key],
            let family = context.families[ShardRecord.family(key.shard)]
        else { return }
        try putRow(
            key.shard, family, ShardRows.session, key: { key.token.append(to: &$0) }, value: { row.encode(to: &$0) },
            at: index, in: &context)
    }

    /// Cached rows of a shard whose family goes away.
    mutating func forgetSessions(of shard: ShardID) {
        indexes[shard] = nil
        hasEnds[shard] = nil
        hasCollections[shard] = nil
        overwrites.forget(shard)
        if shard.index < histories.count { histories[shard.index] = ShardHistory() }
        sessions = sessions.filter { $0.key.shard != shard }
        dirtySessions = dirtySessions.filter { $0.key.shard != shard }
    }
}
