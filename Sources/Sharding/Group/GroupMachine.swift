internal import Bytes
public import Engines
internal import FlotillaAuth
internal import FlotillaDataModel
public import Keyspace
public import RaftLog

/// A shard group: the keys of its shards, the sessions of their writers, and its side of every move.
///
/// The map of shards lives in state rows, the data in one family for each shard, which is made when the first
/// row is written. Everything about a move is keyed by (shard, epoch), and every step may come twice.
///
///     source:  serving ── prepare ──> serving, with its changes noted ── freeze ──> frozen ── collect ──> gone
///                 ^                               │                                  │
///                 ├──────────── abandon ──────────┘                                  │
///                 ├──────────────────────────── unfreeze ────────────────────────────┤  (after the target's reject)
///                 └────────────────────────────── thaw ──────────────────────────────┘  (by a map that overrules it)
///     target:  (nothing) ── activate ──> serving
///                  └─────── reject ────> rejected
///
/// What the target serves was staged beside the log, by each replica for itself (`StagedFamily`). Activate names the
/// replicas that have done so; one that hasn't applies nothing more until a snapshot has brought it the shard.
public struct GroupMachine: StateMachine {
    static let shardCountKey = Array("count".utf8)
    static let timeFloorKey = Array("time".utf8)
    /// Made once: every replica would make it for every `SET`.
    static let replaced = [CommandResult.done(true)]

    /// Fixed when the cluster was founded; `nil` until the group hears of its first shard.
    public private(set) var shardCount: Int?
    public private(set) var shards: [ShardID: ShardRecord] = [:]
    /// Log time never falls behind this. Of groups that took over shards before shards had times of their own.
    private var timeFloor: Milliseconds = 0
    /// Sessions by their ends, for shards that were asked about since the machine was loaded.
    private var indexes: [ShardID: SessionIndex] = [:]

    private struct SessionKey: Hashable {
        var shard: ShardID
        var token: SessionToken
    }
    private typealias Sessions = [SessionKey: SessionRow]
    /// Session rows as this batch leaves them; clean ones stay as a cache.
    private var sessions: Sessions = [:]
    /// With the entry that has changed them last.
    private var dirtySessions: [SessionKey: LogIndex] = [:]
    private var dirtyShards: Set<ShardID> = []
    /// Shards whose changes are noted.
    private var tracked: Set<ShardID> = []
    /// Whether a shard has keys that end, as far as it was looked at: if it has none, a put needn't look what it replaces.
    var hasEnds: [ShardID: Bool] = [:]
    /// Caches whether a shard has the row `KeyRows.lastCollection`.
    var hasCollections: [ShardID: Bool] = [:]
    package var overwrites: OverwriteFilter = OverwriteFilter()
    /// The entry that is applied gives its keys versions.
    private(set) var isVersioned = false
    /// The bounds that the current entry carries.
    private(set) var timeBounds: TimeBounds?
    /// The active cluster version.
    package internal(set) var version: ClusterVersion = .v2
    var deletions: DeletionHistory = DeletionHistory()
    var expansion: ExpansionMeter = ExpansionMeter()
    /// By shard index.
    var histories: [ShardHistory] = []
    /// The latest version of each history that this write batch has changed.
    var changedHistories: [ShardID: UInt64] = [:]
    package private(set) var historyObserver: (any HistoryObserver)?
    package var notifications: KeyspaceCollector = KeyspaceCollector(nil)
    /// Caches the row `PaddedExpiry.flagKey`.
    var hasPadding: Bool = false
    /// If not `nil`, collects the expiries that each entry shortened. The simulator needs them, and no reply has them.
    package var trims: [LogIndex: [(key: [UInt8], expiry: Milliseconds)]]?
    /// The shard clocks that have restarted since the machine was loaded. The simulator reports it.
    package internal(set) var clockRestarts: Int = 0

    /// A known defect that is put back, for the simulator to find.
    package var plant: Plant?

    public init() {}

    package init(historyObserver: (any HistoryObserver)?, feed: (any KeyspaceEventSink)? = nil) {
        (self.historyObserver, notifications) = (historyObserver, KeyspaceCollector(feed))
    }

    public mutating func load(in context: inout ApplyContext) throws(EngineError) {
        let (plant, trims, capacity) = (plant, trims, overwrites.capacity)
        self = GroupMachine(historyObserver: historyObserver, feed: notifications.feed)
        self.plant = plant
        self.trims = trims
        overwrites = OverwriteFilter(capacity: capacity)
        version = try ClusterVersion(in: context)
        deletions = try DeletionHistory(in: context)
        expansion = try ExpansionMeter(in: context)
        hasPadding = try context.stateRow(PaddedExpiry.flagKey) != nil
        shards = [:]
        shardCount = try context.stateRow(Self.shardCountKey)
            .flatMap { row in row.withUnsafeBytes { bigEndianNumber($0) } }.map { Int(clamping: $0) }
        timeFloor =
            try context.stateRow(Self.timeFloorKey)
            .flatMap { row in row.withUnsafeBytes { bigEndianNumber($0) } } ?? 0
        for row in try context.stateRows(prefix: [ShardRecord.prefix]) where row.key.count == 9 {
            guard let shard = row.key.dropFirst().withUnsafeBytes({ bigEndianNumber($0) }) else { continue }
            let record = try decode(row.value, ShardRecord.init(encoded:))
            shards[ShardID(clamping: shard)] = record
            if record.tracking != nil { tracked.insert(ShardID(clamping: shard)) }
        }
    }

    public mutating func apply(_ entry: Entry, in context: inout ApplyContext) throws(EngineError) -> GroupReply {
        notifications.begin(index: entry.index, term: entry.term)
        timeBounds = version.supports(.timeBounds) ? TimeBounds(prefixOf: entry.payload) : nil
        isVersioned = entry.payload.first == GroupCommand.versioned || timeBounds != nil
        if let put = PlainPut(encoded: entry.payload) {
            return try entry.payload.withUnsafeBufferPointer { (command) throws(EngineError) in
                let (key, value) = (Borrowed(rebasing: command[put.key]), Borrowed(rebasing: command[put.value]))
                return try write(to: key, put.stamp, at: entry.index, in: &context) {
                    (machine, place, context) throws(EngineError) in
                    let result = try machine.put(key, value, at: place, &context)
                    if case .failure(let refusal) = result { return .failure(refusal) }
                    guard put.isTransaction else { return .success(machine.answer(.put, at: place)) }
                    return .success(.transacted(CommandOutcome(Self.replaced, time: place.now)))
                }
            }
        }
        let command: GroupCommand
        var allowance: WriteAllowance?
        do throws(CodingError) { command = try GroupCommand(encoded: entry.payload, allowance: &allowance) } catch {
            // Leaders encode every command themselves, so client input cannot cause this.
            context.stopAtUnsupportedEntry()
            return .refused(.invalid(error.description))
        }
        switch command {
        case .execute(let batch, let stamp):
            // A single-key write is validated after its session has admitted it.
            if batch.first.form == .transaction,
                let error = batch.first.validationError ?? batch.first.sizeError(at: version)?.message
            {
                return .refused(.invalid(error))
            }
            expansion.beginEntry(version.supports(.writeAllowances) ? allowance : nil, hasSession: stamp != nil)
            var session: PlainStamp? = stamp.map(PlainStamp.init)
            session?.keepsLargeResults = batch.count > 1 || batch.first.traits.contains(.typed)
            let reply = try write(to: batch.first.key, session, at: entry.index, in: &context) {
                (machine, place, context) throws(EngineError) in
                try machine.execute(batch, at: place, &context)
            }
            if batch.first.traits.contains(.scriptEffects) { context.recordResult(reply.digest(at: entry.index)) }
            return reply
        case .passTime:
            try maintain(at: entry.index, &context)
            return .stepped
        case .closeSession(let shard, let token):
            do { return try closeSession(shard, token, at: entry.index, in: &context) } catch {
                return .refused(try context.refusal(after: error))
            }
        case .clear(let shard, let key):
            do { return try clear(shard, after: key, at: entry.index, in: &context) } catch {
                return .refused(try context.refusal(after: error))
            }
        case .adopt(let shard, let count):
            return try takeOver(shard.shard, at: entry.index, in: &context) {
                $0.adopt(shard, shardCount: count, in: &$1)
            }
        case .reset(let shard):
            return try takeOver(shard.shard, at: entry.index, in: &context) { $0.reset(shard, in: &$1) }
        case .prepare(let shard, let target): return try prepare(shard, to: target, in: &context)
        case .watch(let registration): return try register(registration, at: entry.index, &context)
        case .discardHistory:
            var budget = RowBudget.garbage
            for shard in shards.keys.sorted() {
                try discardHistory(of: shard, at: entry.index, &context)
                try maintainHistory(of: shard, within: &budget, at: entry.index, &context)
            }
            return .stepped
        case .freeze(let shard, let target):
            try releaseHistory(of: shard.shard, at: entry.index, &context)
            return freeze(shard, to: target, in: &context)
        case .unfreeze(let shard):
            try findPadding(in: shard.shard, &context)
            return unfreeze(shard, in: &context)
        case .collect(let shard): return collect(shard, in: &context)
        case .expect(let shard): return try expect(shard, in: &context)
        case .activate(let shard, let activation):
            return try activate(shard, activation, at: entry.index, in: &context)
        case .reject(let shard): return try reject(shard, in: &context)
        case .checkpoint(let id):
            try checkpoint(id, at: entry.index, in: &context)
            return .checkpoint(entry.index)
        case .abandon(let shard): return abandon(shard, in: &context)
        case .thaw(let shard):
            return try takeOver(shard.shard, at: entry.index, in: &context) { $0.thaw(shard, in: &$1) }
        case .storePolicy(let policy):
            guard version.supports(.authentication) else { return .outOfStep("users and roles need cluster version 3") }
            AuthPolicy.store(row: policy.row, in: &context)
            return .stepped
        case .activateVersion(let activation):
            guard try activation.apply(in: &context) else { return .outOfStep("a member is not prepared") }
            try upgradeRecords(in: context)
            return .stepped
        }
    }

    public mutating func flush(in context: inout ApplyContext) throws(EngineError) {
        deletions.flush(in: &context)
        expansion.flush(in: &context)
        for key in dirtySessions.keys { try flush(key, in: &context) }
        dirtySessions.removeAll(keepingCapacity: true)
        if sessions.count > SessionLimits.cacheMax { sessions.removeAll(keepingCapacity: true) }
        for shard in dirtyShards.sorted() {
            guard let record = shards[shard] else { continue }
            invariant(
                tracked.contains(shard) == (record.tracking != nil),
                "changes of shard \(shard) are noted: \(tracked.contains(shard)); it is being copied: \(record.tracking != nil)"
            )
            context.setStateRow(ShardRecord.key(shard), record.encoded)
        }
        dirtyShards.removeAll(keepingCapacity: true)
        // Last, because a damaged row above rolls the entries back.
        notifications.flush()
        if !changedHistories.isEmpty {
            historyObserver?.didRecord(changedHistories)
            changedHistories.removeAll(keepingCapacity: true)
        }
    }

    /// Writes the rows of a shard's sessions before the batch ends: whether they are written before or after what follows must
    /// not depend on how entries fall into batches.
    mutating func flushSessions(of shard: ShardID, in context: inout ApplyContext) throws(EngineError) {
        for key in dirtySessions.keys where key.shard == shard {
            try flush(key, in: &context)
            dirtySessions[key] = nil
        }
    }

    private mutating func flush(_ key: SessionKey, in context: inout ApplyContext) throws(EngineError) {
        guard let index = dirtySessions[key], let row = sessions[key],
            let family = context.families[ShardRecord.family(key.shard)]
        else { return }
        try putRow(
            key.shard, family, ShardRows.session, key: { key.token.append(to: &$0) }, value: { row.encode(to: &$0) },
            at: index, in: &context)
    }

    private func decode<Value>(
        _ bytes: [UInt8], _ make: ([UInt8]) throws(CodingError) -> Value
    ) throws(EngineError) -> Value {
        do throws(CodingError) { return try make(bytes) } catch { throw .corruption(place: error.place) }
    }

    mutating func setTracking(_ shard: ShardID, _ tracking: ShardTracking) {
        shards[shard]?.tracking = tracking
        dirtyShards.insert(shard)
    }

    private mutating func countSessions(of shard: ShardID) {
        shards[shard]?.sessions = indexes[shard]?.open ?? 0
        dirtyShards.insert(shard)
    }

    mutating func setRecord(_ shard: ShardID, _ record: ShardRecord) {
        let before = shards[shard]?.epoch ?? 0
        invariant(
            record.epoch >= before || plant != nil, "shard \(shard) goes back from epoch \(before) to \(record.epoch)")
        shards[shard] = record
        dirtyShards.insert(shard)
        if record.tracking == nil { tracked.remove(shard) } else { tracked.insert(shard) }
    }

    // MARK: - Rows of shards

    /// Writes a row of a shard, or deletes it (`nil`). Every row goes through here or `putRow`: what is copied to another group would
    /// lack what isn't noted.
    ///
    /// - Parameter index: of the entry that has changed it.
    mutating func setRow(
        _ shard: ShardID, _ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?, at index: LogIndex,
        in context: inout ApplyContext
    ) throws(EngineError) {
        if let value, let kind = key.first {
            return try putRow(
                shard, family, kind, key: { $0.bytes += key.dropFirst() }, value: { $0.bytes += value }, at: index,
                in: &context)
        }
        requireWritable(key.first, of: shard, at: index)
        if tracked.contains(shard), countChange(of: shard, key, from: try context.get(family, key), to: nil) {
            try noteChange(of: shard, key, at: index, in: &context)
        }
        context.delete(family, key)
    }

    /// `setRow` for a row that is made in the batch.
    ///
    /// - Parameter key: what follows the row's kind.
    mutating func putRow(
        _ shard: ShardID, _ family: FamilyID, _ kind: UInt8, key: ByteWriter.Appending, value: ByteWriter.Appending,
        at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) {
        requireWritable(kind, of: shard, at: index)
        let noted = tracked.contains(shard) ? KeyRows.key(kind, ByteWriter.bytes(key)) : nil
        let before = if let noted { try context.get(family, noted) } else { [UInt8]?.none }
        context.put(
            family,
            key: {
                $0.byte(kind)
                key(&$0)
            }, value: value)
        guard let noted, context.withLastValue({ countChange(of: shard, noted, from: before, to: $0) }) else { return }
        try noteChange(of: shard, noted, at: index, in: &context)
    }

    /// Rows of sessions may follow a freeze in its batch.
    private func requireWritable(_ kind: UInt8?, of shard: ShardID, at index: LogIndex) {
        invariant(
            kind != KeyRows.user || shards[shard]?.state == .serving || plant != nil,
            "entry \(index) changes a key of shard \(shard), which is \(String(describing: shards[shard]?.state))")
    }

    // MARK: - Writes

    /// What a write changes, once it is known that it is to be executed here and now.
    private typealias Execution = (
        inout GroupMachine, Place, inout ApplyContext
    ) throws(EngineError) -> Result<SessionAnswer, KeyRefusal>

    private mutating func write(
        to key: [UInt8], _ stamp: PlainStamp?, at index: LogIndex, in context: inout ApplyContext,
        _ execute: Execution
    ) throws(EngineError) -> GroupReply {
        try key.withUnsafeBufferPointer { (key) throws(EngineError) in
            try write(to: key, stamp, at: index, in: &context, execute)
        }
    }

    /// Executes what is written to a key's shard, unless its session says that it has been.
    private mutating func write(
        to key: Borrowed, _ stamp: PlainStamp?, at index: LogIndex, in context: inout ApplyContext, _ execute: Execution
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
        _ stamp: PlainStamp, at target: Place, _ context: inout ApplyContext, _ execute: Execution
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
    private mutating func closeSession(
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

    /// A shard's time: the log's, or ahead of it, if it came from a group whose log time was.
    func time(of shard: ShardID, in context: ApplyContext) -> Milliseconds {
        shards[shard]?.time(atLogTime: groupTime(in: context)) ?? groupTime(in: context)
    }

    func groupTime(in context: ApplyContext) -> Milliseconds { max(context.logTime, timeFloor) }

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

    mutating func learnShardCount(_ count: Int, in context: inout ApplyContext) -> Bool {
        if let shardCount { return shardCount == count }
        guard (1...Limits.shardCountMax).contains(count) else { return false }
        shardCount = count
        context.setStateRow(Self.shardCountKey, bigEndianBytes(UInt64(count)))
        return true
    }
}
