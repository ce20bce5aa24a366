import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaOperations
internal import FlotillaSystem
internal import Keyspace

struct ImportCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "import", abstract: "Load keys from a JSON or CSV file, or from a Redis server.",
        discussion: """
            Reads the output of `kv export` and `snapshot dump`, or your own CSV, JSON Lines or JSON array with the \
            fields key and value, and optionally ttl (seconds) or endMs (Unix milliseconds). The whole file is checked \
            before anything is written. Existing keys are overwritten, and the last unexpired record of a key wins.

            With --from, it copies all types, TTLs and consumer groups from a Redis server or cluster. Stop its \
            writers first. Keys that are too large are listed and skipped, and the exit code is then 1. --redis-db all \
            copies each database to the one with the same number.

            Examples:
              flotilla kv import users.csv --redis-db 0
              flotilla kv import --from redis://localhost:6379 --redis-db all --verify
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var target: RedisDatabasesOption
    @Argument(help: "The file; - reads standard input.", transform: Self.path) var file: String?
    @Flag(help: "Write nothing; check the file, or list the Redis keys that are too large.") var dryRun: Bool = false
    @Flag(inversion: .prefixedNo, help: "Read CSV keys and values as hexadecimal, unless a row names its encoding.")
    var hex: Bool?
    @OptionGroup(title: "Import from Redis") var redis: RedisImportOptions

    /// A URL that may hold a password is left to `validate`, because a parser error would quote it.
    @Sendable private static func path(_ argument: String) throws -> String {
        mayHoldPassword(argument) ? argument : try ArgumentText.path(argument)
    }

    private static func mayHoldPassword(_ argument: String) -> Bool {
        RedisURL.scheme(of: argument) != nil || argument.contains("://") && argument.contains("@")
    }

    func validate() throws {
        guard (file == nil) != (redis.from == nil), file.map(Self.mayHoldPassword) != true else {
            throw ValidationError("Give either a file or --from redis://HOST:PORT.")
        }
        guard hex == nil || file != nil else { throw ValidationError("--hex and --no-hex apply only to a file.") }
        if target.isAll, file != nil {
            throw ValidationError("--redis-db all needs --from; for a file, give one database, such as --redis-db 0.")
        }
    }

    func run() async throws {
        if target.isRedisDbGiven { try await cluster.requireRedisDatabases() }
        guard let file else { return try await RedisImport(redis, into: cluster, target, isDryRun: dryRun).run() }
        do {
            let input = try FileImport(file, into: target.database, isHex: hex, keepsRecords: !dryRun)
            try await withWarning(warning(total: input.total, tagged: input.tagged)) {
                try summarize(total: input.total, expired: dryRun ? 0 : await input.load(with: cluster.makeClient()))
            }
        } catch let error as ImportError {
            note("flotilla: \(error.cause)")
            throw Exit.failed
        }
    }

    private func warning(total: Int, tagged: Int) async -> String? {
        if target.isGiven {
            guard tagged > 0 else { return nil }
            return "\(tagged) of \(total) records already name a database, as in {db0}city, and Redis clients will see "
                + "that as part of the key; omit --redis-db for a file that was exported without it"
        }
        guard tagged < total, await cluster.isStandaloneRedis() == true else { return nil }
        return
            "Redis clients will not see \(total - tagged) of \(counted(total, "record")); to import for them, add --redis-db 0"
    }

    private func summarize(total: Int, expired: Int) throws {
        if cluster.format == .json {
            try confirmJSON(["records": total, "imported": dryRun ? 0 : total - expired, "expired": expired])
        } else {
            try StandardOutput.confirm(
                dryRun
                    ? "the file is valid, and has \(counted(total, "record"))"
                    : "imported \(counted(total - expired, "record"))"
                        + (expired > 0 ? "; skipped \(expired) that had expired" : ""))
        }
    }
}
