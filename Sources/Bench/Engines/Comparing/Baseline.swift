internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// An earlier result of `-w json`. Fields that release 0.2.0 did not write are optional.
package struct Baseline: Decodable, Sendable {
    private struct Result: Decodable {
        let workload: String
        let valueBytes: Int
        let batch: Int?
        let durability: String?
        let engine: String
        let access: String
        let keysPerSecond: Double
        let keysPerSecondMin: Double
        let keysPerSecondMax: Double
        let p99Microseconds: Double
        let byRound: [RoundSummary]?

        var isPlausible: Bool {
            [keysPerSecond, keysPerSecondMin, keysPerSecondMax, p99Microseconds].allSatisfy {
                $0 == 0 || (1e-9..<1e15).contains($0)
            }
        }
    }

    private static let bytesMax: Int = 64 << 20
    /// The entries of `environment` that make two runs incomparable.
    private static let settings: [String] = [
        "cache", "cores", "key size", "keys", "processor", "rounds", "source", "threads", "zipf",
    ]
    /// The entries that a run records only if they were given.
    private static let optionalSettings: [String] = ["engine options", "key size", "source"]

    private let environment: [String: String]
    private let results: [Result]
    private let warnings: [String]?

    init(path: String) throws {
        var status = stat()
        if stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG { throw BenchError("it is not a regular file") }
        try self.init(json: readFile(path, limit: Self.bytesMax))
    }

    package init(json: [UInt8]) throws {
        guard let decoded = try? JSONDecoder().decode(Self.self, from: Data(json)), !decoded.results.isEmpty,
            decoded.results.allSatisfy(\.isPlausible)
        else { throw BenchError("it is not a benchmark result") }
        self = decoded
    }

    package func requireOverlap(with plan: BenchPlan) throws {
        guard plan.usesHosts == (environment["through"] != nil) else {
            throw BenchError("only one of --baseline and this run has --cluster; use it for both or for neither")
        }
        for cell in plan.valueSizes.flatMap(plan.cells) {
            for subject in plan.subjects
            where match(CellResult(cell, subject, []), hasSource: plan.source != nil) != nil { return }
        }
        throw BenchError(
            "--baseline has no measurement in common with this run; use its --work, --engines, --value-sizes and --batch"
        )
    }

    func warnings(for current: [String: String]) -> [String] {
        // Release 0.3.0 did not record the file system.
        (Self.settings + ["file system"].filter(environment.keys.contains)).filter { environment[$0] != current[$0] }
            .map { "the baseline differs in \($0): \(change(of: $0, to: current))" }
            + (warnings?.isEmpty == false ? ["the baseline was measured on a busy machine"] : [])
    }

    private func change(of name: String, to current: [String: String]) -> String {
        let absent = Self.optionalSettings.contains(name) ? "default" : "not recorded"
        let before = String(decoding: TerminalText.escape(Array((environment[name] ?? absent).utf8)), as: UTF8.self)
        return "\(before), now \(current[name] ?? absent)"
    }

    func compare(_ current: [CellResult], environment: [String: String]) -> BaselineComparison {
        let rows = current.compactMap { now -> BaselineComparison.Row? in
            guard let old = match(now, hasSource: environment["source"] != nil) else { return nil }
            let throughput = Estimate(old.keysPerSecond, rounds: [old.keysPerSecondMin, old.keysPerSecondMax])
            let p99 = Estimate(old.p99Microseconds, rounds: old.byRound?.map(\.p99Microseconds) ?? [])
            return BaselineComparison.Row(
                workload: now.title, engine: now.label,
                keysPerSecond: .init(from: throughput, to: now.throughput, higherIsBetter: true),
                p99Microseconds: .init(from: p99, to: now.p99, higherIsBetter: false))
        }
        let name = "engine options"
        let options = self.environment[name] == environment[name] ? nil : change(of: name, to: environment)
        return BaselineComparison(warnings: warnings(for: environment), engineOptions: options, rows: rows)
    }

    private func match(_ now: CellResult, hasSource: Bool) -> Result? {
        // With --from, the value size is a mean that changes from one snapshot to the next.
        let ignoresSize = hasSource && environment["source"] != nil
        return results.first {
            $0.workload == now.workload && $0.batch == now.batch && $0.durability == now.durability
                && $0.engine == now.engine && $0.access == now.access
                && (ignoresSize || $0.valueBytes == now.valueBytes)
        }
    }
}

/// How the measurements that a run shares with its baseline have changed.
package struct BaselineComparison: Sendable, Encodable {
    package struct Change: Sendable, Encodable {
        package enum Outcome: String, Sendable, Encodable { case better, worse, tie }

        let before: Double
        let now: Double
        package let outcome: Outcome

        init(from old: Estimate, to new: Estimate, higherIsBetter: Bool) {
            (before, now) = (old.value, new.value)
            outcome = new.ties(with: old) ? .tie : (now > before) == higherIsBetter ? .better : .worse
        }
    }

    package struct Row: Sendable, Encodable {
        let workload: String
        let engine: String
        package let keysPerSecond: Change
        package let p99Microseconds: Change
    }

    package let warnings: [String]
    /// Those of the baseline and of this run, if they differ.
    package let engineOptions: String?
    package let rows: [Row]

    var notes: [String] {
        (engineOptions.map { ["Engine options: \($0)."] } ?? []) + warnings.map { "Warning: \($0)." }
    }
}
