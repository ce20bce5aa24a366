import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

extension KvVerb {
    struct Scan: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "scan", abstract: "Print keys and values from all shards in key order.",
            discussion: """
                Each line has a key, a tab and a value. On a terminal, non-printable bytes appear as \\xNN. Use \
                -w json if the data contains tabs or newlines. --prefix can be combined with --start and --end. \
                A Redis collection shows its type, such as (hash), instead of a value.

                Example:
                  flotilla kv scan --prefix user: --limit 10
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Flag(help: "Read from any replica. The result is still linearizable.") var followerReads: Bool = false
        @Option(help: "Start at this key.") var start = ByteArgument()
        @Option(help: "Stop before this key (default: no bound).") var end = ByteArgument()
        @Option(help: "Only keys with this prefix.") var prefix = ByteArgument()
        @Option(help: "Maximum number of keys, at least 0 (default: 1000).")
        var limit: Int?
        @Flag(help: "Print keys only.") var keysOnly = false

        private static let limitUsual = 1_000
        private static let pieceBytes = 1 << 20

        func validate() throws {
            if let limit { try require("--limit", limit, atLeast: 0) }
        }

        func run() async throws {
            let range = redis.database.storedRange(start: start.bytes, end: end.bytes, prefix: prefix.bytes)
            if range.isEmpty || limit == 0 { return try write([]) }
            if let limit { return try await print(range, limit) }
            // One more than is printed says whether there are more.
            let asked = limit ?? Self.limitUsual + 1
            let client = cluster.makeClient(followerReads: followerReads)
            var pairs: [KvPair] = []
            try await report { () throws(ClientError) in
                try await client.scanRecords(start: range.start, end: range.end, limit: asked, keysOnly: keysOnly) {
                    pairs += $0
                    return true
                }
            }
            let isCut = limit == nil && pairs.count > Self.limitUsual
            if isCut { pairs.removeLast() }
            try write(pairs)
            if pairs.isEmpty { await suggestRedisDatabase(client) }
            if isCut {
                note("flotilla: there are more keys than these \(Self.limitUsual); raise --limit to see them")
            }
        }

        /// As they come: there may be more than fit into memory.
        private func print(_ range: ScanRange, _ limit: Int) async throws {
            let client = cluster.makeClient(followerReads: followerReads)
            var failure: (any Error)?
            var isFirst: Bool = true
            try await report { () throws(ClientError) in
                try await client.scanRecords(start: range.start, end: range.end, limit: limit, keysOnly: keysOnly) {
                    pairs in
                    do { try cluster.format == .json ? writeElements(pairs, isFirst: isFirst) : write(pairs) } catch {
                        failure = error
                    }
                    isFirst = false
                    return failure == nil && !StandardOutput.isReaderGone
                }
            }
            if let failure { throw failure }
            if cluster.format == .json { try isFirst ? write([]) : StandardOutput.write("\n]\n") }
            if isFirst { await suggestRedisDatabase(client) }
        }

        private func suggestRedisDatabase(_ client: FlotillaClient) async {
            await cluster.suggestRedisDatabase(for: prefix.bytes, isPrefix: true, missedIn: redis.database, client)
        }

        /// Continues a JSON array.
        private func writeElements(_ pairs: [KvPair], isFirst: Bool) throws {
            let elements: String.UTF8View.SubSequence = try jsonText(pairs.map(object)).utf8.dropFirst().dropLast(
                "\n]\n".count)
            try StandardOutput.write([UInt8(ascii: isFirst ? "[" : ",")] + elements)
        }

        private func object(_ pair: KvPair) -> JSONObject {
            var object: JSONObject = JSONObject()
            object.setBytes("key", redis.database.clientKey(pair.key))
            if let type = pair.type { object.set("type", type) }
            if !keysOnly { object.setBytes("value", pair.value) }
            return object
        }

        private func write(_ pairs: [KvPair]) throws {
            if cluster.format == .json { return try writeJSON(pairs.map(object)) }
            let isShown = StandardOutput.isTerminal
            var text: [UInt8] = []
            for pair in pairs {
                let key = redis.database.clientKey(pair.key)
                text += isShown ? TerminalText.escape(key) : key
                if !keysOnly {
                    text.append(9)
                    if let type = pair.type { text += "(\(type))".utf8 }
                    text += isShown ? TerminalText.escape(pair.value) : pair.value
                }
                text.append(10)
                guard text.count >= Self.pieceBytes else { continue }
                try StandardOutput.write(text)
                text.removeAll(keepingCapacity: true)
            }
            try StandardOutput.write(text)
        }
    }
}
