internal import FlotillaDataModel
internal import Keyspace

extension NodeQuestion {
    /// `SCAN`, `KEYS` or `DBSIZE` as part of a transaction. Only a standalone database has all its keys in one slot.
    func keyspacePlan(in database: RedisDatabase, cursors: (any ScanCursorStore)?) -> CommandPlan? {
        guard database.isStandalone else { return nil }
        switch (self, cursors) {
        case (.size, _): return CommandPlan([TypedCommand(.countKeys, [database.prefix])])
        case (.keys(let pattern), _):
            return CommandPlan([database.scan(pattern, after: [], count: .max, type: nil)]) { results, time in
                let page = CommandPlan.firstResult(results, time)
                return page.items.last ?? page
            }
        case (.scan(let cursor, let pattern, let count, let type), let cursors?):
            // A script runs on the leader, which may have changed. Starting again repeats keys, but misses none.
            let start = cursors.resume(cursor)?.after ?? []
            let command = database.scan(pattern ?? Array("*".utf8), after: start, count: count, type: type)
            return CommandPlan([command]) { results, time in
                let page = CommandPlan.firstResult(results, time)
                guard page.items.count == 2 else { return page }
                let next = page.items[0] == .null ? 0 : cursors.keep(.init(shard: 0, after: page.items[0].contents))
                return .array([.bytes(Array(String(next).utf8)), page.items[1]])
            }
        default: return nil
        }
    }
}

extension RedisDatabase {
    fileprivate func scan(_ pattern: [UInt8], after start: [UInt8], count: Int, type: String?) -> TypedCommand {
        var arguments = [storedKey(Glob(pattern).prefix), start, Array(String(count).utf8), pattern]
        if let type { arguments.append(Array(type.utf8)) }
        return TypedCommand(.scanKeys, arguments, keyPrefixLength: prefix.count)
    }
}
