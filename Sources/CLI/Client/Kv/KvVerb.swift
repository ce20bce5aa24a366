package import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

package struct KvVerb: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "kv", abstract: "Read and write keys.",
        discussion: """
            Keys and values are arbitrary bytes. If one starts with a dash, put -- before the arguments: flotilla \
            kv put -- KEY -5

            In standalone Redis mode, which is the default, add --redis-db 0 to use the keys that Redis clients see.
            """,
        subcommands: [
            Get.self, Put.self, Append.self, DeleteCommand.self, CompareAndSet.self, Scan.self, Batch.self, Txn.self,
            TTL.self, LocateCommand.self, WatchCommand.self, ExportCommand.self, ImportCommand.self, HotKeys.self,
            Sessions.self,
        ])

    package init() {}

    struct Get: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "get", abstract: "Print a key's value; exit code 2 if the key is absent.",
            discussion: """
                A newline follows the value. On a terminal, non-printable bytes appear as \\xNN. -w json adds the \
                key's version, for `kv cas --if-version`.

                Examples:
                  flotilla kv get city
                  flotilla kv get --redis-db 0 city
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Flag(help: "Read from any replica. The result is still linearizable.") var followerReads: Bool = false
        @Argument(help: "The key.") var key: ByteArgument

        func run() async throws {
            let client = cluster.makeClient(followerReads: followerReads)
            let stored = redis.database.storedKey(key.bytes)
            if cluster.format == .json {
                let found = try await report { () throws(ClientError) in try await client.record(stored) }
                guard let found else { throw await notFound(client) }
                var object = JSONObject()
                object.setBytes("key", key.bytes)
                object.setBytes("value", found.value)
                object.set("version", found.version)
                if case .time(let time) = found.remaining { object.set("remainingMilliseconds", time.milliseconds) }
                try writeJSON(object)
            } else {
                let value = try await report { () throws(ClientError) in try await client.get(stored) }
                guard let value else { throw await notFound(client) }
                let isShown = StandardOutput.isTerminal
                try StandardOutput.write((isShown ? TerminalText.escape(value, keepsLines: true) : value) + [10])
            }
        }

        private func notFound(_ client: FlotillaClient) async -> ExitCode {
            await cluster.suggestRedisDatabase(for: key.bytes, missedIn: redis.database, client)
            return Exit.notFound
        }
    }

    struct Put: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "put", abstract: "Set a key's value.",
            discussion: """
                Examples:
                  flotilla kv put city Lisbon
                  flotilla kv put --ttl 90s session abc123
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Option(help: "Expire the key after this duration, such as 90s or 1h30m.") var ttl: GoDuration?
        @Argument(help: "The key.") var key: ByteArgument
        @Argument(help: "The value; - reads it from standard input.") var value: ByteArgument

        func validate() throws {
            if let ttl, ttl.value < .milliseconds(1) {
                throw ValidationError("--ttl must be at least 1ms; `kv delete` removes a key.")
            }
        }

        func run() async throws {
            let client = cluster.makeClient()
            let (key, value, lifetime) = (redis.database.storedKey(key.bytes), try value.orStandardInput(), ttl?.value)
            try await report { () throws(ClientError) in
                if let lifetime {
                    try await client.put(key, value, for: lifetime)
                } else {
                    try await client.put(key, value)
                }
            }
            try cluster.confirm("OK", ["ok": true])
        }
    }

    struct Append: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "append", abstract: "Append to a key's value, and print its new length.")
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Argument(help: "The key.") var key: ByteArgument
        @Argument(help: "The bytes to append; - reads them from standard input.") var value: ByteArgument

        func run() async throws {
            let client = cluster.makeClient()
            let (key, value) = (redis.database.storedKey(key.bytes), try value.orStandardInput())
            let length = try await report { () throws(ClientError) in try await client.append(key, value) }
            try cluster.confirm("\(length)", ["length": length])
        }
    }

    struct CompareAndSet: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "cas", abstract: "Compare and set a value; exit code 2 if the comparison fails.",
            discussion:
                """
                The arguments are KEY EXPECTED VALUE. Omit EXPECTED with --absent or --if-version. Omit VALUE \
                with --remove.

                Example:
                  flotilla kv cas city Lisbon Porto
                """
        )
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Option(help: "Expect this version, as printed by `kv get -w json`.")
        var ifVersion: UInt64?
        @Flag(help: "Expect that the key is absent.") var absent = false
        @Flag(help: "Delete the key instead of setting it.") var remove = false
        @Argument(help: "The key.") var key: ByteArgument
        @Argument(help: "The expected value, then the new value.") var values: [ByteArgument] = []

        func validate() throws {
            if absent, ifVersion != nil { throw ValidationError("Give --absent or --if-version, not both.") }
            let wanted = (absent || ifVersion != nil ? 0 : 1) + (remove ? 0 : 1)
            if values.count != wanted {
                throw ValidationError("Give \(wanted) value(s) after the key, not \(values.count).")
            }
        }

        func run() async throws {
            let client = cluster.makeClient()
            let key = redis.database.storedKey(key.bytes)
            let expected = absent ? nil : values.first?.bytes
            let value = remove ? nil : values.last?.bytes
            let succeeded = try await report { () throws(ClientError) in
                if let ifVersion { return try await client.replace(key, version: ifVersion, with: value) }
                return try await client.compareAndSet(key, expected: expected, value: value)
            }
            try cluster.confirm(succeeded ? "OK" : nil, ["succeeded": succeeded])
            guard !succeeded else { return }
            await cluster.suggestRedisDatabase(for: key, missedIn: redis.database, client)
            throw Exit.notFound
        }
    }
}

extension ClusterOptions {
    /// Prints the result of a write, as a line or as JSON.
    func confirm(_ line: String?, _ object: [String: some Encodable]) throws {
        if format == .json { try confirmJSON(object) } else if let line { try StandardOutput.confirm(line) }
    }
}

extension ByteArgument {
    /// What was typed, or for "-" what is on standard input.
    fileprivate func orStandardInput() throws(InputFailure) -> [UInt8] {
        bytes == [UInt8(ascii: "-")] ? try StandardInput.readAll(atMost: Limits.valueBytesMax) : bytes
    }
}
