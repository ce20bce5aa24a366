package import ArgumentParser
import Client
import FlotillaCommandSupport
internal import Keyspace

package struct KvVerb: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "kv", abstract: "Read and write keys.",
        discussion: """
            Keys and values are arbitrary bytes. If one starts with a dash, put -- before the arguments: flotilla \
            kv put -- KEY -5
            """,
        subcommands: [
            Get.self, Put.self, Append.self, Delete.self, CompareAndSet.self, Scan.self, Batch.self, Txn.self,
            TTL.self, WatchCommand.self, ExportCommand.self, ImportCommand.self, HotKeys.self, Sessions.self,
        ])

    package init() {}

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "get", abstract: "Print a key's value; exit code 2 if the key is absent.",
            discussion: """
                A newline follows the value. On a terminal, non-printable bytes appear as \\xNN. -w json adds the \
                key's version, for `kv cas --if-version`.

                Example:
                  flotilla kv get city
                """)
        @OptionGroup var cluster: ClusterOptions
        @Flag(help: "Read from any replica. The result is still linearizable.") var followerReads: Bool = false
        @Argument var key: ByteArgument

        func run() async throws {
            let client = cluster.makeClient(followerReads: followerReads)
            let key = key.bytes
            if cluster.format == .json {
                let found = try await report { () throws(ClientError) in try await client.record(key) }
                guard let found else { throw Exit.notFound }
                var object = JSONObject()
                object.setBytes("key", key)
                object.setBytes("value", found.value)
                object.set("version", found.version)
                if case .time(let time) = found.remaining { object.set("remainingMilliseconds", time.milliseconds) }
                try writeJSON(object)
            } else {
                let value = try await report { () throws(ClientError) in try await client.get(key) }
                guard let value else { throw Exit.notFound }
                let isShown = StandardOutput.isTerminal
                try StandardOutput.write((isShown ? TerminalText.escape(value, keepsLines: true) : value) + [10])
            }
        }
    }

    struct Put: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "put", abstract: "Set a key's value.",
            discussion: """
                Examples:
                  flotilla kv put city Lisbon
                  flotilla kv put --ttl 90s session abc123
                """)
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "Expire the key after this duration, such as 90s or 1h30m.") var ttl: GoDuration?
        @Argument var key: ByteArgument
        @Argument(help: "The value; - reads it from standard input.") var value: ByteArgument

        func validate() throws {
            if let ttl, ttl.value < .milliseconds(1) {
                throw ValidationError("--ttl takes 1ms at least; `kv delete` removes a key.")
            }
        }

        func run() async throws {
            let client = cluster.makeClient()
            let (key, value, lifetime) = (key.bytes, try value.orStandardInput(), ttl?.value)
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

    struct Append: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "append", abstract: "Append to the value of a key; prints its new length.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var key: ByteArgument
        @Argument(help: "The bytes to append; - reads them from standard input.") var value: ByteArgument

        func run() async throws {
            let client = cluster.makeClient()
            let (key, value) = (key.bytes, try value.orStandardInput())
            let length = try await report { () throws(ClientError) in try await client.append(key, value) }
            try cluster.confirm("\(length)", ["length": length])
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a key; exit code 2 if it was absent.")
        @OptionGroup var cluster: ClusterOptions
        @Argument var key: ByteArgument

        func run() async throws {
            let client = cluster.makeClient()
            let key = key.bytes
            let existed = try await report { () throws(ClientError) in try await client.delete(key) }
            try cluster.confirm(existed ? "OK" : nil, ["existed": existed])
            if !existed { throw Exit.notFound }
        }
    }

    struct CompareAndSet: AsyncParsableCommand {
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
        @Option(help: "Expect this version, as printed by `kv get -w json`.")
        var ifVersion: UInt64?
        @Flag(help: "Expect that the key is absent.") var absent = false
        @Flag(help: "Delete the key instead of setting it.") var remove = false
        @Argument var key: ByteArgument
        @Argument var values: [ByteArgument] = []

        func validate() throws {
            if absent, ifVersion != nil { throw ValidationError("Give --absent or --if-version, not both.") }
            let wanted = (absent || ifVersion != nil ? 0 : 1) + (remove ? 0 : 1)
            if values.count != wanted {
                throw ValidationError("Give \(wanted) value(s) after the key, not \(values.count).")
            }
        }

        func run() async throws {
            let client = cluster.makeClient()
            let key = key.bytes
            let expected = absent ? nil : values.first?.bytes
            let value = remove ? nil : values.last?.bytes
            let succeeded = try await report { () throws(ClientError) in
                if let ifVersion { return try await client.replace(key, version: ifVersion, with: value) }
                return try await client.compareAndSet(key, expected: expected, value: value)
            }
            try cluster.confirm(succeeded ? "OK" : nil, ["succeeded": succeeded])
            if !succeeded { throw Exit.notFound }
        }
    }
}

extension ClusterOptions {
    /// Says what a write came to: a line for people, if there is one, or JSON.
    fileprivate func confirm(_ line: String?, _ object: [String: some Encodable]) throws {
        if format == .json { try confirmJSON(object) } else if let line { try StandardOutput.confirm(line) }
    }
}

extension ByteArgument {
    /// What was typed, or for "-" what is on standard input.
    fileprivate func orStandardInput() throws(InputFailure) -> [UInt8] {
        bytes == [UInt8(ascii: "-")] ? try StandardInput.readAll(atMost: Limits.valueBytesMax) : bytes
    }
}
