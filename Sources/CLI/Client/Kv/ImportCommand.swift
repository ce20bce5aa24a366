import ArgumentParser
internal import Bytes
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
import FoundationEssentials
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

    /// Records are written in windows, one after the other. A window holds each key once.
    private static let windowKeys: Int = 8_192
    private static let windowBytes: Int = 8 << 20
    /// A larger file is parsed again instead, so that it does not fill /tmp.
    private static let spoolBytesMax: Int = 1 << 30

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
        let input: ImportFile
        var spool: RecordSpool?
        do throws(ImportError) {
            input = try ImportFile(file)
            if !dryRun { spool = input.canBeReadAgain ? try? RecordSpool() : try RecordSpool() }
        } catch {
            note("flotilla: \(file): \(error.cause)")
            throw Exit.failed
        }
        let (total, tagged) = try check(input, named: file, keepingIn: &spool)
        try await withWarning(warning(total: total, tagged: tagged)) {
            try summarize(total: total, expired: dryRun ? 0 : await load(input, named: file, from: spool, total: total))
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

    /// Returns the number of records, and of those whose key in the file begins with `{dbN}`.
    private func check(_ input: ImportFile, named file: String, keepingIn spool: inout RecordSpool?) throws -> (
        total: Int, tagged: Int
    ) {
        // A file that can be read again does not depend on the spool.
        func keep(_ write: (RecordSpool) throws(ImportError) -> Void) throws(ImportError) {
            guard let open = spool else { return }
            guard input.canBeReadAgain else { return try write(open) }
            if (try? write(open)) == nil || open.bytes > Self.spoolBytesMax { spool = nil }
        }
        var reader: RecordReader = RecordReader(input.lines(), isHex: hex, database: target.database)
        var (count, tagged, totals) = (0, 0, TotalsRow())
        let bar: TerminalBar = TerminalBar()
        do throws(ImportError) {
            defer { bar.clear() }
            while let record = try reader.next() {
                try keep { (spool) throws(ImportError) in try spool.append(record) }
                count += 1
                let key = target.database.clientKey(record.key)
                if key.withUnsafeBytes(RedisDatabase.holding) != nil { tagged += 1 }
                totals.add(key: key, value: record.value)
                if count % Self.windowKeys == 0 { bar.show(0, of: 0, "checked \(counted(count, "record"))") }
            }
            try keep { (spool) throws(ImportError) in try spool.finish() }
        } catch {
            note("flotilla: \(file), line \(reader.line): \(error.cause); nothing was written")
            throw Exit.failed
        }
        for line in reader.titleLines { note("flotilla: skipping line \(line), which is above the header") }
        if let key = totals.key {
            note(
                "flotilla: warning: the last row, \(key.debugDescription), is the sum of the other values, and is "
                    + "imported as a key; if it is a spreadsheet's total, remove the row, or delete the key afterwards")
        }
        if reader.isOldDump {
            let effect =
                hex == true
                ? "" : " and writes a byte as \\xNN; to read cells literally, rename the column shard to Shard"
            note("flotilla: the header is that of an old `snapshot dump`, which has no TTLs\(effect)")
        }
        return (count, tagged)
    }

    /// Reads each window while the previous one is written. Returns the number of expired records.
    private func load(_ input: ImportFile, named file: String, from spool: RecordSpool?, total: Int) async throws -> Int
    {
        var reader = RecordReader(input.lines(), isHex: hex, database: target.database)
        var (count, written, expired) = (0, 0, 0)
        func nextWindow() throws(ImportError) -> [[TransferRecord]] {
            let now = UInt64(Date().timeIntervalSince1970 * 1_000)
            var (keys, window, bytes) = (KeyTable(), [[TransferRecord]](), 0)
            while count < total, window.count < Self.windowKeys, bytes < Self.windowBytes {
                let next = if let spool { try spool.next() } else { try reader.next() }
                guard let record = next else { throw ImportError("it has become shorter") }
                (count, bytes) = (count + 1, bytes + (record.collection?.bytes ?? record.value.count))
                if case .until(let end) = record.expiry, end <= now {
                    expired += 1
                    continue
                }
                let (position, isNew) = keys.insert(record.key)
                if isNew { window.append([]) }
                if record.collection?.isContinuation != true { window[position] = [] }
                window[position].append(record)
            }
            return window
        }
        let (client, bar) = (cluster.makeClient(), TerminalBar())
        do {
            defer { bar.clear() }
            var next = try nextWindow()
            while written < total {
                let (window, end) = (next, count)
                async let incomplete = client.write(window)
                next = try nextWindow()
                for position in try await incomplete {
                    let name = String(decoding: target.database.clientKey(window[position][0].key), as: UTF8.self)
                        .debugDescription
                    note("flotilla: warning: skipped part of \(name), which expired or was deleted during the import")
                }
                written = end
                bar.show(UInt64(written), of: UInt64(total), "imported \(written) of \(counted(total, "record"))")
            }
        } catch {
            note(
                "flotilla: the import stopped after at least \(written) of \(counted(total, "record")); it is safe to repeat"
            )
            guard let error = error as? ImportError else { throw error }
            note("flotilla: \(file)\(spool == nil ? " changed during the import" : ""): \(error.cause)")
            throw Exit.failed
        }
        await client.shutdown()
        return expired
    }
}
