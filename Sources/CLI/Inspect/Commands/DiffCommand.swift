public import ArgumentParser
internal import FlotillaBackup
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaTransfer
internal import Keyspace

/// `flotilla snapshot diff`.
public struct DiffCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Compare the keys and values of two stores.",
        discussion:
            """
            Both need the same number of shards. Expiry times count; engines, groups and sessions do not. Two \
            controllers are compared by their shard maps. Exit code 2 if they differ.
            """
    )

    @Argument(help: "A snapshot, a backup, or a stopped node's directory.", transform: LocalArchive.argument)
    var a: String
    @Argument(help: "The store to compare it with.", transform: LocalArchive.argument) var b: String
    @Option(
        help: ArgumentHelp(
            "Replay A's archived log to this time, as in `snapshot get`. A second one is for B.", valueName: "time"),
        transform: RestorePoint.parse)
    var at: [RestorePoint] = []
    @OptionGroup var selected: SelectionOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Maximum number of differing keys to list; all are counted.") var limit = 100
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    public init() {}

    public func validate() throws {
        if at.count > 2 { throw ValidationError("Give --at once for A, or twice for A and B.") }
        try require("--limit", limit, atLeast: 0)
        _ = try selected.selection(hex, in: redis.database)
    }

    public func run() throws { try supervise() }

    private struct Report: Encodable {
        var a: String
        var b: String
        var isEqual: Bool
        var maps: DiffReport.Maps?
        var shards: [DiffReport.Shard]
        var differences: [Difference]
    }

    func read(_ worker: Worker) throws {
        let selection = try selected.selection(hex, in: redis.database)
        let storeA = try worker.open(a, at: at.first)
        let storeB = try worker.open(b, at: at.dropFirst().first)
        worker.expect(bytes: storeA.bytesEstimate + storeB.bytesEstimate)
        var listed: [Difference] = []
        let report = try DiffReport.read(storeA, storeB, selection, worker.progress) { difference in
            guard listed.count < limit else { return }
            listed.append(difference)
            listed[listed.count - 1].key = redis.database.clientKey(difference.key)
        }
        if format.isJSON {
            try worker.output.write(
                try JSONText.pretty(
                    Report(
                        a: a, b: b, isEqual: report.isEqual, maps: report.maps, shards: report.shards,
                        differences: listed)))
        } else {
            try worker.output.write(text(report, listed))
        }
        if !report.isEqual {
            // Also where nobody reads to the end: the exit code says it, too.
            do { try worker.output.flush() } catch is Output.ReaderGone {}
            throw Exit.notFound
        }
    }

    private func text(_ report: DiffReport, _ listed: [Difference]) -> String {
        var text = ""
        for one in listed {
            let what =
                switch one.kind {
                case .onlyInA: "only in A"
                case .onlyInB: "only in B"
                case .differs: "differs"
                }
            text += "shard \(one.shard)\t\(what)\t\(hex.text(one.key))\n"
        }
        if let maps = report.maps, report.shards.isEmpty {
            let (a, b) = (maps.configInA.map { "\($0)" } ?? "none", maps.configInB.map { "\($0)" } ?? "none")
            return "shard maps: config \(a) and config \(b), \(maps.isEqual ? "equal" : "different")\n"
        }
        let differing = report.shards.filter { !$0.isEqual }
        let equal = report.shards.reduce(0) { $0 + $1.equal }
        guard !differing.isEmpty else {
            return text + "equal: \(counted(equal, "key")) in \(counted(report.shards.count, "shard"))\n"
        }
        let all = differing.reduce(0) { $0 + $1.onlyInA + $1.onlyInB + $1.differs }
        if all > UInt64(listed.count) { text += "and \(all - UInt64(listed.count)) more\n" }
        var table = TableText(header: ["SHARD", "EQUAL", "DIFFERS", "ONLY IN A", "ONLY IN B"], right: [0, 1, 2, 3, 4])
        for shard in differing {
            table.rows.append(
                ["\(shard.shard)", "\(shard.equal)", "\(shard.differs)", "\(shard.onlyInA)", "\(shard.onlyInB)"])
        }
        return text + table.text + "different: \(differing.count) of \(counted(report.shards.count, "shard"))\n"
    }
}
