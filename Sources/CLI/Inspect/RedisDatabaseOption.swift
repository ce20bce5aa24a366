internal import ArgumentParser
internal import FlotillaCommandSupport
package import FlotillaDataModel
package import FlotillaInspect
internal import FlotillaSystem

/// `--redis-db N`, which makes a command name keys as Redis clients of that database do.
package struct RedisDatabaseOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("Use the keys that Redis clients see in this database, 0 to 15.", valueName: "n"),
        transform: { try RedisDatabase.parse($0) })
    private var redisDb: RedisDatabase?

    package init() {}

    /// Without the option, keys keep their stored names.
    package var database: RedisDatabase { redisDb ?? .keyspace }
}

/// `--redis-db` for transfers from and to a Redis server, which can also cover all databases at once.
package struct RedisDatabasesOption: ParsableArguments {
    private enum Choice {
        case one(RedisDatabase)
        case all
    }

    @Option(
        help: ArgumentHelp(
            "Use the keys that Redis clients see in this database, 0 to 15, or in all of them.", valueName: "n|all"),
        transform: { $0.lowercased() == "all" ? .all : .one(try RedisDatabase.parse($0)) })
    private var redisDb: Choice?
    /// The earlier spelling of `--redis-db all`.
    @Flag(help: .hidden) private var standalone: Bool = false

    package init() {}

    package var database: RedisDatabase { if case .one(let database) = redisDb { database } else { .keyspace } }
    /// Every database keeps its number.
    package var isAll: Bool { if case .all = redisDb { true } else { standalone } }
    package var isRedisDbGiven: Bool { redisDb != nil }
    package var isGiven: Bool { isRedisDbGiven || standalone }

    package func validate() throws {
        if standalone, redisDb != nil { throw ValidationError("--standalone means --redis-db all; give only one.") }
    }
}

extension RedisDatabase {
    fileprivate static func parse(_ text: String) throws -> RedisDatabase {
        guard let number = Int(text), standalone.indices.contains(number) else {
            throw ValidationError("give the number of a database, 0 to \(standalone.count - 1)")
        }
        return standalone[number]
    }

    /// The stored keys for a range of client keys. An empty `end` means no bound.
    package func storedRange(start: [UInt8] = [], end: [UInt8] = [], prefix: [UInt8] = []) -> ScanRange {
        ScanRange(start: storedKey(start), end: end.isEmpty ? [] : storedKey(end), prefix: storedKey(prefix))
    }
}

extension InspectedStore {
    /// The lowest Redis database in which a shard's first key with this stored prefix lies.
    package func redisDatabase(ofKeysWith prefix: [UInt8], _ progress: ReadProgress) -> RedisDatabase? {
        var found: [RedisDatabase] = []
        for shard in (try? userShards()) ?? [] {
            try? shard.scan(prefix: prefix, progress) { key, _ in
                if let database = RedisDatabase.holding(key) { found.append(database) }
                return false
            }
        }
        return found.min { $0.number < $1.number }
    }
}

/// Prints a warning before and after an operation, because its other output may hide the first.
package func withWarning<Result>(_ warning: String?, _ operation: () async throws -> Result) async rethrows -> Result {
    if let warning { note("flotilla: warning: \(warning)") }
    defer { if let warning { note("flotilla: warning: \(warning)") } }
    return try await operation()
}
