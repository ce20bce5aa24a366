internal import FlotillaCommandSupport
internal import FlotillaSystem
internal import Glibc

/// Horizontal bars with their numbers, as SVG.
package struct BarPlot {
    package struct Bar {
        var label: String
        var style: String
        /// Share of the full width, 0 to 1.
        package var share: Double
        var text: String
        /// The slowest and fastest round, as shares of the full width.
        var whisker: ClosedRange<Double>?
    }

    package var bars: [Bar]
    var caption: String
    /// The labels at the start, middle and end of the axis.
    var axis: (start: String, unit: String, end: String)

    private static let barWidth = 200.0
    private static let textWidth = 85.0
    private static let rowHeight = 18.0

    package static func throughput(_ results: [CellResult], caption: String) -> BarPlot {
        let most = results.map(\.throughput.max).max() ?? 0
        return BarPlot(
            bars: results.map { result in
                Bar(
                    label: result.label, style: style(result), share: most > 0 ? result.keysPerSecond / most : 0,
                    text: Numbers.count(result.keysPerSecond),
                    whisker: result.rounds > 1 && most > 0
                        ? result.throughput.min / most...result.throughput.max / most : nil)
            }, caption: caption, axis: ("0", "keys/s", Numbers.count(most)))
    }

    /// Three bars for each result. A logarithmic scale, or the slowest call would hide all others.
    package static func latency(_ results: [CellResult], caption: String) -> BarPlot {
        let values = results.flatMap { [$0.p50Microseconds, $0.p99Microseconds, $0.p999Microseconds] }
        let least = max(0.01, (values.min() ?? 0) / 2)
        let span = log(max(least * 2, values.max() ?? 0) / least)
        func share(_ value: Double) -> Double { min(1, max(0.01, log(max(value, least) / least) / span)) }
        return BarPlot(
            bars: results.flatMap { result in
                [
                    ("\(result.label) p50", result.p50Microseconds), ("p99", result.p99Microseconds),
                    ("p99.9", result.p999Microseconds),
                ].map { label, value in
                    Bar(
                        label: label, style: style(result), share: share(value),
                        text: Numbers.microseconds(value))
                }
            }, caption: caption, axis: (Numbers.count(least), "µs, logarithmic", Numbers.count(least * exp(span))))
    }

    static func style(_ result: CellResult) -> String {
        HTMLReport.color(result.engine) + (result.access == "raw" ? " raw" : "")
    }

    var svg: String {
        let labelWidth = max(70, 7 * Double(bars.map(\.label.count).max() ?? 0) + 12)
        let width = labelWidth + Self.barWidth + Self.textWidth
        let height = Self.rowHeight * Double(bars.count + 1)
        var text = "<figure><svg width=\"\(Int(width))\" height=\"\(Int(height))\" role=\"img\""
        text += " aria-label=\"\(HTMLPage.escape(caption))\">\n"
        for (row, bar) in bars.enumerated() {
            let top = Double(row) * Self.rowHeight
            let length = max(1, bar.share * Self.barWidth)
            let baseline = decimal(top + Self.rowHeight - 5, 1)
            text += "<text class=\"soft\" x=\"\(Int(labelWidth) - 8)\" y=\"\(baseline)\" text-anchor=\"end\">"
            text += "\(HTMLPage.escape(bar.label))</text>"
            text += "<rect class=\"\(bar.style)\" x=\"\(Int(labelWidth))\" y=\"\(decimal(top + 2, 1))\""
            text += " width=\"\(decimal(length, 1))\" height=\"\(Int(Self.rowHeight) - 4)\"/>"
            var right = labelWidth + length
            if let whisker = bar.whisker {
                let left = decimal(labelWidth + whisker.lowerBound * Self.barWidth, 1)
                right = labelWidth + whisker.upperBound * Self.barWidth
                text += "<path d=\"M\(left) \(top + 6)v6v-3H\(decimal(right, 1))v-3v6\"/>"
            }
            text += "<text x=\"\(decimal(right + 6, 1))\" y=\"\(baseline)\">"
            text += "\(HTMLPage.escape(bar.text))</text>\n"
        }
        text += "<path class=\"axis\" d=\"M\(labelWidth) 0V\(height - Self.rowHeight)h\(Self.barWidth)v4\"/>"
        for (step, label) in [axis.start, axis.unit, axis.end].enumerated() {
            let x = labelWidth + Double(step) * Self.barWidth / 2
            text += "<text class=\"soft\" x=\"\(x)\" y=\"\(height - 3)\" text-anchor=\"middle\">\(label)</text>"
        }
        return text + "</svg><figcaption>\(HTMLPage.escape(caption))</figcaption></figure>"
    }

}
