internal import FlotillaSystem

/// The cells of a table that both the terminal and the HTML report show.
typealias TableCells = (header: [String], rows: [[String]])

extension BenchReport {
    var summaryTable: TableCells {
        let ranked = summary.flatMap(\.ranking.entries).map(\.engine)
        let engines = results.map(\.engine).distinct.filter(ranked.contains)
        let rows = summary.map { finding in
            let values = engines.map { engine in
                finding.ranking.entries.first { $0.engine == engine }?.estimate.text ?? "-"
            }
            return ["\(finding.measure), \(finding.unit)", finding.winner, finding.margin] + values + [finding.workload]
        }
        return (["RESULT", "BEST", "MARGIN"] + engines.map { $0.uppercased() } + ["WORKLOAD"], rows)
    }
}

extension Finding {
    fileprivate var winner: String {
        if ranking.best.count == 1 { return ranking.best[0] }
        return ranking.runnerUp == nil ? "tie" : "tie: " + ranking.best.joined(separator: ", ")
    }

    fileprivate var margin: String {
        guard let factor = ranking.factor, let other = ranking.runnerUp else { return "-" }
        return higherIsBetter
            ? "\(Numbers.count(factor)) × \(other)" : "\(decimal(min(99, 100 - 100 / factor), 0)) % below \(other)"
    }
}

extension Estimate {
    var spreadText: String { "±\(decimal(spread * 100, 0)) %" }
    fileprivate var text: String {
        Numbers.count(value) + (spread > 1e-9 ? " (\(Numbers.count(min))–\(Numbers.count(max)))" : "")
    }
}

extension BaselineComparison {
    var table: TableCells {
        (
            ["WORKLOAD", "ENGINE", "BASELINE KEYS/S", "NOW", "CHANGE", "BASELINE P99 µS", "NOW", "CHANGE"],
            rows.map { [$0.workload, $0.engine] + $0.keysPerSecond.cells + $0.p99Microseconds.cells }
        )
    }
}

extension BaselineComparison.Change {
    fileprivate var cells: [String] {
        let percent = before > 0 ? "\(now >= before ? "+" : "")\(decimal((now / before - 1) * 100, 0)) %, " : ""
        return [Numbers.count(before), Numbers.count(now), percent + outcome.rawValue]
    }
}
