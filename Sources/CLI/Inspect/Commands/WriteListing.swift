internal import ArgumentParser
internal import Engines
internal import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// The options with which `snapshot log` selects writes.
struct WriteOptions: ParsableArguments {
    @Option(help: "Only writes to this key, with the flushes and prefix deletes that hit it (\\xNN escapes a byte).")
    var key: String?
    @Option(help: "The same for the keys with this prefix.") var prefix: String?
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Only these commands, separated by commas, such as flushall,del.") var command: String?
    @Option(
        help: ArgumentHelp("Only from this time on, such as \"2h ago\" or 2027-01-08T14:30:00Z.", valueName: "time"),
        transform: LogTime.argument)
    var since: UInt64?
    @Option(help: ArgumentHelp("Only up to this time.", valueName: "time"), transform: LogTime.argument)
    var until: UInt64?
    @Flag(help: "Also print the values.") var values: Bool = false

    var isGiven: Bool {
        key != nil || prefix != nil || redis.database.isStandalone || command != nil || since != nil || until != nil
            || values
    }

    /// The times as they were understood.
    var timesText: String? {
        let parts = [since.map { "from \(LogTime.text($0))" }, until.map { "up to \(LogTime.text($0))" }].compactMap(
            \.self)
        return parts.isEmpty ? nil : parts.joined(separator: " ")
    }

    func filter(_ hex: HexOption) throws -> WriteFilter {
        if key == "" || command == "" { throw ValidationError("--key and --command cannot be empty.") }
        if let since, let until, until < since { throw ValidationError("--until comes before --since; swap them.") }
        var filter = WriteFilter()
        filter.key = try key.map { redis.database.storedKey(try hex.parse($0, "--key")) }
        filter.prefix = redis.database.storedKey(try hex.parse(prefix ?? "", "--prefix"))
        for text in command.map(commaList) ?? [] {
            let names = WriteFilter.commandNames(text)
            guard !names.isEmpty else {
                throw ValidationError(
                    "--command takes commands that write, such as set, del or flushall; not \"\(text)\". A script is "
                        + "listed as its writes.")
            }
            filter.commands.formUnion(names)
        }
        return filter
    }
}

/// Prints the writes of an archived log or of a replica's log, one per line.
struct WriteListing {
    private static let pendingBytesMax: Int = 128 << 20

    private let command: LogCommand
    private let worker: Worker
    private var filter: WriteFilter
    private var count: Int = 0
    /// Rows that an entry in a later segment may precede, because its group is archived with a delay.
    private var pending: [WriteReport] = []
    private var isOutOfOrder: Bool = false

    init(_ command: LogCommand, _ worker: Worker) throws {
        (self.command, self.worker, filter) = (command, worker, try command.writes.filter(command.hex))
    }

    /// It goes on after a damaged segment, and then exits with the code for damage.
    mutating func print(_ log: ArchivedLog) throws {
        let (since, until) = (command.writes.since ?? 0, command.writes.until ?? .max)
        if filter.key != nil || !filter.prefix.isEmpty { filter.shardCount = log.shardCount }
        // An entry can commit just after the round that began at its log time.
        let names = log.catalog.runs.flatMap { $0.prefix($0.count { $0.time <= until } + 2) }.filter {
            $0.lastTime >= since
        }
        let read = log.reader(of: names)
        var (damage, chain, printed) = (log.report.damage, UInt64(0), [GroupID: LogIndex]())
        for name in names {
            if exchange(&chain, with: name.chain) != chain {
                printed = [:]
                try writePending(through: .max)
            }
            do {
                for part in try read(name).parts where part.gid != .controller && part.gid == command.group ?? part.gid
                {
                    var time = part.start.logTime
                    for entry in try part.entries() {
                        time = max(time, entry.stamp)
                        // Two hosts may have archived it.
                        guard entry.index > printed[part.gid] ?? 0 else { continue }
                        printed[part.gid] = entry.index
                        pending += rows(of: entry, in: part.gid, at: time)
                    }
                    worker.send(WorkerMessage())
                }
            } catch let found as SegmentDamage { damage.append(found.description) }
            try writePending(through: name.time)
        }
        try writePending(through: .max)
        if isOutOfOrder {
            worker.note("flotilla: warning: a group was archived late, so lines may be out of order; use more filters")
        }
        for problem in damage { worker.note("flotilla: warning: \(problem), so its writes are not listed") }
        finish(upTo: log.catalog.tip?.time)
        if !damage.isEmpty {
            try worker.output.flush()
            throw Exit.notFound
        }
    }

    mutating func print(_ group: InspectedGroup, shardCount: Int?) throws {
        filter.shardCount = shardCount
        var (time, failure) = (Milliseconds(0), (any Error)?.none)
        try group.scanEntries(from: 0, through: command.to ?? .max, worker.progress) { entry in
            time = max(time, entry.stamp)
            do { try write(group.isController ? [] : rows(of: entry, in: group.gid, at: time)) } catch {
                failure = error
            }
            return failure == nil
        }
        if let failure { throw failure }
        finish(upTo: nil)
    }

    private func rows(of entry: Entry, in gid: GroupID, at time: Milliseconds) -> [WriteReport] {
        let options = command.writes
        guard time >= options.since ?? 0, time <= options.until ?? .max, entry.index >= command.from,
            entry.index <= command.to ?? .max
        else { return [] }
        let database = options.redis.database
        return filter.writes(in: entry).map { write in
            WriteReport(
                timeMs: time, position: EntryPosition(gid: gid, index: entry.index, time: time).description,
                write: write,
                key: write.key.starts(with: database.prefix) ? database.clientKey(write.key) : write.key,
                values: options.values ? write.arguments.map(command.hex.text) : nil)
        }
    }

    private mutating func writePending(through time: Milliseconds) throws {
        let sorted = pending.sorted { $0.timeMs < $1.timeMs }
        var rest = sorted.drop { $0.timeMs <= time }
        let bytes = rest.reduce(0) { $0 + 256 + $1.key.count + $1.write.arguments.reduce(0) { $0 + 3 * $1.count } }
        if bytes > Self.pendingBytesMax { (rest, isOutOfOrder) = ([], true) }
        pending = Array(rest)
        try write(sorted.dropLast(rest.count))
    }

    private mutating func write(_ rows: [WriteReport]) throws {
        for row in rows {
            count += 1
            if command.format.isJSON {
                try worker.output.write(JSONText.line(row))
                continue
            }
            if count == 1 {
                try worker.output.write("TIME\tPOSITION\tCOMMAND\tKEY\(row.values == nil ? "" : "\tVALUES")\n")
            }
            var key = row.write.shard.map { "(shard \($0))" } ?? command.hex.text(row.key)
            if row.write.keyCount > 1 { key += " (and \(row.write.keyCount - 1) more)" }
            let cells = [LogTime.text(row.timeMs), row.position, row.write.command, key] + (row.values ?? [])
            try worker.output.write(cells.joined(separator: "\t") + "\n")
        }
    }

    private func finish(upTo time: Milliseconds?) {
        guard count == 0 else { return }
        let options = command.writes
        let hint =
            (options.key != nil || options.prefix != nil) && !options.redis.database.isStandalone
            ? "; for Redis keys, add --redis-db N" : ""
        worker.note(
            "flotilla: no write matches\(time.map { " up to \(LogTime.text($0)), where the log ends" } ?? "")\(hint)")
    }
}
