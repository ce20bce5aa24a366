internal import Engines
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Deletes that exceed the limits of one entry: flushes and expiry of many long keys, and large sorted-set ranges.
extension World {
    /// These keys sort after all others, so a flush can leave the others alone.
    static let flushedPrefix: String = "~{r0}"
    /// `RedisModel` has no clock, so it does not hold these keys.
    static let expiringPrefix: String = "{r1}expiring"
    private static let padding: String = String(repeating: "-", count: 8_170)
    /// One entry deletes at most this many keys of that length.
    private static let keysPerEntryMax: Int = 69
    /// One entry shortens the padded TTLs of at most this many.
    private static let trimsPerEntryMax: Int = 35
    private static let keyNumbers: Range<Int> = 0..<80

    mutating func sendBulkCommands(on connection: SimulatedConnection) {
        let (mark, tag) = ("<\(redis.history.nextID)>", Self.flushedPrefix + Self.padding)
        let keys = Self.keyNumbers.map { " @\($0)" }
        let owner = leader(ofKey: Array(tag.utf8)).flatMap { nodes[$0.node].frontEnd?.group }
        // Space is rarely short, and only then does admission limit deletes.
        switch now < owner?.lowSpaceUntil ?? 0 ? pick([3, 3, 6]) : delay(8) {
        case 1, 2: send("MSET" + keys.map { "\($0) \(mark)" }.joined(), tag: tag, isWrite: true, on: connection)
        case 3:
            send(
                "DEL @\(mark)" + keys.prefix(Int(pick([59, 80, 80]))).joined(), tag: tag, isWrite: true, on: connection)
        case 4: flushLongKeys(after: Array(Self.flushedPrefix.utf8))
        case 5:
            // These keys then expire within the run only if every padding is removed.
            if options.seed % 2 == 0 { expiries.uncertainUntil = now + 300 }
            let writes = Self.keyNumbers.map {
                ["SET", "\(Self.expiringPrefix)\(Self.padding)\($0)", "x", "PX", "200"]
            }
            for words in [["MULTI"]] + writes + [["EXEC"]] { connection.send(words, for: nil) }
        case 6: for _ in 0..<delay(2) { deleteLongKeysByPrefix() }
        default:
            send("ZADD @ranked" + (0..<300).map { " \($0 % 10) \(mark)\($0)" }.joined(), isWrite: true, on: connection)
            send("ZREMRANGEBYRANK @ranked \(delay(10)) \(pick([290, 9_999]))", isWrite: true, on: connection)
            send("ZRANGE @ranked 0 99", isWrite: false, on: connection)
        }
        // The first and the last of the keys in byte order.
        for key in ["@0", "@9"] { send("GET \(key)", tag: tag, isWrite: false, on: connection) }
    }

    private func leader(ofKey key: [UInt8]) -> (node: Int, shard: ShardID)? {
        let shard = Slot.shard(of: key, shardCount: knobs.shardCount)
        guard case .served(let gid, _)? = model.places[shard] else { return nil }
        return leader(of: gid).map { ($0, shard) }
    }

    private mutating func flushLongKeys(after last: [UInt8]) {
        guard let (node, shard) = leader(ofKey: last) else { return }
        propose(GroupCommand.clear(shard, after: last).encoded, on: node) { world, result in
            if case .success(.group(.cleared(let through?))) = result { world.flushLongKeys(after: through) }
        }
    }

    private mutating func deleteLongKeysByPrefix() {
        let prefix = Array(Self.flushedPrefix.utf8)
        guard let (node, _) = leader(ofKey: prefix) else { return }
        after(1, on: node) { world in
            guard let pipeline = world.frontEnd(of: node)?.pipeline, pipeline.work.admitsClients else { return }
            let batch = CommandBatch(Transaction([KeyStep(prefix, .deleteAll(limit: 1_000))]))
            pipeline.execute(batch, for: Caller(origin: .unknown), forwards: false) { _ in }
        }
    }

    /// Does the work of a leader's background maintenance.
    mutating func expireLongKeys() {
        guard now < options.faultyTime + options.healingTime - 2_000 else { return }
        queue.schedule(.redis { $0.expireLongKeys() }, at: now + 250)
        guard let (node, _) = leader(ofKey: Array(Self.expiringPrefix.utf8)) else { return }
        if (1..<Self.keyNumbers.count).contains((try? expiringKeyCount()) ?? 0) { report.redis[.partialExpiries] += 1 }
        propose(GroupCommand.passTime.encoded, on: node) { _, _ in }
    }

    /// Includes keys that have expired but are still stored.
    private func expiringKeyCount() throws -> Int {
        let prefix = Array(Self.expiringPrefix.utf8)
        guard let (node, shard) = leader(ofKey: prefix), let layout = nodes[node].layout else { return 0 }
        let view = try nodes[node].disk.observed()
        defer { view.close() }
        guard let family = try GroupReader(layout, in: view).family(shard) else { return 0 }
        var count = 0
        try view.scan(family, lower: KeyRows.userKey(prefix), upper: KeyRows.userKey(prefix + [.max])) { _, _ in
            count += 1
            return true
        }
        return count
    }

    // MARK: - Checks

    /// Observes the first application of an entry.
    mutating func observeFlush(_ entry: Entry, _ reply: GroupReply) throws {
        guard options.deletesInBulk, case .cleared(let through) = reply,
            case .clear(_, let last) = try GroupCommand(encoded: entry.payload)
        else { return }
        let count = redis.history.flushed(after: last, through: through)
        if count > Self.keysPerEntryMax { try violate("entry \(entry.index) claims to flush \(count) long keys") }
        if through != nil { report.redis[.partialFlushes] += 1 }
    }

    /// Returns false for a transaction of a client's history.
    mutating func checkBulkWrite(_ transaction: Transaction, _ outcome: CommandOutcome) throws -> Bool {
        guard transaction.key.elementsEqual(Self.flushedPrefix.utf8) else {
            return transaction.key.starts(with: Self.expiringPrefix.utf8)
        }
        let count = redis.history.flushed(after: transaction.key, limit: Self.keysPerEntryMax)
        if outcome.answers != [.number(Int64(count))] {
            try violate("a prefix delete returns \(outcome.answers) instead of \(count)")
        }
        if count == Self.keysPerEntryMax { report.redis[.partialPrefixDeletes] += 1 }
        return true
    }

    mutating func checkTrimLimit(of entry: Entry, keys: [[UInt8]]) throws {
        let count = keys.count { $0.starts(with: Self.expiringPrefix.utf8) }
        if count > Self.trimsPerEntryMax { try violate("entry \(entry.index) trims the TTLs of \(count) long keys") }
        // Keys with a two-digit number reach the limit one key earlier.
        if count >= Self.trimsPerEntryMax - 1 { report.redis[.partialTrims] += 1 }
    }

    /// The error's remedy must work.
    mutating func checkRefusedDelete(_ id: Int) throws {
        report.redis[.refusedDeletes] += 1
        let keyCount = redis.history.lastCommand(id).count - 1
        if keyCount <= 60 { try violate("a delete of \(keyCount) keys is refused for lack of space") }
    }

    func checkLongKeysExpired() throws {
        // A majority of wrong clocks can postpone an expiry.
        guard options.deletesInBulk, expiries.lastUntrusted.isEmpty, case let count = try expiringKeyCount(), count > 0
        else { return }
        try violate("\(count) long keys are still stored long after their TTL")
    }
}
