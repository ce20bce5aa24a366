public import ArgumentParser
internal import Bytes
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// `flotilla bench engines`.
public struct EnginesCommand: ParsableCommand {
    public static let configuration = CommandConfiguration(
        commandName: "engines",
        abstract: "Compare the storage engines; with --raw, also their C libraries.",
        discussion: """
            The report begins with the best engine for throughput, p99 latency, disk space, bytes written and \
            migration time. A difference within the spread of the rounds is a tie.

            Engines run in interleaved rounds so that noise affects them equally. Each runs in its own process; \
            memory, CPU time and bytes written include its background threads. WRITTEN/BYTE counts dirtied \
            page-cache pages, and the ranking the bytes of write calls. A buffered round includes a final sync.

            Workloads: \(Workload.allCases.map(\.rawValue).joined(separator: ", ")).

            Examples:
              flotilla bench engines --cluster
              flotilla bench engines --work get,scan --html report.html
              flotilla bench engines --from backup --cache-size 1024
            """)

    @Option(help: "Engines, comma-separated; also memory.") var engines: String = EngineName.durable.map(\.rawValue)
        .joined(separator: ",")
    @Flag(help: "Measure through a temporary managed host per engine. It runs write, get and the YCSB workloads.")
    var cluster: Bool = false
    @Option(help: "Workloads (default: all but memory, portable, ycsb-c and ycsb-f).") var work: String?
    @Option(help: "Value sizes, 16B to 64KiB, comma-separated (default: 256B).") var valueSizes: String?
    @Option(help: "Key size, 16B to 500B (default: 16B).", transform: Units.bytes) var keySize: Int?
    @Option(help: "Keys per write batch, 1 to 65536, comma-separated (default: 1,32,256).") var batch: String?
    @Option(help: "Duration of a round (default: 200ms, or 2s with --cluster).", transform: Units.seconds)
    var seconds: Double?
    @Option(help: "Rounds per measurement.") var rounds: Int = BenchPlan().rounds
    @Option(help: "Keys to load (default: 100000, at most 512 MiB). With --from, rows to sample (default: all).")
    var keys: Int?
    @Option(
        help: ArgumentHelp(
            "Use the rows of this snapshot, backup or stopped node. It is only read.", valueName: "path"),
        transform: ArgumentText.path)
    var from: String?
    @Option(help: "YCSB clients, and readers in read-while-writing, 1 to 128 (default: 2, or 32 with --cluster).")
    var threads: Int?
    @Option(help: "Zipf exponent of those threads' keys, 0 (uniform) to 10.") var zipf: Double = BenchPlan().skew
    @Option(
        help: "Total size of each engine's caches and write buffers, at least 32MiB (default: 256MiB).",
        transform: Units.mebibytes)
    var cacheSize: Int = BenchPlan().cacheMebibytes
    @Option(help: ArgumentHelp("Override a setting of the engines that have it; repeatable.", valueName: "name=value"))
    var engineOption: [String] = []
    @Option(
        help: ArgumentHelp("Compare with an earlier result of -w json.", valueName: "file"),
        transform: ArgumentText.path)
    var baseline: String?
    @Option(
        help: "Work in this directory, which must be empty (default: a temporary one).", transform: ArgumentText.path)
    var directory: String?
    @Flag(help: "Run the same workloads on the C libraries, called directly.") var raw = false
    @Option(name: [.customShort("w"), .customLong("write-out")], help: "Output format: table, json or csv.")
    var format: BenchFormat = .table
    @Option(help: "Write a report with plots into this file.", transform: ArgumentText.path) var html: String?
    @Option(help: "Column families in the memory workload.") var families = 256
    @Option(help: "Size of the keys and values of the memory workload (default: 1GiB).", transform: Units.mebibytes)
    var fillMib: Int = 1024
    @Option(help: "How long the memory workload overwrites (default: 30s).", transform: Units.seconds)
    var churnSeconds: Double = 30.0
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
            if directoryEntries(html) != nil { throw ValidationError("--html: \(html) is a directory; name a file.") }
        }
        if let from {
            let outputs = [("--directory", directory ?? FileManager.default.temporaryDirectory.path), ("--html", html)]
            for case (let option, let path?) in outputs where InspectFiles.isInside(path, from) {
                throw ValidationError("\(path) is inside the source, which must not change; choose another \(option).")
            }
        }
        _ = try readBaseline()
    }

    private func readBaseline() throws(ValidationError) -> Baseline? {
        guard let baseline else { return nil }
        do { return try Baseline(path: baseline) } catch {
            throw ValidationError(
                "--baseline \(baseline): \(error); give the output of `flotilla bench engines -w json`.")
        }
    }

    /// The plan that the options ask for; what is wrong with one of them is said in a sentence.
    package func makePlan() throws -> BenchPlan {
        var plan = BenchPlan()
        if cluster, raw || from != nil || batch != nil {
            throw ValidationError("--raw, --from and --batch apply only to the engines alone; omit them or --cluster.")
        }
        plan.usesHosts = cluster
        plan.engines = try list("--engines", engines, of: EngineName.durable + (cluster ? [] : [.memory]))
        let workloads = cluster ? Workload.throughHost : Workload.allCases
        plan.workloads =
            try work.map { try list("--work", $0, of: workloads) } ?? Workload.usual.filter(workloads.contains)
        plan.valueSizes = try list("--value-sizes", valueSizes ?? "256", "numbers from 16 to 65536") {
            (try? Units.bytes($0)).flatMap { BenchPlan.Limits.valueBytes.contains($0) ? $0 : nil }
        }
        plan.batches = try list("--batch", batch ?? "1,32,256", "numbers from 1 to 65536") {
            Int($0).flatMap { BenchPlan.Limits.batch.contains($0) ? $0 : nil }
        }
        plan.seconds = try within("--seconds", seconds ?? (cluster ? 2 : plan.seconds), BenchPlan.Limits.seconds)
        plan.rounds = try within("--rounds", rounds, BenchPlan.Limits.rounds)
        plan.keys = try keys.map { try within("--keys", $0, BenchPlan.Limits.keys) }
        plan.families = try within("--families", families, BenchPlan.Limits.families)
        plan.fillBytes = try within("--fill-mib", fillMib, BenchPlan.Limits.fillMiB) << 20
        plan.churnSeconds = try within("--churn-seconds", churnSeconds, BenchPlan.Limits.seconds)
        if let keySize {
            guard !cluster, from == nil, plan.workloads.allSatisfy({ $0.dataCopies > 0 }) else {
                throw ValidationError(
                    "--key-size does not apply to --cluster, --from, or the memory and portable workloads.")
            }
            plan.keyBytes = try within("--key-size", keySize, BenchPlan.Limits.keyBytes)
        }
        plan.raw = raw
        plan.threads = try within("--threads", threads ?? (cluster ? 32 : plan.threads), BenchPlan.Limits.threads)
        plan.skew = try within("--zipf", zipf, BenchPlan.Limits.skew)
        plan.cacheMebibytes = try within("--cache-size", cacheSize, EngineTuning.cacheMebibytesRange)
        plan.engineOptions = engineOption
        for engine in plan.engines { plan.tunings[engine] = try tuning(engine, among: plan.engines) }
        if from != nil {
            if valueSizes != nil { throw ValidationError("--from uses the source's values; omit --value-sizes.") }
            if let generated = plan.workloads.first(where: { $0.dataCopies == 0 }) {
                throw ValidationError("--work \(generated.rawValue) generates its own data; omit it or --from.")
            }
        }
        return plan
    }

    private func tuning(_ engine: EngineName, among engines: [EngineName]) throws(ValidationError) -> EngineTuning {
        // A setting that no engine has is kept, so that the parser refuses it.
        let options = engineOption.filter { setting in
            EngineOption.isSupported(setting, by: engine)
                || !engines.contains { EngineOption.isSupported(setting, by: $0) }
        }
        do {
            return try EngineTuning(
                engine, cacheBytes: cacheSize << 20, cores: ProcessInfo.processInfo.activeProcessorCount,
                openFiles: EngineTuning().openFiles, options: options)
        } catch {
            throw ValidationError("--engine-option: \(error).")
        }
    }

    private func list<Item: Hashable & RawRepresentable<String>>(_ option: String, _ text: String, of choices: [Item])
        throws -> [Item]
    {
        try list(option, text, choices.map(\.rawValue).joined(separator: ", ")) { word in
            choices.first { $0.rawValue == word }
        }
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
        // A worker must survive a killed parent long enough to remove its files.
        signal(SIGPIPE, SIG_IGN)
        if let worker {
            try serve(worker, plan)
            return
        }
        let place = try WorkPlace(directory)
        defer { place.remove() }
        let line = ProgressLine()
        let report: BenchReport
        do {
            var run = BenchRun(plan: plan, place: place, progress: line)
            report = try run.measure(from: from, baseline: readBaseline())
        } catch {
            place.waitIfEnding()
            line.clear()
            note("flotilla: \(error)")
            throw (error as? BenchError).map { ExitCode($0.exitCode) } ?? Exit.failed
        }
        line.clear()
        if format == .csv, let table = report.baseline?.table { note(TableOutput.grouped(table)) }
        if format != .table { for warning in report.warnings { note("flotilla: warning: \(warning)") } }
        // First: it is there even if nobody takes the table.
        if let html {
            do throws(EngineError) { try InspectFiles.writeReport(HTMLReport(report).text, to: html) } catch {
                try StandardOutput.write(try format.render(report))
                note("flotilla: \(error)")
                throw Exit.failed
            }
        }
        try StandardOutput.write(try format.render(report))
    }

    private func serve(_ worker: String, _ plan: BenchPlan) throws {
        let parts = worker.split(separator: "=", maxSplits: 1)
        if let from {
            // A core dump would be a copy of users' data outside the run's directory.
            var none = rlimit()
            setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &none)
            if parts.count == 2, parts[0] == Worker.sourceName {
                return Worker.serveSource(from, plan, directory: String(parts[1]))
            }
        }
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
