import ArgumentParser
import Client
import FlotillaCommandSupport
internal import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
import Glibc
internal import Keyspace
import Synchronization

struct WatchCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "watch", abstract: "Print the changes of a key or a prefix.",
        discussion: """
            Each line has the type (put, delete or expire), the key and the value, separated by tabs. -w json adds the \
            version, and a token for --from. The exit code is 2 if the changes after a token are no longer available, \
            and 69 if the watch cannot start.

            A running watch resumes after an outage of any length. With --timeout, it exits 69 after an outage of that \
            length instead.

            Example:
              flotilla kv watch --prefix services/ --initial -w json
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Watch all keys with this prefix, which may be empty.") var prefix: ByteArgument?
    @Option(help: ArgumentHelp("Resume after the line that had this token.", valueName: "token")) var from: String?
    @Flag(help: "Print the current keys first. Ignored with --from.") var initial: Bool = false
    @Flag(help: "Also print progress lines, which give an idle watch a recent token.") var progress: Bool =
        false
    @Argument(help: "The key to watch.") var key: ByteArgument?

    func validate() throws {
        if (key == nil) == (prefix == nil) { throw ValidationError("Give either a key or --prefix.") }
        if let from, WatchToken(from) == nil { throw ValidationError("--from: \(WatchToken.syntaxError).") }
    }

    func run() async throws {
        let (client, name) = (cluster.makeClient(), (key ?? prefix)?.bytes ?? [])
        let target = WatchTarget(redis.database.storedKey(name), isPrefix: key == nil)
        let hint = Task {
            await cluster.suggestRedisDatabase(for: name, isPrefix: key == nil, missedIn: redis.database, client)
        }
        defer { hint.cancel() }
        var (token, isCaughtUp) = (from.flatMap(WatchToken.init), false)
        let outage = OutageNotes()
        while true {
            var updates = token.map { client.watch(target, from: $0) } ?? client.watch(target, initial: initial)
            updates.onRetry = { outage.begin(because: $0) }
            do {
                for try await update in updates {
                    outage.end()
                    try print(update, after: token ?? update.token)
                    let catchesUp = update.isCaughtUp && !exchange(&isCaughtUp, with: true)
                    if progress, update.events.isEmpty || catchesUp { try printProgress(update) }
                    if catchesUp { note("flotilla: watching") }
                    guard !Self.isPipeClosed else { return }
                    token = update.token
                }
                return
            } catch let error as WatchExpiredError {
                note("flotilla: \(error)")
                throw Exit.notFound
            } catch var error as ClientError where error.code == .unavailable {
                guard outage.hasStarted, !Self.hasTimeout else {
                    if let token { error.message += "; to continue after the last line, add --from \(token)" }
                    throw error
                }
                guard !Self.isPipeClosed else { return }
                try await Task.sleep(for: .milliseconds(200))
            }
        }
    }

    /// The parsed options cannot tell the default from a given value.
    private static var hasTimeout: Bool {
        CommandLine.arguments.prefix { $0 != "--" }.contains { $0 == "--timeout" || $0.hasPrefix("--timeout=") }
    }

    /// An idle watch writes nothing, so no write would report it.
    private static var isPipeClosed: Bool {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        return StandardOutput.isReaderGone || poll(&output, 1, 0) > 0
    }

    private func print(_ update: WatchUpdate, after previous: WatchToken) throws {
        var (text, token) = ([UInt8](), previous)
        let isTerminal = StandardOutput.isTerminal
        for (index, event) in update.events.enumerated() {
            if cluster.format == .json {
                if index == update.events.count - 1 { token = update.token } else { token.advance(past: event) }
                text += try jsonText(object(event, token), isPretty: false).utf8
            } else {
                let fields = [
                    Array(event.kind.rawValue.utf8), redis.database.clientKey(event.key),
                    event.collection.map { Array("(\($0))".utf8) } ?? event.value,
                ]
                text += fields.prefix(event.kind == .put ? 3 : 2).map { isTerminal ? TerminalText.escape($0) : $0 }
                    .joined(separator: [9])
                text.append(10)
            }
        }
        try StandardOutput.write(text)
    }

    private func printProgress(_ update: WatchUpdate) throws {
        guard cluster.format == .json else { return try StandardOutput.writeLine("progress\t\(update.token)") }
        var object = JSONObject()
        object.set("type", "progress")
        object.set("token", update.token.description)
        object.set("caughtUp", update.isCaughtUp)
        try writeJSON(object, isPretty: false)
    }

    private func object(_ event: WatchEvent, _ token: WatchToken) -> JSONObject {
        var object = JSONObject()
        object.set("type", event.kind.rawValue)
        object.setBytes("key", redis.database.clientKey(event.key))
        if event.kind == .put, event.collection == nil {
            object.setBytes("value", event.value)
        } else {
            object.set("value", String?.none)
        }
        object.set("version", event.version)
        object.set("token", token.description)
        if let collection = event.collection { object.set("collection", collection) }
        if event.isInitial { object.set("initial", true) }
        return object
    }
}

/// Reports each interruption of a running watch once, and its end.
private final class OutageNotes: Sendable {
    private enum State { case starting, running, interrupted }

    private let state: Mutex<State> = Mutex(.starting)

    var hasStarted: Bool { state.withLock { $0 != .starting } }

    func begin(because reason: String) {
        guard state.withLock({ $0 != .starting && exchange(&$0, with: .interrupted) == .running }) else { return }
        note("flotilla: the watch is interrupted, and will resume: \(reason)")
    }

    func end() {
        if state.withLock({ exchange(&$0, with: .running) }) == .interrupted { note("flotilla: the watch has resumed") }
    }
}
