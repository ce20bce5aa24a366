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
    public internal(set) var shards: [ShardID: ShardRecord] = [:]
    /// Log time never falls behind this. Of groups that took over shards before shards had times of their own.
    private var timeFloor: Milliseconds = 0
    /// Sessions by their ends, for shards that were asked about since the machine was loaded.
    var indexes: [ShardID: SessionIndex] = [:]

    struct SessionKey: Hashable {
        var shard: ShardID
        var token: SessionToken
    }
    typealias Sessions = [SessionKey: SessionRow]
    /// Session rows as this batch leaves them; clean ones stay as a cache.
    var sessions: Sessions = [:]
    /// With the entry that has changed them last.
    var dirtySessions: [SessionKey: LogIndex] = [:]
    var dirtyShards: Set<ShardID> = []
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

    func decode<Value>(
        _ bytes: [UInt8], _ make: ([UInt8]) throws(CodingError) -> Value
    ) throws(EngineError) -> Value {
        do throws(CodingError) { return try make(bytes) } catch { throw .corruption(place: error.place) }
    }

    mutating func setTracking(_ shard: ShardID, _ tracking: ShardTracking) {
        shards[shard]?.tracking = tracking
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

    // MARK: - Time and shard count

    /// A shard's time: the log's, or ahead of it, if it came from a group whose log time was.
    func time(of shard: ShardID, in context: ApplyContext) -> Milliseconds {
        shards[shard]?.time(atLogTime: groupTime(in: context)) ?? groupTime(in: context)
    }

    func groupTime(in context: ApplyContext) -> Milliseconds { max(context.logTime, timeFloor) }

    mutating func learnShardCount(_ count: Int, in context: inout ApplyContext) -> Bool {
        if let shardCount { return shardCount == count }
        guard (1...Limits.shardCountMax).contains(count) else { return false }
        shardCount = count
        context.setStateRow(Self.shardCountKey, bigEndianBytes(UInt64(count)))
        return true
    }
}
