internal import Engines

/// One line of a report's summary: the best engine by one measure, and the workload that shows it.
package struct Finding: Sendable, Encodable {
    package let measure: String
    let unit: String
    let higherIsBetter: Bool
    package let workload: String
    package let ranking: Ranking

    /// The findings for each value size. The C libraries and the memory engine are not ranked, since a node can't use them.
    static func all(in results: [CellResult]) -> [Finding] {
        let ranked = results.filter { $0.access != "raw" && EngineName.durable.map(\.rawValue).contains($0.engine) }
        return ranked.map(\.valueBytes).distinct.flatMap { size in
            Measure.all.compactMap { $0.finding(in: ranked.filter { $0.valueBytes == size }) }
        }
    }
}

private struct Measure: Sendable {
    let name: String
    let unit: String
    var higherIsBetter: Bool = false
    /// The first of these that ran decides.
    let workloads: [Workload]
    /// Replaces the workload's name for a measure that does not depend on it.
    var label: String?
    let estimate: @Sendable (CellResult) -> Estimate?

    private static let writes: [Workload] = [.logApply, .write, .queue]
    private static let reads: [Workload] = [.get, .snapshotGet, .ycsbC, .multiGet, .scan, .getMiss]
    private static let mixes: [Workload] = [.ycsbA, .ycsbB, .ycsbF, .ycsbE, .readWhileWriting]

    static let all: [Measure] = [
        throughput("Write", writes), throughput("Read", reads), throughput("Uncached read", [.getCold]),
        throughput("Mixed", mixes),
        Measure(name: "Write p99", unit: "µs", workloads: writes) { $0.p99 },
        Measure(name: "Read p99", unit: "µs", workloads: [.readWhileWriting] + reads + [.getCold]) { $0.p99 },
        Measure(name: "Mixed p99", unit: "µs", workloads: mixes.dropLast()) { $0.p99 },
        Measure(name: "Disk space", unit: "MiB", workloads: Workload.allCases, label: "loaded and compacted") {
            $0.loadedDiskBytes.map { Estimate(Double($0) / Double(1 << 20)) }
        },
        Measure(name: "Bytes written", unit: "per byte", workloads: writes + mixes) { result in
            result.syscallBytesPerUserByte.map {
                Estimate($0, rounds: result.byRound.compactMap(\.syscallBytesPerUserByte))
            }
        },
        Measure(name: "Migration time", unit: "ms", workloads: [.transfer]) { result in
            guard result.callsPerSecond > 0 else { return nil }
            return Estimate(1000 / result.callsPerSecond, rounds: result.byRound.map(\.millisecondsPerCall))
        },
    ]

    private static func throughput(_ kind: String, _ workloads: [Workload]) -> Measure {
        Measure(name: "\(kind) throughput", unit: "keys/s", higherIsBetter: true, workloads: workloads) {
            $0.throughput
        }
    }

    func finding(in results: [CellResult]) -> Finding? {
        // A node under load writes synced batches of moderate size.
        func distance(_ result: CellResult) -> (Int, Int) {
            (result.durability == "buffered" ? 1 : 0, abs((result.batch ?? 0) - BenchPlan.typicalBatch))
        }
        for workload in workloads {
            let candidates = results.filter { $0.workload == workload.rawValue }
            guard let chosen = candidates.min(by: { distance($0) < distance($1) }) else { continue }
            let entries = candidates.filter { $0.condition == chosen.condition }.compactMap { result in
                estimate(result).map { Ranking.Entry(result.engine, $0) }
            }
            guard let ranking = Ranking(entries, higherIsBetter: higherIsBetter) else { continue }
            return Finding(
                measure: name, unit: unit, higherIsBetter: higherIsBetter,
                workload: label.map { "\($0), \(chosen.valueBytes) B" } ?? chosen.title, ranking: ranking)
        }
        return nil
    }
}
