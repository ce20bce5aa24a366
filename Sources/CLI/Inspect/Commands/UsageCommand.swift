internal import ArgumentParser
internal import Engines
internal import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

/// `flotilla snapshot usage`.
struct UsageCommand: ReadingCommand {
    enum Order: String, ExpressibleByArgument, CaseIterable { case bytes, keys }

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "usage", abstract: "Show keys and bytes by prefix, and their growth.",
        discussion: """
            Sizes include the elements of collections. Use --prefix or --pattern to look below one row.

            Examples:
              flotilla snapshot usage backups/tuesday --without-ttl
              flotilla snapshot usage backups/tuesday --since backups/monday
            """)

    @OptionGroup var place: PathArgument
    @Option(help: "Show the growth since this earlier store, and sort by it.", transform: LocalArchive.argument)
    var since: String?
    @OptionGroup var levels: PrefixOptions
    @Option(help: "Maximum number of prefixes below each prefix, 1 to 10000.") var top: Int = PrefixUsage.Options().top
    @Option(help: "Sort by bytes or keys.") var sort: Order = .bytes
    @OptionGroup var selected: SelectionOptions
    @OptionGroup var redis: RedisDatabaseOption
    @OptionGroup var filtered: FilterOptions
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    func validate() throws {
        try require("--top", top, in: 1...10_000)
        _ = try filtered.filter(selected, hex, in: redis.database)
    }

    func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let (selection, filter) = try (
            selected.selection(hex, in: redis.database), filtered.filter(selected, hex, in: redis.database)
        )
        var options = levels.options
        options.prefix = redis.database.clientKey(selection.prefix)
        (options.top, options.order) = (top, sort == .bytes ? .bytes : .keys)
        // Programs expect literal prefixes.
        options.foldsIDs = levels.foldIds ?? !format.isJSON
        let stores = try [worker.open(place)] + (since.map { [try worker.open($0)] } ?? [])
        defer { withExtendedLifetime(stores) {} }
        worker.expect(bytes: stores.reduce(0) { $0 + $1.bytesEstimate })
        if stores.count == 2 { try warnIfIncomparable(stores[0], stores[1], selection, worker) }
        let sources = try stores.map {
            source(try worker.shards(of: $0, selection), filter, worker.progress)
        }
        let usage = try PrefixUsage.read(sources[0], since: sources.dropFirst().first, options)
        if usage.usage == .zero, selection.prefix.contains(UInt8(ascii: "*")) {
            worker.note("flotilla: nothing matches; --prefix is literal, so give a row with * to --pattern")
        } else if usage.usage == .zero {
            worker.suggestDatabase(in: stores[0], selected: redis.database)
        }
        try worker.output.write(format.isJSON ? JSONText.pretty(usage) : usage.table(by: options.order, hex).text)
    }

    /// Names keys as the database's clients do. The sizes are those of the stored keys.
    private func source(_ shards: [UserShard], _ filter: KeyFilter, _ progress: ReadProgress) -> PrefixUsage.Source {
        let (stored, database) = (PrefixUsage.source(shards, filter, progress), redis.database)
        func read(_ visit: (UnsafeRawBufferPointer, Int) -> Void) throws(EngineError) {
            try stored { visit(database.clientKey($0), $1) }
        }
        return read
    }

    private func warnIfIncomparable(
        _ store: InspectedStore, _ earlier: InspectedStore, _ selection: RecordSelection, _ worker: Worker
    ) throws {
        if let made = store.archive?.manifest.createdAtMs, made < earlier.archive?.manifest.createdAtMs ?? 0 {
            worker.note("flotilla: warning: \(earlier.path) is the newer one; give the older one to --since")
        }
        if selection.shard == nil, try store.missingShards(selection.gid) != earlier.missingShards(selection.gid) {
            worker.note("flotilla: warning: the stores hold different shards, which counts as growth; compare backups")
        }
    }
}
