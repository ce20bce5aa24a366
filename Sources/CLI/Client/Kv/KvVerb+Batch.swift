import ArgumentParser
import Client
import Engines
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

extension KvVerb {
    struct Batch: AsyncParsableCommand, RedisKeyCommand {
        static let configuration = CommandConfiguration(
            commandName: "batch",
            abstract: "Execute operations from standard input and print one result per line.",
            discussion: """
                Operations: get KEY | put KEY VALUE | append KEY VALUE | delete KEY | cas KEY EXPECTED VALUE. \
                VALUE is the rest of the line, without LF or CR LF. A blank line or # comment gets an \
                empty result. Results are printed in input order, but operations may execute in any order unless \
                --in-order is set. Use -w json for values that contain newlines.

                Example:
                  printf 'put a 1\\nget a\\n' | flotilla kv batch --in-order
                """)
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var redis: RedisDatabaseOption
        @Flag(help: "Execute the operations sequentially.") var inOrder = false
        @Flag(help: ArgumentHelp(InputLine.quotingHelp)) var quoted: Bool = false

        private static let runningMax = 256

        /// Each result is written as soon as it and those before it are there: whoever feeds us line by line may
        /// wait for the answer before the next line.
        func run() async throws {
            let client = cluster.makeClient()
            let feed = BatchFeed(runningMax: inOrder ? 1 : Self.runningMax)
            try HostThread.detach(name: "input") {
                feed.read { await carryOut($0, client) }
            }
            var worst = ExitCode.success
            var failure: OutputFailure?
            var missedKey: [UInt8]?
            for await _ in feed.changes {
                let (results, isOver) = feed.take()
                for result in results where result.exitCode != 0 && (worst == .success || worst == Exit.notFound) {
                    worst = ExitCode(result.exitCode)
                }
                missedKey = missedKey ?? results.lazy.compactMap(\.missedKey).first
                let text = try text(results)
                if failure == nil {
                    do throws(OutputFailure) { try StandardOutput.write(text) } catch { failure = error }
                }
                // Writes that nobody would hear of are better not begun.
                if failure != nil || StandardOutput.isReaderGone { feed.stop() }
                if isOver { break }
            }
            let (inputEnd, lines) = feed.ended
            if let failure {
                note("flotilla: executed \(counted(lines, "line")); the remaining input was not read")
                throw failure
            }
            switch inputEnd {
            case .end: break
            case .failed(let failure):
                note("flotilla: \(failure); before that, it executed \(counted(lines, "line"))")
                throw Exit.failed
            case nil:
                note(
                    """
                    flotilla: standard output was closed; executed \(counted(lines, "line")), and the remaining input \
                    was not read
                    """)
                throw Exit.failed
            }
            if let missedKey { await cluster.suggestRedisDatabase(for: missedKey, missedIn: redis.database, client) }
            if worst != .success { throw worst }
        }

        private func text(_ results: [BatchResult]) throws -> [UInt8] {
            let isShown = StandardOutput.isTerminal
            var text: [UInt8] = []
            for result in results {
                if cluster.format == .json {
                    text += try jsonText(Self.object(result), isPretty: false).utf8
                } else {
                    let line = Self.line(result.outcome)
                    text += isShown ? TerminalText.escape(line) : line
                    text.append(10)
                }
            }
            return text
        }

        private static func line(_ outcome: BatchResult.Outcome) -> [UInt8] {
            switch outcome {
            case .value(let value): value
            case .length(let length): Array("\(length)".utf8)
            case .blank: []
            case .done: Array("OK".utf8)
            case .absent: Array("(absent)".utf8)
            case .unequal: Array("(compare failed)".utf8)
            case .error(let sentence): Array("error: \(sentence)".utf8)
            }
        }

        private static func object(_ result: BatchResult) -> JSONObject {
            var object = JSONObject()
            switch result.outcome {
            case .value(let value): object.setBytes("value", value)
            case .length(let length): object.set("length", length)
            case .done, .blank: break
            case .absent: object.set("absent", true)
            case .unequal: object.set("succeeded", false)
            case .error(let sentence): object.set("error", sentence)
            }
            object.set("exitCode", result.exitCode)
            return object
        }

        private func carryOut(_ line: LineSplitter.Line, _ client: FlotillaClient) async -> BatchResult {
            guard case .whole(let bytes) = line else {
                return BatchResult(
                    outcome: .error("the line exceeds the maximum key and value size"), exitCode: Exit.usage.rawValue)
            }
            let operation: BatchOperation?
            do throws(BatchOperation.Mistake) {
                operation = try BatchOperation(bytes, isQuoted: quoted, database: redis.database)
            } catch {
                return BatchResult(outcome: .error(error.sentence), exitCode: Exit.usage.rawValue)
            }
            guard let operation else { return BatchResult(outcome: .blank, exitCode: 0) }
            do throws(ClientError) {
                let outcome = try await Self.carryOut(operation, client)
                let isThere =
                    switch outcome {
                    case .absent, .unequal: false
                    default: true
                    }
                return BatchResult(
                    outcome: outcome, exitCode: isThere ? 0 : Exit.notFound.rawValue,
                    missedKey: isThere ? nil : operation.key)
            } catch {
                return BatchResult(outcome: .error(error.message), exitCode: error.exitCode.rawValue)
            }
        }

        private static func carryOut(
            _ operation: BatchOperation, _ client: FlotillaClient
        ) async throws(ClientError) -> BatchResult.Outcome {
            switch operation {
            case .get(let key):
                guard let value = try await client.get(key) else { return .absent }
                return .value(value)
            case .put(let key, let value):
                try await client.put(key, value)
                return .done
            case .append(let key, let value): return .length(try await client.append(key, value))
            case .delete(let key): return try await client.delete(key) ? .done : .absent
            case .compareAndSet(let key, let expected, let value):
                return try await client.compareAndSet(key, expected: expected, value: value) ? .done : .unequal
            }
        }
    }
}
