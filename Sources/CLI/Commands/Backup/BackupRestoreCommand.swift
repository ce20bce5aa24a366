import ArgumentParser
import Client
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaDataModel
import FlotillaHost
import FlotillaInspect
import FlotillaInspectCommands
internal import FlotillaOperations
import FlotillaPlacement
internal import FlotillaSystem
import FlotillaTransfer
import FoundationEssentials
internal import Keyspace

struct BackupRestoreCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "restore", abstract: "Bring keys from a backup back into the running cluster.",
        discussion: """
            The default is the newest backup. It deletes no key, and overwrites none without --existing overwrite. To \
            repeat an interrupted restore, name its backup, because a newer one may exist by then. To \
            restore a lost cluster, use `flotilla init --from`.

            Examples:
              flotilla backup restore --redis-db 0 --dry-run
              flotilla backup restore --redis-db 0 --at "10m ago"
              flotilla backup restore --only-prefix users/ --prefix old/
            """)

    private struct Output: Encodable {
        let location: BackupLocation
        let dryRun: Bool
        /// The selected keys of the backup. The next four fields add up to it.
        let keys: UInt64
        let restored: UInt64
        let kept: UInt64
        let expired: UInt64
        /// Known only in a dry run. Otherwise they count as restored.
        let overwritten: UInt64?
    }

    private enum Outcome: Codable {
        case restored(IntoSummary)
        case unreadable(cause: String)
        indirect case replayed(Outcome, notes: [String])
    }

    @OptionGroup var place: BackupLocationArgument
    @OptionGroup var time: RestorePointOption
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Restore only keys with this prefix (\\xNN escapes a byte).") var onlyPrefix: String?
    @OptionGroup var shards: ShardSelectionOptions
    @Option(help: "Prefix to add to every key. A Redis key stays in its database.") var prefix: String?
    @Option(help: "How to treat existing keys: keep or overwrite.") var existing: ExistingKeys = .keep
    @Flag(help: "Print what would be restored, and write nothing.") var dryRun: Bool = false
    @Option(help: "Rate limit in keys per second, 0.1 to 1000000000.") var rate: Double?
    @Flag(help: .private) var onHost: Bool = false
    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        if let rate { try require("--rate", rate, in: 0.1...1e9, "keys per second") }
        // An empty shell variable must not select every key.
        if onlyPrefix == "" || prefix == "" { throw ValidationError("--only-prefix and --prefix cannot be empty.") }
    }

    private var selection: BackupTask.KeyRestore {
        var selection = BackupTask.KeyRestore()
        selection.onlyPrefix = redis.database.storedKey(BytesText.parse(ArgumentText.bytes(of: onlyPrefix ?? "")))
        selection.prefix = BytesText.parse(ArgumentText.bytes(of: prefix ?? ""))
        (selection.overwrites, selection.isDryRun, selection.rate) = (existing == .overwrite, dryRun, rate)
        return selection
    }

    func run() async throws {
        if onHost, let location = try place.value { return try await writeJSON(restore(location)) }
        let finder = try await BackupFinder(place.value, cluster.probe)
        if let point = time.at { return try await restore(to: point, finder) }
        let found = try finder.newest()
        let location = found.backup.location
        note(
            "\(dryRun ? "reading" : "restoring") \(location)"
                + (found.backup.startedAtMs.map { ", taken at \(timeText($0))" } ?? ""))
        if found.backup.receipt.consistent == false {
            note("warning: the backup is inconsistent: \(ArchiveManifest.inconsistencyWarning)")
        }
        try await report(restore(found, finder), of: found, finder)
    }

    /// The newest backup only tells where the log is. The replay chooses its own base.
    private func restore(to point: RestorePoint, _ finder: BackupFinder) async throws {
        var found = try finder.newest(mayBeMissing: true)
        if found.backup.location != finder.location {
            found.backup = StoredBackup(location: try found.backup.location.parent())
        }
        note("replaying the log to \(point.text)")
        try await report(restore(found, finder), of: found, finder)
    }

    private func report(_ outcome: Outcome, of found: BackupFinder.Found, _ finder: BackupFinder) async throws {
        let location = found.backup.location
        switch outcome {
        case .replayed(let outcome, let notes):
            for text in notes { note(TerminalText.line(text)) }
            try await report(outcome, of: found, finder)
        case .restored(let summary):
            if summary.keys == 0, !selection.onlyPrefix.isEmpty { throw noMatch(in: location, finder.registry) }
            if skipsRedisKeys(finder.registry) { note("--only-prefix selects Redis keys only with --redis-db N") }
            try write(summary, of: location)
        case .unreadable(let cause):
            // The fault may be in a downloaded copy, so the target is read again.
            guard time.at == nil, let damage = try await finder.verify(found).damage else {
                throw BackupError(TerminalText.line(cause))
            }
            note(
                TerminalText.line(
                    "flotilla: the backup is damaged: \(damage); name another one from `flotilla backup list`"))
            throw Exit.notFound
        }
    }

    private func skipsRedisKeys(_ registry: HostRegistry?) -> Bool {
        registry?.settings.redisMode == .standalone && onlyPrefix != nil && !redis.database.isStandalone
            && onlyPrefix?.hasPrefix("{db") != true
    }

    private func noMatch(in location: BackupLocation, _ registry: HostRegistry?) -> BackupError {
        var text = "\(location) has no key"
        if let onlyPrefix { text += " with the prefix \"\(TerminalText.line(onlyPrefix))\"" }
        if redis.database.isStandalone { text += " in Redis database \(redis.database.number)" }
        if shards.selection != .all { return BackupError("\(text) in the selected shards; select more of them") }
        return BackupError(
            "\(text); \(skipsRedisKeys(registry) ? "add --redis-db N for Redis keys, or " : "")"
                + (time.at == nil ? "name an earlier backup from `flotilla backup list`" : "give another time"))
    }

    private func restore(_ found: BackupFinder.Found, _ finder: BackupFinder) async throws -> Outcome {
        guard let host = found.host else {
            let lease = ReaderLease.takeOrWarn(on: found.backup.location.description)
            defer { lease?.end() }
            return try await restore(found.backup.location)
        }
        let advice =
            dryRun
            ? "nothing was written"
            : "some keys may be restored, so repeat the command with the location \(found.backup.location)"
        // The host stops when the connection closes.
        let signals = SignalWatch { number in
            note("flotilla: interrupted; \(advice)")
            Self.exit(withError: ExitCode(128 + number))
        }
        defer { signals.end() }
        do {
            let action: BackupTask.Action =
                time.at == nil && shards.selection == .all
                ? .restore(selection) : .restorePart(selection, time.at, shards.selection)
            let json = try await finder.run(action, on: host, at: found.backup.location).restored ?? ""
            return try JSONDecoder().decode(Outcome.self, from: Data(json.utf8))
        } catch let error as ClientError where error.code == .unavailable && !dryRun {
            throw ClientError(.outcomeUnknown, "\(error.message); \(advice)")
        }
    }

    private func restore(_ location: BackupLocation) async throws -> Outcome {
        guard let point = time.at else { return try await restore(LocalArchive(location.description)) }
        let staging = BackupStaging()
        let signals = SignalWatch { number in
            note("flotilla: interrupted; repeat the command to restore the remaining keys")
            ReaderLease.endAll()
            // The replay is still running, so nothing may delay the exit.
            staging.abandon()
            ProcessEnd.now(128 + number)
        }
        defer { signals.end() }
        let archive = try LocalArchive(location.description, at: point, in: staging, takesLease: true)
        return .replayed(try await restore(archive), notes: archive.notes)
    }

    private func restore(_ archive: LocalArchive) async throws -> Outcome {
        let selection = selection
        defer { withExtendedLifetime(archive) {} }
        var request = IntoRequest(
            archive: archive.path, prefix: selection.prefix, onlyPrefix: selection.onlyPrefix, rate: rate,
            progressPath: nil)
        (request.existing, request.keepsDatabases, request.isDryRun) = (existing, true, dryRun)
        (request.selection, request.requiresMatch) = (shards.selection, false)
        let destination = LiveCluster(endpoints: cluster.addresses, security: cluster.security)
        do { return .restored(try await IntoRun(request: request, destination: destination).run()) } catch {
            if case .file = error.cause { return .unreadable(cause: archive.describe(error.sentence)) }
            guard error.cause != .failed else { throw BackupError(archive.describe(error.sentence)) }
            note("flotilla: \(archive.describe(error.sentence))")
            throw ExitCode(error.exitCode)
        }
    }

    private func write(_ summary: IntoSummary, of location: BackupLocation) throws {
        let overwrites = dryRun && existing == .overwrite
        let output = Output(
            location: location, dryRun: dryRun, keys: summary.keys,
            restored: summary.keys - summary.kept - summary.expired, kept: overwrites ? 0 : summary.kept,
            expired: summary.expired, overwritten: overwrites ? summary.kept : nil)
        if summary.keys == 0 {
            note(
                "the backup has no keys\(shards.selection == .all ? "" : " in these shards"); `flotilla backup list` shows earlier backups"
            )
        }
        if cluster.format == .json { return try confirmJSON(output) }
        var text = "\(dryRun ? "would restore" : "restored") \(output.restored) of \(counted(output.keys, "key"))"
        if let count = output.overwritten { text += ", and overwrite \(count)" }
        if output.kept > 0 { text += "; kept \(counted(output.kept, "existing key")) (see --existing)" }
        if output.expired > 0 { text += "; skipped \(counted(output.expired, "expired key"))" }
        try StandardOutput.confirm(text)
    }
}
