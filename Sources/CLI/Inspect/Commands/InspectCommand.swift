public import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import Keyspace

/// `flotilla snapshot inspect`.
public struct InspectCommand: ReadingCommand {
    public static let configuration = CommandConfiguration(
        commandName: "inspect", abstract: "Summarize a snapshot, a backup or a stopped node's directory.",
        discussion: """
            Scans every shard for key counts, sizes and content hashes. PATH is not modified.

            Example:
              flotilla snapshot inspect data/local/group-100-0
            """)

    @OptionGroup var place: PathArgument
    @Flag(help: "Read only metadata; do not scan shards.") var quick = false
    @Option(help: "Number of largest values to list per shard, 0 to 1000.") var biggest = 3
    @Option(help: "Only this group.") var group: GroupID?
    @OptionGroup var hex: HexOption
    @OptionGroup var format: FormatOption
    @OptionGroup var limits: ReadingLimits

    public init() {}

    public func validate() throws {
        try require("--biggest", biggest, in: 0...1000)
    }

    public func run() throws { try supervise() }

    func read(_ worker: Worker) throws {
        let store = try worker.open(place.path)
        var options = StoreReport.Options()
        options.readsContents = !quick
        options.biggest = biggest
        options.gid = group
        let report = try StoreReport.read(store, options, worker.progress)
        try worker.output.write(format.isJSON ? JSONText.pretty(report) : StoreText(report, hex: hex).text)
    }
}
