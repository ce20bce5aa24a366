internal import Bytes
internal import Engines
internal import FlotillaAdmission
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaSharding
internal import FlotillaTelemetry
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// What the connections of Redis' clients share, and what is answered to questions about more than a few keys.
final class RedisDesk: Sendable {
    static let pageKeys = 1_000
    /// Of the keys that one answer lists.
    private static let listBytesMax = 32 << 20

    let group: LocalGroup
    let pipeline: RequestPipeline
    let broker: PubSubBroker
    let waits: WaitCoordinator
    let directory: RedisDirectory
    let meters: RedisMeters
    let memory: MemoryLedger
    let password: [UInt8]?
    /// Of `password`, on a node with TLS.
    let passwordHash: PasswordHash?
    let access: AccessControl
    /// Commands for other nodes are forwarded instead of redirected.
    let isProxy: Bool
    let isStandalone: Bool
    private let port = Mutex(0)
    private let cursors = Mutex(ScanCursors(seed: .random(in: .min ... .max)))
    /// How the node is, with its shards.
    private let status: @Sendable () async throws -> NodeStatus

    init(
        _ group: LocalGroup, _ pipeline: RequestPipeline, _ broker: PubSubBroker, _ waits: WaitCoordinator,
        password: [UInt8]?, memory: MemoryLedger, meters: RedisMeters,
        status: @escaping @Sendable () async throws -> NodeStatus
    ) {
        self.group = group
        self.pipeline = pipeline
        self.broker = broker
        self.waits = waits
        self.password = password
        passwordHash = group.node.options.tls == nil ? nil : password.flatMap { try? PasswordHash(password: $0) }
        access = pipeline.access
        isStandalone = group.node.options.respStandalone
        isProxy = group.node.options.respProxy || isStandalone
        self.memory = memory
        self.meters = meters
        memory.showsOut { [clients = meters.clients] in RedisConnection.showOut($0, of: clients) }
        self.status = status
        directory = RedisDirectory { await group.node.statusCalls.status(of: $0, isBrief: $1) }
    }

    func listens(at port: Int) { self.port.withLock { $0 = port } }

    // MARK: - Refusals

    /// An election takes less. Clients that are told that there is no leader try three times and give up.
    private static let leaderPatience: Duration = .seconds(2)

    /// What a client hears that wasn't served; `nil`: who would serve it has to be found out first.
    func refusal(_ error: KvError, slot: Int) -> RESPValue? {
        // Who knows of no cluster isn't sent to another node.
        if isProxy, error.code.isMisrouted { return .error("TRYAGAIN \(error.message)") }
        if error.code == .noLeader { return nil }
        switch error.code {
        case .notLeader: return directory.known(error.leader).map { refusal(error, slot, $0) }
        // Who led the other group when it took the shard over may be gone since.
        case .wrongGroup:
            return group.map.flatMap {
                directory.knownPlace(of: owner(of: slot, error), in: $0, own: group.node.status)
            }.map { refusal(error, slot, $0) }
        default: return .refusal(error, slot: slot, other: nil)
        }
    }

    func findRefusal(_ error: KvError, slot: Int) async -> RESPValue {
        if error.code == .noLeader {
            let leader = await group.node.leader(within: Self.leaderPatience)
            guard !leader.isEmpty else { return .refusal(error, slot: slot, other: nil) }
            // Perhaps to this very node.
            if let other = await directory.find(leader) { return .refusal(Self.elected, slot: slot, other: other) }
        }
        if let known = refusal(error, slot: slot) { return known }
        var other = error.code == .notLeader ? await directory.find(error.leader) : nil
        if other == nil, let map = group.map {
            other = await directory.place(of: owner(of: slot, error), in: map, own: group.node.status)
        }
        return refusal(error, slot, other)
    }

    /// Who serves a slot, by the map, or by the error if that knows of a later move.
    private func owner(of slot: Int, _ error: KvError) -> GroupID {
        guard let map = group.map, map.shardCount > 0 else { return error.owner?.gid ?? .none }
        let row = map.shards[slot * map.shardCount / Limits.slotCount]
        if let owner = error.owner, owner.epoch > row.epoch { return owner.gid }
        return row.gid
    }

    private func refusal(_ error: KvError, _ slot: Int, _ other: Address?) -> RESPValue {
        // The map is ahead of this node, or behind it: it will serve the slot in a moment, or know who does.
        if let other, "\(other)" == group.node.respAddress { return .error("TRYAGAIN \(error.message)") }
        return .refusal(error, slot: slot, other: other)
    }

    private static let elected = KvError(.notLeader, "another node leads now")

    // MARK: - Questions

    /// `nil`: it takes the disk, other nodes or a while.
    func answerAtOnce(_ question: NodeQuestion, to client: Int64) -> RESPValue? {
        switch question {
        case .time:
            let now = HostClock.wall()
            return .array([.string("\(now / 1_000)"), .string("\(now % 1_000 * 1_000)")])
        case .replicas: return .integer(replicas)
        case .clients(.own): return .lines(meters.clients.text(.own, for: client))
        case .slowLog(let question): return meters.answer(question)
        case .newSession:
            let token = (0..<SessionStamp.tokenBytes).map { _ in UInt8.random(in: .min ... .max) }
            return .string(SessionToken.text(token, end: HostClock.wall() + SessionToken.lifetime))
        default: return nil
        }
    }

    /// A transaction's answers, with those to its questions in their places.
    func complete(
        _ answers: [RESPValue], _ questions: [Int: NodeQuestion], for client: Int64, _ caller: Caller,
        counts: @escaping (Int) -> Bool
    ) async -> RESPValue {
        var answers = answers
        for (place, question) in questions.sorted(by: { $0.key < $1.key }) {
            let found = await answer(question, to: client, caller, counts: counts).answer
            answers[place] = counts(found.payloadBytes) ? found : Self.noRoom
        }
        return .array(answers)
    }

    /// - Parameter counts: takes note of so many bytes that the answer will have; false: there is no room for them.
    /// - Returns: the answer, and whether the connection ends behind it: nobody knows what was done.
    func answer(
        _ question: NodeQuestion, to client: Int64, _ caller: Caller, in database: RedisDatabase = .keyspace,
        counts: @escaping (Int) -> Bool
    ) async -> (answer: RESPValue, isLast: Bool) {
        do {
            return (try await find(question, client, caller, database, counts), false)
        } catch let error as KvError {
            // It is about no slot that another node could have.
            guard error.code != .notLeader else {
                return (.error("ERR this node leads no shards now; ask the masters that CLUSTER SLOTS names"), false)
            }
            return (.refusal(error, slot: 0, other: nil), error.code == .outcomeUnknown)
        } catch {
            return (.error("ERR \(error)"), false)
        }
    }

    private func find(
        _ question: NodeQuestion, _ client: Int64, _ caller: Caller, _ database: RedisDatabase, _ counts: (Int) -> Bool
    ) async throws -> RESPValue {
        switch question {
        case .time, .replicas, .slowLog, .newSession: return answerAtOnce(question, to: client) ?? .null
        case .publish(let publication):
            if let denial = publication.refusal(by: try access.authorizer.keyRights(of: caller.principal)) {
                return denial
            }
            guard counts(publication.payload.count) else { return Self.noRoom }
            return .integer(await broker.publish(publication))
        case .subscribers(let query):
            return query.reply(isProxy ? await broker.clusterCounts(query) : broker.localCounts(query))
        case .role: return await replication(listsFollowers: true).role
        case .info(let sections): return .lines(try await info(sections, for: caller).text(sections))
        case .checkScript(let source): return await checkScript(source)
        case .configuration(let patterns): return configuration(patterns)
        case .size:
            // A count reveals no keys, so the caller needs no right to read.
            return .integer(Int64(clamping: try await count(in: database, Caller(.node, origin: caller.origin))))
        case .randomKey: return try await randomKey(caller, in: database)
        case .keys(let pattern):
            return try await list(Glob(pattern), caller, in: database, counts: counts) { _ in true }
        case .scan(let cursor, let pattern, let count, let type):
            return try await scan(caller, database, cursor, pattern.map(Glob.init), count, type, counts)
        case .keysInSlot where isStandalone, .cluster where isStandalone:
            return .error("ERR This instance has cluster support disabled")
        case .keysInSlot(let slot, let limit):
            let found = try await list(nil, caller, in: database, limit: limit, only: slot, counts: counts) {
                Slot.of($0) == slot
            }
            guard limit == nil, case .array(let keys) = found else { return found }
            return .integer(keys.count)
        case .cluster(let question): return try await cluster(question)
        case .clients(let choice): return .lines(meters.clients.text(choice, for: client))
        case .flush(let all):
            return try await flush(all && isStandalone ? RedisDatabase.standalone : [database], caller)
        }
    }

    /// In cluster mode, deletes the keys of the shards that this node leads, some thousands with each entry of the log.
    private func flush(_ databases: [RedisDatabase], _ caller: Caller) async throws -> RESPValue {
        guard group.node.options.respFlush else {
            return .error(
                "NOPERM flushing is disabled; start the node with --resp-flush to allow it")
        }
        guard !isProxy else {
            for database in databases { try await deleteKeys(in: database, caller) }
            return .ok
        }
        // One that is frozen for a move is refused, and who asks hears that not all is done.
        for shard in try await shards(where: { $0 != .gone }) {
            // Once through all keys: what others write behind that stays.
            var last: [UInt8]? = []
            while let key = last {
                last = try await page(.clear(shard, after: key), caller).keys.last
            }
        }
        return .ok
    }

    private func cluster(_ question: ClusterQuestion) async throws -> RESPValue {
        guard var map = group.map else {
            throw KvError(.unavailable, "this node has not received the shard map yet")
        }
        // Clients that were sent to a shard's new group ask for the whole picture then.
        for shard in map.shardIDs {
            guard let owner = group.source.owner(of: shard), owner.epoch > map[shard].epoch else { continue }
            if map.groups[owner.gid] != nil { map.shards[shard.index].gid = owner.gid }
        }
        return await directory.picture(of: map, own: group.node.status).answer(to: question)
    }

    /// Others who have what was acknowledged, for certain.
    private var replicas: Int { (group.node.host?.status.membership.quorum ?? 1) - 1 }

    private func keys() async throws -> UInt64 {
        let own = try await status()
        if isProxy, let map = group.map { return try await directory.keys(in: map, own: own) }
        // One that has just arrived is served here, though its source has a copy yet.
        return own.shards.filter { [.serving, .gcing].contains($0.state) }.reduce(0) { $0 + $1.keys }
    }

    private func info(_ sections: [String], for caller: Caller) async throws -> NodeInfo {
        var info = NodeInfo()
        let now = HostClock.wall()
        info.version = ServerVersion.current
        info.port = port.withLock { $0 }
        info.uptimeSeconds = (now - min(now, group.node.metrics.startedAt)) / 1_000
        info.clients = meters.clients.count
        info.blockedClients = waits.blockedCount
        info.memoryBytes = ProcessUsage.now.residentBytes
        info.commands = meters.commands.value
        if NodeInfo.includes("replication", in: sections) {
            info.replication = await replication(listsFollowers: false)
        }
        // Clients begin with this question, also while a group has no leader.
        if NodeInfo.includes("keyspace", in: sections), try access.authorizer.rights(of: caller.principal).has(.monitor)
        {
            info.keys = isStandalone ? await databaseSizes(own: status) : [(try? await keys()) ?? 0]
        }
        info.isProxied = isProxy
        return info
    }

    private func configuration(_ patterns: [String]) -> RESPValue {
        let known = [
            "appendfsync": "always", "appendonly": "yes", "cluster-enabled": isProxy ? "no" : "yes",
            "databases": "\(isStandalone ? RedisDatabase.standalone.count : 1)", "maxmemory": "0",
            "maxmemory-policy": "noeviction", "proto-max-bulk-len": "\(Limits.valueBytesMax)", "save": "",
            "timeout": "0",
        ]
        let globs = patterns.map { Glob(Array($0.utf8)) }
        let meant = known.sorted { $0.key < $1.key }.filter { setting in
            globs.contains { $0.matches(Array(setting.key.utf8)) }
        }
        return .map(meant.flatMap { [.string($0.key), .string($0.value)] })
    }

    // MARK: - Keys of this node

    /// The shards that this node serves as its group's leader, or may serve again; if it answers for all others, all of them.
    func served(_ database: RedisDatabase) async throws -> [ShardID] {
        if isProxy {
            guard let map = group.map, map.shardCount > 0 else {
                throw KvError(.unavailable, "this node has not received the shard map yet")
            }
            return database.isStandalone ? [Slot.shard(of: database.prefix, shardCount: map.shardCount)] : map.shardIDs
        }
        // Whoever asks for a page of a frozen one hears what becomes of it.
        return try await shards { $0 != .gone }
    }

    private func shards(where isMeant: (ShardRecord.State) -> Bool) async throws -> [ShardID] {
        let layout = group.node.layout
        let records = try await group.node.read(isUrgent: false) { try GroupReader(layout, in: $0).records() }
        return records.filter { isMeant($0.value.state) }.keys.sorted()
    }

    private func page(_ operation: Request.Operation, _ caller: Caller, forwards: Bool = false) async throws(KvError)
        -> (
            keys: [[UInt8]], more: Bool
        )
    {
        switch await pipeline.perform(operation, for: caller, forwards: isProxy || forwards) {
        case .page(let pairs, let more): return (pairs.map { $0.key }, more)
        case .failed(let error): throw error
        default: throw .unexpectedResult
        }
    }

    /// Keys alone; `nil`: the shard has moved away meanwhile, and its keys are listed where it is.
    func page(
        _ shard: ShardID, _ caller: Caller, after key: [UInt8], limit: Int, prefix: [UInt8] = [], forwards: Bool = false
    ) async throws -> (keys: [[UInt8]], more: Bool)? {
        // A cursor may come from a scan of another prefix.
        try await page(
            shard, caller, from: key.isEmpty || key.lexicographicallyPrecedes(prefix) ? prefix : key + [0],
            limit: limit, prefix: prefix, forwards: forwards)
    }

    private func page(
        _ shard: ShardID, _ caller: Caller, from start: [UInt8], limit: Int, prefix: [UInt8], forwards: Bool = false
    ) async throws -> (keys: [[UInt8]], more: Bool)? {
        let end = prefix.isEmpty ? [] : successor(ofPrefix: prefix) ?? []
        let scan = KvScan(shard: shard, start: start, end: end, limit: limit, keysOnly: true)
        do throws(KvError) { return try await page(.scan(scan), caller, forwards: forwards) } catch {
            if error.code == .wrongGroup { return nil }
            throw error
        }
    }

    private static let noRoom = RESPValue.error("OOM the client memory budget is exhausted; retry later")

    private func list(
        _ pattern: Glob?, _ caller: Caller, in database: RedisDatabase, limit: Int? = nil, only slot: Int? = nil,
        counts: (Int) -> Bool,
        where isMeant: (([UInt8]) -> Bool)
    ) async throws -> RESPValue {
        var (found, bytes): ([RESPValue], Int) = ([], 0)
        for shard in try await served(database) {
            if let slot, let count = group.map?.shardCount, slot * count / Limits.slotCount != shard.index { continue }
            var last: [UInt8] = []
            while let page = try await page(
                shard, caller, after: last, limit: Self.pageKeys, prefix: database.storedKey(pattern?.prefix ?? []))
            {
                let before = bytes
                for key in page.keys.map(database.clientKey) where pattern?.matches(key) ?? true && isMeant(key) {
                    if let limit, found.count >= limit { return .array(found) }
                    bytes += key.count + 48
                    guard bytes <= Self.listBytesMax else {
                        return .error("ERR too many keys for one reply; use SCAN")
                    }
                    found.append(.bytes(key))
                }
                // Others may list as many, and a client may take its time to read them.
                guard counts(bytes - before) else { return Self.noRoom }
                last = page.keys.last ?? last
                if !page.more { break }
            }
        }
        return .array(found)
    }

    private func scan(
        _ caller: Caller, _ database: RedisDatabase, _ cursor: UInt64, _ pattern: Glob?, _ count: Int, _ type: String?,
        _ counts: (Int) -> Bool
    ) async throws -> RESPValue {
        var position = ScanCursors.Position(shard: 0, after: [])
        if cursor != 0 {
            guard let kept = cursors.withLock({ $0.resume(cursor) }) else {
                return .error("ERR the cursor is unknown to this node; begin again with 0")
            }
            position = kept
        }
        var (found, left): ([RESPValue], Int) = ([], count)
        for shard in try await served(database) where shard >= position.shard {
            if shard > position.shard { position = ScanCursors.Position(shard: shard, after: []) }
            while left > 0 {
                guard
                    let page = try await page(
                        shard, caller, after: position.after, limit: min(left, Self.pageKeys),
                        prefix: database.storedKey(pattern?.prefix ?? []))
                else {
                    break
                }
                var keys: [[UInt8]] = page.keys.filter { pattern?.matches(database.clientKey($0)) ?? true }
                if let type {
                    keys = zip(keys, try await run("TYPE", on: keys, caller)).filter { $1 == .text(type) }.map { $0.0 }
                }
                guard counts(keys.reduce(0) { $0 + $1.count + 48 }) else { return Self.noRoom }
                found += keys.map { .bytes(database.clientKey($0)) }
                left -= page.keys.count
                position.after = page.keys.last ?? position.after
                if !page.more { break }
                if left <= 0 {
                    let next = cursors.withLock { [position] in $0.keep(position) }
                    return .array([.string("\(next)"), .array(found)])
                }
            }
            if left <= 0 {
                let next = cursors.withLock {
                    $0.keep(ScanCursors.Position(shard: ShardID(clamping: shard.index + 1), after: []))
                }
                return .array([.string("\(next)"), .array(found)])
            }
        }
        return .array([.string("0"), .array(found)])
    }

    private func randomKey(_ caller: Caller, in database: RedisDatabase) async throws -> RESPValue {
        // Any key will do: one of a shard that waits isn't waited for.
        let shards = !isProxy ? try await shards { $0 == .serving } : try await served(database)
        for shard in shards.shuffled() {
            if let key = try await randomKey(in: shard, of: database, caller) { return .bytes(database.clientKey(key)) }
        }
        return .null
    }

    /// Goes down where keys part, drawing one of the bytes that they go on with, until few are left: any key may come, though not
    /// equally often.
    private func randomKey(in shard: ShardID, of database: RedisDatabase, _ caller: Caller) async throws -> [UInt8]? {
        var prefix: [UInt8] = database.prefix
        while let page = try await page(shard, caller, after: [], limit: Self.pageKeys, prefix: prefix) {
            guard page.more else { return page.keys.randomElement() }
            // One that all others begin with is one of many.
            if page.keys.first == prefix, Int.random(in: 0..<Self.pageKeys) == 0 { return prefix }
            var first = page.keys.first { $0.count > prefix.count }
            // With a long value behind it a page may end with the first key.
            if first == nil { first = try await find(shard, caller, from: prefix + [0], in: prefix) }
            guard let first else { return prefix }
            let common = Array(zip(first, page.keys.last ?? first).prefix { $0 == $1 }.map(\.0))
            if common.count > prefix.count {
                var other: [UInt8]?
                if let next = successor(ofPrefix: common) {
                    other = try await find(shard, caller, from: next, in: prefix)
                }
                if other == nil {
                    prefix = common
                    continue
                }
            }
            prefix.append(try await drawnByte(shard, caller, behind: prefix, from: first[prefix.count]))
        }
        return nil
    }

    private func drawnByte(_ shard: ShardID, _ caller: Caller, behind prefix: [UInt8], from lowest: UInt8) async throws
        -> UInt8
    {
        var highest = UInt8.max
        while highest > lowest {
            let drawn = UInt8.random(in: lowest...highest)
            if drawn == lowest { break }
            if let key = try await find(shard, caller, from: prefix + [drawn], in: prefix) { return key[prefix.count] }
            highest = drawn - 1
        }
        return lowest
    }

    /// The first key from one on, among those with a prefix.
    private func find(_ shard: ShardID, _ caller: Caller, from start: [UInt8], in prefix: [UInt8]) async throws
        -> [UInt8]?
    {
        try await page(shard, caller, from: start, limit: 1, prefix: prefix)?.keys.first
    }
}
