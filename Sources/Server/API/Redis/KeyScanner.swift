internal import Bytes
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Commands that page through a database: all its shards on a proxy, and this group's shards in cluster mode.
struct KeyScanner {
    typealias Page = (keys: [[UInt8]], more: Bool)
    /// Accounts for bytes of the reply, or throws.
    typealias Charge = (Int) throws -> Void

    static let pageKeys: Int = 1_000
    private static let listBytesMax: Int = 32 << 20

    let database: RedisDatabase
    private let service: RedisService
    private let caller: Caller
    private var forwards: Bool

    init(_ service: RedisService, _ caller: Caller, _ database: RedisDatabase) {
        (self.service, self.caller, self.database, forwards) = (service, caller, database, service.isProxy)
    }

    /// A follower in cluster mode reads its group's keys from the leader.
    func count() async throws -> Int {
        var (scanner, count) = (self, 0)
        let map = service.isReplica ? service.backend.map : nil
        if map != nil { scanner.forwards = true }
        let shards =
            if let map { map.shardIDs.filter { map[$0].gid == service.group?.layout.gid } } else { try await shards() }
        try await scanner.forEachPage(of: shards) { keys in
            count += keys.count
            return true
        }
        return count
    }

    /// Counts a standalone database's keys in the pages that `limit` keys take. A page ends early after 1 MiB of values.
    func count(upTo limit: Int) async -> (keys: UInt64, hasMore: Bool) {
        var (keys, last) = (UInt64(0), [UInt8]())
        guard let shard = try? await shards().first else { return (0, false) }
        for _ in stride(from: 0, to: limit, by: Self.pageKeys) {
            guard
                let page = try? await page(
                    shard, after: last, limit: min(limit, Self.pageKeys), prefix: database.prefix)
            else { break }
            (keys, last) = (keys + UInt64(page.keys.count), page.keys.last ?? last)
            if !page.more { return (keys, false) }
        }
        return (keys, keys > 0)
    }

    /// Makes one pass over the keys, so keys that are written meanwhile may remain.
    ///
    /// - Parameter stepStart: of the command, or of its latest delete.
    func deleteAll(stepStart: inout UInt64) async throws {
        func beginStep() throws(KvError) {
            let previous = exchange(&stepStart, with: HostClock.nanoseconds())
            if service.pipeline.isLate(stepAfter: previous, of: caller) { throw .dropped }
        }
        if forwards {
            return try await forEachPage(of: shards()) { keys in
                try beginStep()
                // Only the second form is silent, and shows as a flush in the log. Earlier releases use it from
                // cluster version 4 on, as notifications do.
                if service.notifier.flags.isEmpty, !service.pipeline.supports(.continuousBackups) {
                    _ = try await run(.delete(), on: keys)
                } else {
                    _ = try await run(keys.map { Transaction([TypedCommand(.flushKey, [$0])]) })
                }
                return true
            }
        }
        for shard in try await shards() {
            var last: [UInt8]? = []
            while let key = last {
                try beginStep()
                last = try await page(.clear(shard, after: key)).keys.last
            }
        }
    }

    func list(matching pattern: Glob? = nil, inSlot slot: Int? = nil, limit: Int = .max, charge: Charge) async throws
        -> [RESPValue]
    {
        var (found, bytes): ([RESPValue], Int) = ([], 0)
        var shards = try await shards()
        if let slot, let count = service.backend.map?.shardCount {
            shards = shards.filter { $0 == Slot.shard(ofSlot: slot, shardCount: count) }
        }
        try await forEachPage(of: shards, prefix: pattern?.prefix ?? []) { page in
            let keys = page.map(database.clientKey).filter { pattern?.matches($0) ?? (Slot.of($0) == slot) }
                .prefix(limit - found.count)
            bytes += Self.replyBytes(keys)
            guard bytes <= Self.listBytesMax else { throw ReplyError("ERR too many keys for one reply; use SCAN") }
            try charge(Self.replyBytes(keys))
            found += keys.map { .bytes($0) }
            return found.count < limit
        }
        return found
    }

    func scan(_ cursor: UInt64, matching pattern: Glob?, count: Int, type: String?, charge: Charge) async throws
        -> RESPValue
    {
        let start = cursor == 0 ? .init(shard: 0, after: []) : service.pipeline.cursors.resume(cursor)
        guard var position = start else { return .error("ERR the cursor is unknown to this node; begin again with 0") }
        var (found, left): ([RESPValue], Int) = ([], count)
        let shards = try await shards()
        // A cursor from a transaction does not know the shard of its database.
        if database.isStandalone { position.shard = shards[0] }
        while left > 0, let shard = shards.first(where: { $0 >= position.shard }) {
            let (last, prefix) = (
                shard == position.shard ? position.after : [], database.storedKey(pattern?.prefix ?? [])
            )
            let page = try await page(shard, after: last, limit: min(left, Self.pageKeys), prefix: prefix)
            var keys = page.keys.filter { pattern?.matches(database.clientKey($0)) ?? true }
            if let type { keys = zip(keys, try await run(.read, on: keys)).filter { $1?.name == type }.map { $0.0 } }
            try charge(Self.replyBytes(keys[...]))
            found += keys.map { .bytes(database.clientKey($0)) }
            left -= page.keys.count
            position =
                page.more
                ? .init(shard: shard, after: page.keys.last ?? last)
                : .init(shard: ShardID(clamping: shard.index + 1), after: [])
        }
        let isComplete = left > 0 || database.isStandalone && position.shard != shards[0]
        let next = isComplete ? 0 : service.pipeline.cursors.keep(position)
        return .array([.string("\(next)"), .array(found)])
    }

    // MARK: - Pages

    /// A request for a frozen shard waits for the outcome of its migration.
    func shards(includingFrozen: Bool = true) async throws -> [ShardID] {
        if service.isProxy {
            let map = try await service.shardMap()
            return database.isStandalone ? [Slot.shard(of: database.prefix, shardCount: map.shardCount)] : map.shardIDs
        }
        guard let node = service.group?.node else { return [] }
        let records = try await node.read(isUrgent: false) { try GroupReader(node.layout, in: $0).records() }
        return records.filter { includingFrozen ? $1.state != .gone : $1.state == .serving }.keys.sorted()
    }

    /// The page is empty if the shard has migrated. Its new owner lists the keys.
    func page(_ shard: ShardID, from start: [UInt8], limit: Int, prefix: [UInt8]) async throws -> Page {
        let end = prefix.isEmpty ? [] : successor(ofPrefix: prefix) ?? []
        let scan = KvScan(shard: shard, start: start, end: end, limit: limit, keysOnly: true)
        do throws(KvError) { return try await page(.scan(scan)) } catch {
            guard error.code == .wrongGroup else { throw error }
            return ([], false)
        }
    }

    private func page(_ shard: ShardID, after key: [UInt8], limit: Int, prefix: [UInt8]) async throws -> Page {
        // A cursor may come from a scan of another prefix.
        let start = key.isEmpty || key.lexicographicallyPrecedes(prefix) ? prefix : key + [0]
        return try await page(shard, from: start, limit: limit, prefix: prefix)
    }

    private func page(_ operation: Request.Operation) async throws(KvError) -> Page {
        switch await service.pipeline.perform(operation, for: caller, forwards: forwards) {
        case .page(let pairs, let more): return (pairs.map { $0.key }, more)
        case .failed(let error): throw error
        default: throw .unexpectedResult
        }
    }

    /// Stops when `body` returns false.
    private func forEachPage(of shards: [ShardID], prefix: [UInt8] = [], _ body: ([[UInt8]]) async throws -> Bool)
        async throws
    {
        for shard in shards {
            var last: [UInt8]? = []
            while let key = last {
                let page = try await page(shard, after: key, limit: Self.pageKeys, prefix: database.storedKey(prefix))
                guard try await body(page.keys) else { return }
                last = page.more ? page.keys.last ?? key : nil
            }
        }
    }

    /// Runs a step on each key, in as few batches as possible. For a read, it returns the keys' types.
    private func run(_ action: KeyAction, on keys: [[UInt8]]) async throws -> [ValueType?] {
        try await run(keys.map { Transaction([KeyStep($0, action).command]) })
    }

    private func run(_ transactions: [Transaction]) async throws -> [ValueType?] {
        var types: [ValueType?] = []
        while types.count < transactions.count {
            let batch = CommandBatch(transactions[types.count], rest: Array(transactions[(types.count + 1)...]))
            let outcome = try await withCheckedThrowingContinuation { continuation in
                service.pipeline.execute(batch, for: caller, forwards: forwards) { continuation.resume(with: $0) }
            }
            guard !outcome.answers.isEmpty else { throw KvError.unexpectedResult }
            types += outcome.answers.map { $0.header?.type }
        }
        return types
    }

    private static func replyBytes(_ keys: ArraySlice<[UInt8]>) -> Int { keys.reduce(0) { $0 + $1.count + 48 } }
}
