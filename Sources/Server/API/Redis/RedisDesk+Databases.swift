internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace

/// Commands on a whole database, whose shards may be served by other nodes.
extension RedisDesk {
    /// `INFO` must respond while a group is down.
    private static let infoTimeoutNanoseconds: UInt64 = 1_000_000_000
    private static let infoKeysMax: UInt64 = 10_000

    func count(in database: RedisDatabase, _ caller: Caller, limit: UInt64 = .max) async throws -> UInt64 {
        var count: UInt64 = 0
        try await forEachPage(in: database, caller) {
            count = min(count + UInt64($0.count), limit)
            return count < limit
        }
        return count
    }

    /// The key counts of the standalone databases. Large ones are estimated, and an unavailable one counts as empty.
    func databaseSizes(own: () async throws -> NodeStatus) async -> [UInt64] {
        let caller: Caller = Caller(.node, origin: .unknown, timeoutNanoseconds: Self.infoTimeoutNanoseconds)
        let tasks: [Task<UInt64, any Error>] = RedisDatabase.standalone.map { database in
            Task { try await count(in: database, caller, limit: Self.infoKeysMax) }
        }
        var sizes: [UInt64] = []
        for task in tasks { sizes.append((try? await task.value) ?? 0) }
        guard sizes.contains(Self.infoKeysMax), let map = group.map, let status = try? await own() else { return sizes }
        return RedisDatabase.estimateSizes(
            counted: sizes, limit: Self.infoKeysMax, shardKeys: await directory.shardKeys(in: map, own: status))
    }

    /// Makes one pass over the keys, so keys that are written meanwhile may remain.
    func deleteKeys(in database: RedisDatabase, _ caller: Caller) async throws {
        try await forEachPage(in: database, caller) {
            _ = try await run("DEL", on: $0, caller)
            return true
        }
    }

    /// Runs a command on each key of a page, in as few batches as possible.
    func run(_ name: String, on keys: [[UInt8]], _ caller: Caller) async throws -> [RESPValue] {
        var pending: ArraySlice<PreparedCommand> = keys.compactMap { PreparedCommand(name, storedKey: $0) }[...]
        var replies: [RESPValue] = []
        while let first = pending.first {
            let batch: CommandBatch = CommandBatch(first.transaction, rest: pending.dropFirst().map { $0.transaction })
            let outcome: KvOutcome = try await pipeline.perform(.execute(batch), for: caller, forwards: isProxy).outcome
                .get()
            var results: ArraySlice<KeyAnswer> = outcome.answers[...]
            for _ in 0..<batch.executedCount(results: results.count) {
                let command: PreparedCommand = pending.removeFirst()
                replies.append(command.reply(results.prefix(command.transaction.commands.count), time: outcome.time))
                results = results.dropFirst(command.transaction.commands.count)
            }
        }
        return replies
    }

    /// Stops when `body` returns false. A follower in cluster mode reads its group's keys from the leader.
    private func forEachPage(in database: RedisDatabase, _ caller: Caller, _ body: ([[UInt8]]) async throws -> Bool)
        async throws
    {
        let followed: [ShardID]? = isReplica ? group.map?.shardIDs.filter { group.owner(of: $0) == group.gid } : nil
        let shards: [ShardID] = if let followed { followed } else { try await served(database) }
        for shard in shards {
            var last: [UInt8] = []
            while let page = try await page(
                shard, caller, after: last, limit: Self.pageKeys, prefix: database.prefix, forwards: followed != nil)
            {
                guard try await body(page.keys) else { return }
                guard page.more else { break }
                last = page.keys.last ?? last
            }
        }
    }
}
