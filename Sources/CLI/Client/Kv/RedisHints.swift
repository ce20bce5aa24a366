internal import Client
internal import FlotillaDataModel
internal import FlotillaHost
package import FlotillaInspectCommands
internal import FlotillaPlacement
internal import FlotillaSystem
internal import FlotillaTLS

/// An online command with `--redis-db`.
package protocol RedisKeyCommand {
    var cluster: ClusterOptions { get }
    var redis: RedisDatabaseOption { get }
}

extension RedisKeyCommand {
    package func checkRedisMode() async throws {
        if redis.database.isStandalone { try await cluster.requireRedisDatabases() }
    }
}

/// Lookups about `--redis-db`. One that fails is ignored, and delays the command only briefly.
extension ClusterOptions {
    private static let hintTimeout: Duration = .seconds(1)

    /// Another user may lack the permission for a lookup, and the audit log would then record a denial.
    private var isDefaultUser: Bool {
        [nil, CertificateDirectory.defaultUser].contains(credentials.user ?? environmentValue("FLOTILLA_USER"))
    }

    /// Refuses `--redis-db` if the cluster is known to have no numbered databases.
    func requireRedisDatabases() async throws(ClientError) {
        guard isDefaultUser, let listing = try? await makeController().hosts(timeout: Self.hintTimeout) else { return }
        let mode = listing.registry.settings.redisMode
        guard mode != .standalone else { return }
        throw ClientError(.invalidArgument, "Redis clients in \(mode.rawValue) mode use plain keys; omit --redis-db")
    }

    /// After a miss without `--redis-db`: prints a note if only Redis database 0 has the key, or keys with the prefix.
    func suggestRedisDatabase(
        for key: [UInt8], isPrefix: Bool = false, missedIn database: RedisDatabase, _ client: FlotillaClient
    ) async {
        guard !database.isStandalone, key.withUnsafeBytes(RedisDatabase.holding) == nil else { return }
        guard isDefaultUser else { return }
        let isOnlyInRedis = await Self.briefly {
            func exists(in database: RedisDatabase) async throws -> Bool {
                try await client.hasKey(in: database.storedRange(end: isPrefix ? [] : key + [0], prefix: key))
            }
            guard try await exists(in: RedisDatabase.standalone[0]) else { return false }
            return try await !exists(in: .keyspace)
        }
        guard isOnlyInRedis == true else { return }
        let name = String(decoding: TerminalText.escape(key), as: UTF8.self)
        note(
            "flotilla: Redis database 0 has \(isPrefix ? "keys with the prefix" : "the key") \"\(name)\"; add --redis-db 0"
        )
    }

    /// Whether Redis clients see only the keys of numbered databases. `nil` if that is unknown: hand-run nodes do not
    /// report their mode, and hosts report it only to users with the monitor permission.
    func isStandaloneRedis() async -> Bool? {
        if let listing = try? await makeController().hosts(timeout: Self.hintTimeout) {
            return listing.registry.settings.redisMode == .standalone
        }
        let client = makeClient()
        defer { client.close() }
        let hasKeys = await Self.briefly { try await client.hasKey(in: RedisDatabase.standalone[0].storedRange()) }
        return hasKeys == true ? true : nil
    }

    private static func briefly(_ lookup: @escaping @Sendable () async throws -> Bool) async -> Bool? {
        let task = Task(operation: lookup)
        let timer = Task {
            try await Task.sleep(for: hintTimeout)
            task.cancel()
        }
        defer { timer.cancel() }
        return try? await task.value
    }
}

extension FlotillaClient {
    func hasKey(in range: ScanRange) async throws(ClientError) -> Bool {
        try await !scan(start: range.start, end: range.end, limit: 1, keysOnly: true).isEmpty
    }
}
