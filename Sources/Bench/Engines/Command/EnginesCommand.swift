public import ArgumentParser
internal import Bytes
internal import Engines
internal import FlotillaCommandSupport
internal import FoundationEssentials
internal import Glibc

/// `flotilla bench engines`.
public struct EnginesCommand: ParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "engines",
        abstract: "Compare the storage engines; with --raw, also their C libraries.",
        discussion: """
            Engines run in interleaved rounds so that noise affects them equally. Each runs in its own process; \
            memory, CPU time and bytes written include its background threads. Bytes written count dirtied \
            page-cache pages. A buffered round includes a final sync.

            Workloads: \(Workload.allCases.map(\.rawValue).joined(separator: ", ")).

            Example:
              flotilla bench engines --work get,scan --html report.html
            """)

    @Option(help: "Engines: rocksdb, lmdb, sqlite, memory.") var engines = "rocksdb,lmdb,sqlite"
    @Option(help: "Workloads (default: all but memory and portable).") var work: String?
    @Option(help: "Value sizes in bytes, 16 to 65536, comma-separated.") var valueSizes = "256"
    @Option(help: "Keys per write batch, 1 to 65536, comma-separated.") var batch = "1,32,256"
    @Option(help: "Seconds per round.") var seconds = 0.5
    @Option(help: "Rounds per measurement.") var rounds = 5
    @Option(help: "Number of keys to load, capped at 512 MiB of data.") var keys = 100_000
    @Option(
        help: "Work in this directory, which must be empty (default: a temporary one).", transform: ArgumentText.path)
    var directory: String?
    @Flag(help: "Run the same workloads on the C libraries, called directly.") var raw = false
    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table, json or csv.")
    var format: BenchFormat = .table
    @Option(help: "Write a report with plots into this file.", transform: ArgumentText.path) var html: String?
    @Option(help: "Column families in the memory workload.") var families = 256
    @Option(help: "MiB of keys and values that the memory workload fills.") var fillMib = 1024
    @Option(help: "Seconds for which the memory workload overwrites.") var churnSeconds = 30.0
    @Option(help: .hidden) var worker: String?

    public init() {}

    public func validate() throws {
        _ = try makePlan()
        if worker != nil { return }
        if let directory, let names = try? FileManager.default.contentsOfDirectory(atPath: directory), !names.isEmpty {
            throw ValidationError("--directory \(directory) is not empty; give one that is, or that doesn't exist.")
        }
        if let html {
            let parent = URL(fileURLWithPath: html).deletingLastPathComponent().path
            guard access(parent, W_OK) == 0 else { throw ValidationError("--html: \(parent) can't be written to.") }
        }
    }

    /// The plan that the options ask for; what is wrong with one of them is said in a sentence.
    package func makePlan() throws -> BenchPlan {
        var plan = BenchPlan()
        plan.engines = try list("--engines", engines, "rocksdb, lmdb, sqlite, memory") { EngineKind(rawValue: $0) }
        if let work {
            let names = Workload.allCases.map(\.rawValue).joined(separator: ", ")
            plan.workloads = try list("--work", work, names) { Workload(rawValue: $0) }
        }
        plan.valueSizes = try list("--value-sizes", valueSizes, "numbers from 16 to 65536") {
            Int($0).flatMap { BenchPlan.Limits.valueBytes.contains($0) ? $0 : nil }
        }
        plan.batches = try list("--batch", batch, "numbers from 1 to 65536") {
            Int($0).flatMap { BenchPlan.Limits.batch.contains($0) ? $0 : nil }
        }
        plan.seconds = try within("--seconds", seconds, BenchPlan.Limits.seconds)
        plan.rounds = try within("--rounds", rounds, BenchPlan.Limits.rounds)
        plan.keys = try within("--keys", keys, BenchPlan.Limits.keys)
        plan.families = try within("--families", families, BenchPlan.Limits.families)
        plan.fillBytes = try within("--fill-mib", fillMib, BenchPlan.Limits.fillMiB) << 20
        plan.churnSeconds = try within("--churn-seconds", churnSeconds, BenchPlan.Limits.seconds)
        plan.raw = raw
        return plan
    }

    private func list<Item: Hashable>(
        _ option: String, _ text: String, _ choices: String, _ parse: (String) -> Item?
    ) throws -> [Item] {
        var items: [Item] = []
        for word in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let item = parse(word.withoutBlanks) else {
                throw ValidationError("\(option) takes \(choices), separated by commas; not \"\(word)\".")
            }
            if items.contains(item) { throw ValidationError("\(option) names \"\(word)\" twice.") }
            items.append(item)
        }
        return items
    }

    private func within<Number: Comparable>(
        _ option: String, _ number: Number, _ range: ClosedRange<Number>
    ) throws -> Number {
        try require(option, number, in: range)
        return number
    }

    public func run() throws {
        let plan = try makePlan()
        if let worker {
            try serve(worker, plan)
            return
        }
        signal(SIGPIPE, SIG_IGN)
        let place = try WorkPlace(directory)
        defer { place.remove() }
        let line = ProgressLine()
        let report: BenchReport
        do {
            let conductor = Conductor(plan: plan, directory: place.path, progress: line.show)
            let results = try conductor.run(started: place.ended(by:))
            report = BenchReport(environment: RunEnvironment.describe(plan), results: results)
        } catch {
            place.waitIfEnding()
            line.clear()
            note("flotilla: \(error)")
            throw Exit.failed
        }
        line.clear()
        // First: it is there even if nobody takes the table.
        if let html {
            do throws(EngineError) { try writeFile(html, Array(HTMLReport(report).text.utf8)) } catch {
                try StandardOutput.write(try format.render(report))
                note("flotilla: \(error)")
                throw Exit.failed
            }
        }
        try StandardOutput.write(try format.render(report))
    }

    private func serve(_ worker: String, _ plan: BenchPlan) throws {
        let parts = worker.split(separator: "=", maxSplits: 1)
        guard parts.count == 2, let name = SubjectName(String(parts[0])) else {
            throw ValidationError("--worker takes ENGINE=DIRECTORY.")
        }
        Worker(runner: RoundRunner(name, plan, directory: String(parts[1]))).serve()
    }
}

/// How results are printed.
enum BenchFormat: String, ExpressibleByArgument, CaseIterable {
    case table, json, csv

    func render(_ report: BenchReport) throws -> String {
        switch self {
        case .table: TableOutput.render(report)
        case .csv: CSVOutput.render(report)
        case .json: try JSONOutput.render(report)
        }
    }
}
