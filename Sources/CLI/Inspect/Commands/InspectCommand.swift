public import ArgumentParser
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

/// `flotilla snapshot inspect`.
public struct InspectCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "inspect", abstract: "Summarize a snapshot, a backup or a stopped node's directory.",
        discussion: """
            Prints a summary of the keys, then the engine, members and shards. PATH is not modified.

            Examples:
              flotilla snapshot inspect data/local/group-100-0
              flotilla snapshot inspect backups/monday --summary --html monday.html
            """)

    @OptionGroup var place: PathArgument
    @Flag(help: "Read only metadata; do not scan shards.") var quick = false
    @Flag(help: "Print only the summary.") var summary: Bool = false
    @Option(
        help: "Also write a report with a prefix treemap and histograms to this file.", transform: ArgumentText.path)
    var html: String?
    @OptionGroup var levels: PrefixOptions
    @Option(help: "Number of largest values to list per shard, 0 to 1000 (default: none, or 3 in JSON).")
    var biggest: Int?
    @Option(help: "Only this group.") var group: GroupID?
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    public init() {}

    public func validate() throws {
        try require("--biggest", biggest ?? 0, in: 0...1000)
        if quick, html != nil { throw ValidationError("--html needs a scan of the shards; remove --quick.") }
    }

    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let store = try worker.open(place)
        if let html {
            guard !InspectFiles.isInside(html, store.path) else {
                throw Failure("\(html) is inside \(store.path); write the report elsewhere")
            }
            try InspectFiles.checkWritable(html)
        }
        // The storage estimate and the treemap each read the rows again.
        worker.expect(bytes: store.bytesEstimate * ((store.isSealed ? 1 : 2) + (html == nil ? 0 : 1)))
        var options = StoreReport.Options()
        options.readsContents = !quick
        options.biggest = biggest ?? options.biggest
        options.gid = group
        var report = try StoreReport.read(store, options, worker.progress)
        if let html { try writePage(report, of: store, to: html, worker) }
        let text = StoreText(report, hex: hex, listsBiggest: biggest != nil)
        if summary { report.groups = [] }
        try worker.output.write(format.isJSON ? JSONText.pretty(report) : summary ? text.summary : text.text)
    }

    private func writePage(_ report: StoreReport, of store: InspectedStore, to path: String, _ worker: Worker) throws {
        var selection = RecordSelection()
        selection.gid = group
        let usage = try report.summary.map { _ in
            try PrefixUsage.read(
                PrefixUsage.source(store.userShards(selection), KeyFilter(), worker.progress), levels.options)
        }
        try InspectFiles.writeReport(
            StoreHTML(summary: StoreSummary(report: report, hex: hex), usage: usage).text, to: path)
        worker.note("wrote \(path); it contains key names")
    }
}
