public import ArgumentParser
internal import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import Keyspace

/// `flotilla snapshot log`.
public struct LogCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "log", abstract: "List the writes in an archived log, or the entries of a replica's Raft log.",
        discussion: """
            Give a write's position to --at, to get the state just before it. A listed write may have had no effect, \
            for example because its condition failed. For a replica's directory, it prints every entry unless an \
            option selects writes.

            Example:
              flotilla snapshot log /var/backups/flotilla --command flushall --since "1h ago"
            """)

    @Argument(
        help: "The target of a continuous schedule, or a stopped replica's directory; a path or an s3:// URL.",
        transform: LocalArchive.argument)
    var path: String
    @OptionGroup var writes: WriteOptions
    @Option(help: "Start at this log index.") var from: UInt64 = 0
    @Option(help: "Stop after this log index (default: the end of the log).") var to: UInt64?
    @Option(help: "Only this group.") var group: GroupID?
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    public init() {}

    public func validate() throws {
        if let to, from > to { throw ValidationError("--from \(from) is greater than --to \(to).") }
        _ = try writes.filter(hex)
    }

    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        var listing = try WriteListing(self, worker)
        if let times = writes.timesText { worker.note("flotilla: listing the writes \(times)") }
        if LocalArchive.isRemote(path) || LocalArchive.isTarget(path) {
            do {
                return try listing.print(ArchivedLog.open(path, BackupStaging(), heartbeat: worker.heartbeat))
            } catch let error
                as BackupError
            {
                throw Failure(error.description)
            }
        }
        let store = try worker.open(path)
        let groups = try store.groups(group)
        guard groups.count < 2 else {
            let gids = groups.map { "\($0.gid)" }.joined(separator: ", ")
            throw Failure("\(path) holds several groups; choose one with --group: \(gids)")
        }
        guard let group = groups.first else { throw Failure("\(path) holds no group") }
        if writes.isGiven, !store.isSealed { return try listing.print(group, shardCount: store.shardCount()) }
        var isFirst = true
        var failure: (any Error)?
        try EntryReport.scan(group, from: from, through: to ?? .max, worker.progress) { entry in
            do {
                if isFirst, !format.isJSON { try worker.output.write("INDEX\tTERM\tSTAMP\tACTION\tWHAT\n") }
                isFirst = false
                try worker.output.write(format.isJSON ? JSONText.line(entry) : line(entry))
            } catch { failure = error }
            return failure == nil
        }
        if let failure { throw failure }
        if isFirst {
            let end = to.map { "to \($0)" } ?? "on"
            worker.note("flotilla: the log of \(group.title) has no entry from \(from) \(end)")
        }
    }

    private func line(_ entry: EntryReport) -> String {
        var what: [String] = []
        if let key = entry.key { what.append(hex.text(key)) }
        if let bytes = entry.valueBytes { what.append("\(bytes) bytes") }
        if let shard = entry.shard { what.append("shard \(shard)") }
        if let epoch = entry.epoch { what.append("epoch \(epoch)") }
        if let session = entry.session { what.append("session \(session) #\(entry.sequence.map { "\($0)" } ?? "?")") }
        if let detail = entry.detail { what.append(detail) }
        let stamp = entry.stampMs == 0 ? "-" : StoreText.time(entry.stampMs)
        return "\(entry.index)\t\(entry.term)\t\(stamp)\t\(entry.action)\t\(what.joined(separator: ", "))\n"
    }
}
