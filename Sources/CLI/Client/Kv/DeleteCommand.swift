import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaOperations
internal import FlotillaSystem
internal import Glibc
internal import Keyspace

struct DeleteCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a key, or all keys with a prefix; exit code 2 if there was none.",
        discussion: """
            --prefix counts the keys of all types in all shards, and asks before it deletes them. The deletion is not \
            atomic, and keys that are written meanwhile may remain. If it is interrupted, repeat it.

            Examples:
              flotilla kv delete city
              flotilla kv delete --prefix session: --redis-db 0 --yes
            """, aliases: ["del"])

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Delete all keys with this prefix.") var prefix: ByteArgument?
    @Flag(help: "With --prefix, do not ask for confirmation.") var yes: Bool = false
    @Argument(help: "The key.") var key: ByteArgument?

    func validate() throws {
        if (key == nil) == (prefix == nil) { throw ValidationError("Give either a key or --prefix.") }
        // An unset shell variable must not select every key.
        if yes, prefix?.bytes.isEmpty == true {
            throw ValidationError("An empty --prefix selects every key; omit --yes, and confirm on a terminal.")
        }
    }

    func run() async throws {
        let (client, name) = (cluster.makeClient(), (key ?? prefix)?.bytes ?? [])
        let deleted: Int
        if key == nil {
            let range = redis.database.storedRange(prefix: name)
            let proceeds = yes ? true : try await confirm(range, client)
            deleted = proceeds ? try await delete(range, client) : 0
            try cluster.confirm("deleted \(counted(deleted, "key"))", ["deleted": deleted])
        } else {
            deleted = try await client.delete(redis.database.storedKey(name)) ? 1 : 0
            try cluster.confirm(deleted > 0 ? "OK" : nil, ["existed": deleted > 0])
        }
        guard deleted == 0 else { return }
        await cluster.suggestRedisDatabase(for: name, isPrefix: key == nil, missedIn: redis.database, client)
        throw Exit.notFound
    }

    /// Returns false if the range is empty, and throws unless the user agrees.
    private func confirm(_ range: ScanRange, _ client: FlotillaClient) async throws -> Bool {
        var count = 0
        let bar = TerminalBar()
        do {
            defer { bar.clear() }
            try await client.scanRecords(start: range.start, end: range.end, limit: .max, keysOnly: true) { pairs in
                count += pairs.count
                bar.show(0, of: 0, "counted \(counted(count, "key"))")
                return true
            }
        }
        guard count > 0 else { return false }
        let name = String(decoding: TerminalText.escape(prefix?.bytes ?? []), as: UTF8.self)
        let place = redis.database.isStandalone ? "Redis database \(redis.database.number)" : "the cluster"
        let selection =
            name.isEmpty
            ? "everything in \(place) (\(counted(count, "key")))"
            : "\(counted(count, "key")) with the prefix \"\(name)\" from \(place)"
        guard isatty(STDIN_FILENO) == 1, StandardError.isTerminal else {
            note(
                "flotilla: this would delete \(selection); \(name.isEmpty ? "" : "add --yes, or ")confirm on a terminal"
            )
            throw Exit.usage
        }
        StandardError.write("Delete \(selection)? [y/N] ")
        guard ["y", "yes"].contains(readLine()?.lowercased().filter { !$0.isWhitespace }) else {
            note("flotilla: nothing was deleted")
            throw Exit.failed
        }
        return true
    }

    /// Holds the names of one piece of the scan at a time. Returns the number of deleted keys.
    private func delete(_ range: ScanRange, _ client: FlotillaClient) async throws -> Int {
        var (start, deleted) = (range.start, 0)
        let bar = TerminalBar()
        do throws(ClientError) {
            defer { bar.clear() }
            while true {
                var piece: [KvPair] = []
                try await client.scanRecords(start: start, end: range.end, limit: .max, keysOnly: true) {
                    piece = $0
                    return false
                }
                guard let last = piece.last else { return deleted }
                let (outcomes, error) = await client.execute(
                    each: piece.map { Transaction([KeyStep($0.key, .delete())]) })
                deleted += outcomes.count { $0?.answers.first == .done(true) }
                if let error { throw error }
                start = last.key + [0]
                bar.show(0, of: 0, "deleted \(counted(deleted, "key"))")
            }
        } catch {
            if deleted > 0 || error.code != .failedPrecondition {
                note("flotilla: the deletion stopped after at least \(counted(deleted, "key")); it is safe to repeat")
            }
            throw error
        }
    }
}
