internal import Engines

/// All rounds of one cell on one engine, merged.
package struct CellResult: Sendable, Encodable, Equatable {
    var workload: String
    var valueBytes: Int
    var batch: Int?
    package var durability: String?
    package var engine: String
    /// `wrapped`: behind our protocol. `raw`: the C library called directly.
    package var access: String
    package var rounds: Int
    package var calls: Int
    package var keys: Int
    package var keysPerSecond: Double
    package var callsPerSecond: Double
    /// Slowest and fastest round.
    package var keysPerSecondMin: Double
    package var keysPerSecondMax: Double
    /// Our throughput as a share of the C library's: the median over the rounds, in which they ran side by side.
    package var shareOfRaw: Double?
    package var p50Microseconds: Double
    package var p99Microseconds: Double
    var p999Microseconds: Double
    /// CPU time for 1,000 keys, background threads included.
    package var cpuMillisecondsPerThousand: Double
    /// Bytes that reached the page cache for each byte of keys and values; `nil` for reads.
    package var writtenPerUserByte: Double?
    /// Bytes passed to write system calls for each byte of keys and values; `nil` for reads.
    var syscallBytesPerUserByte: Double?
    package var allocationsPerThousand: Double?
    /// The most at the end of a round, of a process with this engine alone.
    package var anonymousBytes: UInt64
    /// At the end of the last round.
    package var diskBytes: UInt64
    package var figures: [Figure]
    /// After loading and compacting. Unlike `diskBytes`, it does not depend on how much the engine wrote since.
    var loadedDiskBytes: UInt64?
    var byRound: [RoundSummary]
    var timelineSliceSeconds: Double?
    /// The share of the cores that other programs used meanwhile.
    package var foreignLoad: Double?

    var throughput: Estimate { Estimate(keysPerSecond, rounds: byRound.map(\.keysPerSecond)) }
    var p99: Estimate { Estimate(p99Microseconds, rounds: byRound.map(\.p99Microseconds)) }
    var timeline: [Double] { byRound.flatMap(\.timeline) }
}

extension CellResult {
    package init(_ cell: Cell, _ subject: SubjectName, _ rounds: [RoundResult], raw: [RoundResult]? = nil) {
        workload = cell.workload.rawValue
        valueBytes = cell.valueBytes
        batch = cell.batch
        durability = cell.isSynced.map { $0 ? "synced" : "buffered" }
        engine = cell.workload == .portable ? "-" : subject.engine.rawValue
        access = subject.isRaw ? "raw" : "wrapped"
        self.rounds = rounds.count
        var latencies = Latencies()
        for round in rounds { latencies.add(round.latencies) }
        calls = latencies.count
        keys = rounds.reduce(0) { $0 + $1.keys }
        let seconds = Double(rounds.reduce(0) { $0 + $1.busyNanoseconds }) / 1_000_000_000
        keysPerSecond = seconds > 0 ? Double(keys) / seconds : 0
        callsPerSecond = seconds > 0 ? Double(calls) / seconds : 0
        keysPerSecondMin = rounds.map(\.keysPerSecond).min() ?? 0
        keysPerSecondMax = rounds.map(\.keysPerSecond).max() ?? 0
        shareOfRaw = raw.flatMap { raw in
            median(zip(rounds, raw).filter { $1.keysPerSecond > 0 }.map { $0.keysPerSecond / $1.keysPerSecond })
        }
        p50Microseconds = latencies.microseconds(percentile: 50)
        p99Microseconds = latencies.microseconds(percentile: 99)
        p999Microseconds = latencies.microseconds(percentile: 99.9)
        let thousands = Double(max(1, keys)) / 1000
        cpuMillisecondsPerThousand = Double(rounds.reduce(0) { $0 + $1.cpuNanoseconds }) / 1_000_000 / thousands
        let userBytes = rounds.reduce(0) { $0 + $1.userBytes }
        writtenPerUserByte =
            userBytes > 0 ? Double(rounds.reduce(0) { $0 + $1.writtenBytes }) / Double(userBytes) : nil
        syscallBytesPerUserByte =
            userBytes > 0 ? Double(rounds.reduce(0) { $0 + $1.syscallBytes }) / Double(userBytes) : nil
        let allocations = rounds.compactMap(\.allocations)
        allocationsPerThousand =
            allocations.count == rounds.count && !rounds.isEmpty
            ? Double(allocations.reduce(0, +)) / thousands : nil
        anonymousBytes = rounds.map(\.anonymousBytes).max() ?? 0
        diskBytes = rounds.last?.diskBytes ?? 0
        figures = Self.merge(rounds)
        loadedDiskBytes = rounds.first?.loadedDiskBytes
        byRound = rounds.map(RoundSummary.init)
        timelineSliceSeconds = rounds.first?.timeline?.sliceSeconds
    }

    private static func merge(_ rounds: [RoundResult]) -> [Figure] {
        var figures: [Figure] = []
        for figure in rounds.first?.figures ?? [] {
            let values = rounds.compactMap { $0.figures.first { $0.name == figure.name }?.value }
            figures.append(Figure(name: figure.name, value: median(values) ?? 0, unit: figure.unit))
        }
        for name in Set(rounds.flatMap(\.beside.keys)).sorted() {
            var latencies = Latencies()
            for round in rounds { if let more = round.beside[name] { latencies.add(more) } }
            for (label, percentile) in [("p50", 50.0), ("p99", 99.0), ("p99.9", 99.9)] {
                figures.append(
                    Figure(
                        name: "\(name) \(label)", value: latencies.microseconds(percentile: percentile), unit: "µs"))
            }
        }
        return figures
    }
}

/// The middle value, or the mean of the middle two.
package func median(_ values: [Double]) -> Double? {
    guard !values.isEmpty else { return nil }
    let sorted = values.sorted()
    let middle = sorted.count / 2
    return sorted.count % 2 == 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}

extension Array where Element: Hashable {
    /// The first occurrence of each element, in order.
    var distinct: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}

/// A whole run, as it is printed.
package struct BenchReport: Sendable, Encodable {
    var environment: [String: String]
    package var results: [CellResult]
    package let summary: [Finding]
    /// What a reader must know to interpret the figures.
    let notes: [String]
    /// Reasons to distrust the ranking.
    package let warnings: [String]
    package let baseline: BaselineComparison?

    package init(environment: [String: String], results: [CellResult], notes: [String] = [], baseline: Baseline? = nil)
    {
        self.environment = environment
        self.results = results
        self.notes = notes
        self.baseline = baseline?.compare(results, environment: environment)
        summary = Finding.all(in: results)
        let loads = results.compactMap(\.foreignLoad).filter { $0 >= MachineLoad.busyShare }
        warnings = loads.sorted().suffix(1).map {
            "other programs used up to \(Int($0 * 100)) % of the CPU during \(loads.count) of \(results.count) "
                + "measurements, which can change the winners; repeat the run on an idle machine"
        }
    }
}
