internal import Engines
internal import FlotillaCommandSupport

/// A report in one file that needs nothing from anywhere else: bars drawn by us, tables beneath, light or dark as
/// the reader's system is.
package struct HTMLReport {
    private let report: BenchReport

    package init(_ report: BenchReport) { self.report = report }

    package var text: String {
        let body = """
            <h1>Engines</h1>
            \(report.warnings.map { "<p><strong>Warning: \(HTMLPage.escape($0)).</strong></p>" }.joined())
            \(summary)
            \(baseline)
            <p class="legend">\(legend)</p>
            \(report.workloads.map(section).joined(separator: "\n"))
            <h2>Setup</h2>
            \(HTMLPage.definitions(report.environment.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }))
            """
        return HTMLPage.document(title: "Flotilla: engines", style: Self.style, body: body)
    }

    private static let style: String = """
        .c0 { color: #2f6fb7; } .c1 { color: #b5651d; } .c2 { color: #3c8c57; } .c3 { color: #7a5aa6; }
        @media (prefers-color-scheme: dark) {
          .c0 { color: #6ea8ea; } .c1 { color: #e0a062; } .c2 { color: #74c48e; } .c3 { color: #b79be0; } }
        .other { color: var(--soft); } .raw { opacity: .4; }
        .legend span { margin-right: 1rem; }
        .legend i { display: inline-block; width: .8em; height: .8em; margin-right: .3em; background: currentColor; }
        .plots { margin-bottom: 1rem; } figure { max-width: 100%; overflow-x: auto; } figcaption { max-width: 300px; }
        svg text { fill: var(--ink); font: 12px system-ui, sans-serif; } svg .soft { fill: var(--soft); }
        rect { fill: currentColor; } polyline, path { fill: none; stroke: currentColor; } .axis { color: var(--line); }
        polyline { stroke-width: 1.5; }
        #summary td { white-space: pre; }
        #summary td:nth-child(2) { font-weight: 700; }
        #summary tr > :last-child { text-align: left; white-space: normal; color: var(--soft); }
        """

    private var summary: String {
        let (header, cells) = report.summaryTable
        // The range goes below its value.
        let rows = cells.map { $0.map { $0.replacing(" (", with: "\n(") } }
        let table = rows.isEmpty ? "" : HTMLPage.table(header, rows, textColumns: 3)
        return "<section id=\"summary\">\(table)\(Self.paragraph(report.notes))</section>"
    }

    private var baseline: String {
        guard let baseline = report.baseline else { return "" }
        return "<h2>Compared with the baseline</h2>" + Self.paragraph(baseline.notes)
            + HTMLPage.table(baseline.table.header, baseline.table.rows, textColumns: 2)
    }

    private static func paragraph(_ lines: [String]) -> String {
        "<p class=\"legend\">\(lines.map(HTMLPage.escape).joined(separator: "<br>"))</p>"
    }

    private var legend: String {
        let engines = report.results.map(\.engine).distinct
        var text = engines.map { "<span><i class=\"\(Self.color($0))\"></i>\(HTMLPage.escape($0))</span>" }.joined()
        if report.results.contains(where: { $0.access == "raw" }) {
            text += "Paler bars: the C library called directly. "
        }
        return text + "Whiskers: the slowest and fastest round."
    }

    private func section(_ workload: String) -> String {
        let results = report.results.filter { $0.workload == workload }
        let plots = results.map(\.condition).distinct.map { condition in
            let group = results.filter { $0.condition == condition }
            return "<div class=\"plots\">" + BarPlot.throughput(group, caption: "Throughput, \(condition)").svg
                + BarPlot.latency(group, caption: "Latency of a call, \(condition)").svg
                + TimelinePlot.svg(group, caption: "Throughput over time, round by round") + "</div>"
        }
        return """
            <h2>\(HTMLPage.escape(workload))</h2>
            \(plots.joined(separator: "\n"))
            \(figures(results))
            \(table(results))
            """
    }

    private func figures(_ results: [CellResult]) -> String {
        guard let first = results.first(where: { !$0.figures.isEmpty }) else { return "" }
        let header = ["", "ENGINE"] + first.figures.map { $0.unit.isEmpty ? $0.name : "\($0.name), \($0.unit)" }
        let rows = results.map { result in
            [result.condition, result.label] + result.figures.map { Numbers.count($0.value) }
        }
        return HTMLPage.table(header, rows, textColumns: 2)
    }

    private func table(_ results: [CellResult]) -> String {
        // The workload is in the heading.
        let columns = Column.all(for: report.results).dropFirst()
        return HTMLPage.table(
            columns.map(\.title), results.map { result in columns.map { $0.text(result) } }, textColumns: 4)
    }

    static func color(_ engine: String) -> String {
        EngineName.durable.firstIndex { $0.rawValue == engine }.map { "c\($0 % 4)" } ?? "other"
    }
}
