/// A report for a terminal of 100 columns.
package enum TableOutput {
    private static let widthMax: Int = 100

    package static func render(_ report: BenchReport) -> String {
        var parts = [wrapped(report.warnings.map { "Warning: \($0)." })]
        if !report.summary.isEmpty {
            let (header, rows) = report.summaryTable
            func values(_ row: [String]) -> [String] { [""] + row.dropFirst(3).dropLast() }
            parts.append(table(Array(header.prefix(3)), rows.map { Array($0.prefix(3)) }))
            let lines = rows.flatMap { row in
                let ranges = values(row).map { String($0.drop { $0 != "(" }) }
                return [["\(row[0]): \(row[row.count - 1])"], values(row).map { String($0.prefix { $0 != " " }) }]
                    + (ranges.joined().isEmpty ? [] : [ranges])
            }
            parts.append(table(values(header), lines))
        }
        parts.append(wrapped(report.notes))
        if let baseline = report.baseline {
            parts.append(wrapped(baseline.notes) + grouped(baseline.table))
        }
        parts.append(wrapped(report.environment.sorted { $0.key < $1.key }.map { "\($0): \($1)" }, prefix: "# "))
        var speed = Column.speed(for: report.results)
        if report.results.contains(where: { !$0.timeline.isEmpty }) {
            speed.append(Column(title: "KEYS/S OVER TIME") { TimelinePlot.sparkline($0.timeline) })
        }
        for columns in [speed, Column.cost(for: report.results)] {
            parts.append(table(of: report.results, columns.map(\.title)) { result in columns.map { $0.text(result) } })
        }
        for workload in report.workloads {
            let results = report.results.filter { $0.workload == workload && !$0.figures.isEmpty }
            guard let first = results.first else { continue }
            let titles = first.figures.map { heading($0.unit.isEmpty ? $0.name : "\($0.name) \($0.unit)") }
            parts.append(table(of: results, titles) { $0.figures.map { Numbers.count($0.value) } })
        }
        return parts.filter { !$0.isEmpty }.joined(separator: "\n")
    }

    /// Capitals, except for the micro sign, whose capital looks like an M.
    private static func heading(_ title: String) -> String { String(title.uppercased().map { $0 == "Μ" ? "µ" : $0 }) }

    private static func table(of results: [CellResult], _ titles: [String], _ cells: (CellResult) -> [String]) -> String
    {
        grouped((["", "ENGINE"] + titles, results.map { [$0.title, $0.label] + cells($0) }))
    }

    /// Prints the first column as a line above the rows that share it.
    static func grouped(_ cells: TableCells) -> String {
        func indented(_ row: [String]) -> [String] { ["  " + row[1]] + row.dropFirst(2) }
        let rows = cells.rows.map { $0[0] }.distinct.flatMap { title in
            [[title]] + cells.rows.filter { $0[0] == title }.map(indented)
        }
        return table(indented(cells.header), rows)
    }

    /// A row with one cell spans all columns. Columns that do not fit follow in another table, with the first again.
    private static func table(_ header: [String], _ rows: [[String]]) -> String {
        let lines = [header] + rows
        let widths = header.indices.map { column in
            lines.filter { $0.count > max(1, column) }.map { $0[column].count + 2 }.max() ?? 0
        }
        let count = max(2, widths.indices.count { widths[...$0].reduce(-2, +) <= widthMax })
        var text = ""
        for cells in lines.map({ $0.prefix(count) }) {
            for (cell, width) in zip(cells.dropLast(), widths) {
                text += cell + String(repeating: " ", count: width - cell.count)
            }
            text += "\(cells.last ?? "")\n"
        }
        guard count < header.count else { return text }
        func rest(_ row: [String]) -> [String] { [row[0]] + row.dropFirst(count) }
        return text + "\n" + table(rest(header), rows.map(rest))
    }

    private static func wrapped(_ paragraphs: [String], prefix: String = "") -> String {
        var text = ""
        for paragraph in paragraphs {
            var (rest, indent) = (paragraph[...], prefix)
            while !rest.isEmpty {
                let fitting = rest.prefix(widthMax - indent.count)
                let end = (fitting.count < rest.count ? fitting.lastIndex(of: " ") : nil) ?? fitting.endIndex
                text += "\(indent)\(rest[..<end])\n"
                (rest, indent) = (rest[end...].drop { $0 == " " }, prefix + "  ")
            }
        }
        return text
    }
}

extension BenchReport {
    /// In the order in which they ran.
    var workloads: [String] { results.map(\.workload).distinct }
}
