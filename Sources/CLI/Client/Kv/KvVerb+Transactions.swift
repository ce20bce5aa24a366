import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

extension KvVerb {
    struct Txn: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "txn",
            abstract: "Execute a transaction from standard input; exit code 2 if it aborts.",
            discussion: """
                One condition or step per line. The last argument is the rest of the line.
                  if KEY VALUE | if-absent KEY | if-present KEY | if-version KEY VERSION
                  get KEY | put KEY VALUE | append KEY VALUE | delete KEY | add KEY NUMBER
                  rename KEY OTHER | copy KEY OTHER
                  list PREFIX | delete-all PREFIX | delete-range FIRST END
                  put-for TTL KEY VALUE | keep-for TTL KEY | keep KEY

                The transaction is atomic and prints one result per step. All keys must be in one slot: give them \
                the same {tag}, which prefixes and ranges must include too. With --redis-db, no tag is needed. A step on \
                a prefix or range covers at most 4096 keys. keep-for sets a TTL, such as 90s or 1h30m; keep removes \
                it. Blank lines and lines starting with # are ignored.

                Example:
                  printf 'add {ann}cash -5\\nadd {ann}spent 5\\n' | flotilla kv txn
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Flag(help: ArgumentHelp(InputLine.quotingHelp)) var quoted: Bool = false

        func run() async throws {
            let lines = try StandardInput.readAll(atMost: Limits.requestBytesMax)
            guard lines.count <= Limits.requestBytesMax else {
                note("flotilla: there are more than \(Limits.requestBytesMax) bytes on standard input")
                throw Exit.usage
            }
            let text: TransactionText
            do throws(TransactionText.Mistake) {
                text = try TransactionText(lines, isQuoted: quoted, database: redis.database)
            } catch {
                note("flotilla: \(error.sentence)")
                throw Exit.usage
            }
            let client = cluster.makeClient()
            let outcome = try await report { () throws(ClientError) in try await client.transact(text.transaction) }
            let obstacle = Self.obstacle(outcome, text)
            let incomplete: [Int] = await text.reportIncompleteSteps(of: outcome, client)
            if cluster.format == .json {
                var object = JSONObject()
                object.set("succeeded", obstacle == nil)
                if !incomplete.isEmpty { object.set("incompleteLines", incomplete) }
                if let obstacle { object.set("error", obstacle) }
                object.set("results", obstacle == nil ? outcome.answers.map { self.object($0, outcome.time) } : [])
                try obstacle == nil ? confirmJSON(object) : writeJSON(object)
            } else if obstacle == nil {
                let isShown = StandardOutput.isTerminal
                for answer in outcome.answers {
                    let line = self.line(answer)
                    try StandardOutput.confirm((isShown ? TerminalText.escape(line, keepsLines: true) : line) + [10])
                }
            }
            let missed = zip(text.transaction.steps, outcome.answers).first { $1 == .absent }?.0.key
            if let key = missed ?? (obstacle == nil ? nil : text.transaction.guards.first?.key) {
                await cluster.suggestRedisDatabase(for: key, missedIn: redis.database, client)
            }
            guard let obstacle else { return }
            if cluster.format != .json { note("flotilla: nothing was done: \(obstacle)") }
            throw Exit.notFound
        }

        /// Why nothing was done; `nil`: all was.
        private static func obstacle(_ outcome: KvOutcome, _ text: TransactionText) -> String? {
            if outcome.isCarriedOut { return nil }
            // A retry may hear only that nothing was done.
            guard let last = outcome.answers.last else { return "a precondition failed" }
            let action = text.transaction.steps[outcome.answers.count - 1].action
            var takesDecimals = false
            if case .addDecimal = action { takesDecimals = true }
            let why =
                switch last {
                case .refused(.notANumber) where takesDecimals: "the value is not a number"
                case .refused(.notANumber): "the value is not a 64-bit integer"
                case .refused(.overflow): "the sum is too large"
                case .refused(.tooLong): "the value would have more than \(Limits.valueBytesMax) bytes"
                default: "there is no such key"
                }
            return "line \(text.lines[outcome.answers.count - 1]): \(why)"
        }

        private func line(_ answer: KeyAnswer) -> [UInt8] {
            switch answer {
            case .absent: Array("(absent)".utf8)
            case .value(let value, _, _): value
            case .done, .refused: Array("OK".utf8)
            case .length(let length): Array("\(length)".utf8)
            case .number(let number): Array("\(number)".utf8)
            case .pairs(let pairs):
                Array(pairs.map { redis.database.clientKey($0.key) + [0x20] + $0.value }.joined(separator: [10]))
            }
        }

        private func object(_ answer: KeyAnswer, _ time: UInt64) -> JSONObject {
            var object = JSONObject()
            switch answer {
            case .absent: object.set("absent", true)
            case .value(let value, let end, let version):
                object.setBytes("value", value)
                object.set("version", version)
                if let end { object.set("remainingMilliseconds", end - min(end, time)) }
            case .done(let isDone): object.set("changed", isDone)
            case .length(let length): object.set("length", length)
            case .number(let number): object.set("number", number)
            case .pairs(let pairs):
                object.set(
                    "pairs",
                    pairs.map { pair in
                        var row = JSONObject()
                        row.setBytes("key", redis.database.clientKey(pair.key))
                        row.setBytes("value", pair.value)
                        return row
                    })
            case .refused: break
            }
            return object
        }
    }

    struct TTL: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "ttl", abstract: "Print a key's remaining TTL in seconds; exit code 2 if the key is absent.",
            discussion: """
                For a key that never expires, it prints "no expiry". --set and --remove change the TTL first.

                Example:
                  flotilla kv ttl session --set 1h
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Option(help: "Expire the key after this duration, such as 90s or 1h30m.") var set: GoDuration?
        @Flag(help: "Remove the key's TTL.") var remove = false
        @Argument(help: "The key.") var key: ByteArgument

        func validate() throws {
            if remove, set != nil { throw ValidationError("Give --set or --remove, not both.") }
        }

        func run() async throws {
            let client = cluster.makeClient()
            let key = redis.database.storedKey(key.bytes)
            let (time, isChanged) = (set?.value, remove || set != nil)
            let remaining = try await report { () throws(ClientError) in
                try await isChanged ? client.limit(key, to: time) : client.remaining(key)
            }
            guard let remaining else {
                await cluster.suggestRedisDatabase(for: key, missedIn: redis.database, client)
                throw Exit.notFound
            }
            if cluster.format == .json {
                var object = JSONObject()
                object.setBytes("key", self.key.bytes)
                if case .time(let time) = remaining { object.set("remainingMilliseconds", time.milliseconds) }
                try isChanged ? confirmJSON(object) : writeJSON(object)
            } else {
                let line = Array("\(Self.text(remaining))\n".utf8)
                try isChanged ? StandardOutput.confirm(line) : StandardOutput.write(line)
            }
        }

        private static func text(_ remaining: FlotillaClient.Remaining) -> String {
            guard case .time(let time) = remaining else { return "no expiry" }
            let milliseconds = time.milliseconds
            let fraction = String(milliseconds % 1_000 + 1_000).dropFirst()
            return "\(milliseconds / 1_000).\(fraction)"
        }
    }
}
