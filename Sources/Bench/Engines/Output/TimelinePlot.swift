internal import FlotillaCommandSupport
internal import FlotillaSystem

/// Throughput over time, with the rounds placed end to end.
package enum TimelinePlot {
    private static let width: Double = 300
    private static let height: Double = 110
    private static let margin: Double = 18
    private static let sparklineWidth: Int = 20
    private static let blocks: [Character] = Array("▁▂▃▄▅▆▇█")

    /// Each character shows the slowest of its slices, so that no stall is averaged away. `_` is a full stall.
    package static func sparkline(_ rates: [Double]) -> String {
        guard let peak = rates.max() else { return "-" }
        let count = min(sparklineWidth, rates.count)
        return String(
            (0..<count).map { column -> Character in
                let rate = rates[column * rates.count / count..<(column + 1) * rates.count / count].min() ?? 0
                return rate > 0 ? blocks[min(blocks.count - 1, Int(rate / peak * Double(blocks.count)))] : "_"
            })
    }

    /// One line per engine and round. Empty for a workload without a timeline.
    static func svg(_ results: [CellResult], caption: String) -> String {
        guard let peak = results.flatMap(\.timeline).max(),
            let slices = results.map(\.timeline.count).max(), let sliceSeconds = results.first?.timelineSliceSeconds
        else { return "" }
        var lines = ""
        for result in results {
            var offset = 0
            for rates in result.byRound.map(\.timeline) {
                let points = rates.enumerated().map { slice, rate in
                    let x = (Double(offset + slice) + 0.5) / Double(slices) * width
                    return "\(decimal(x, 1)),\(decimal(margin + height * (1 - rate / max(1, peak)), 1))"
                }
                lines += "<polyline class=\"\(BarPlot.style(result))\" points=\"\(points.joined(separator: " "))\"/>\n"
                offset += rates.count
            }
        }
        let (label, bottom) = (HTMLPage.escape(caption), margin + height)
        return """
            <figure><svg width="\(Int(width))" height="\(Int(bottom + margin))" role="img" aria-label="\(label)">
            <path class="axis" d="M0 \(margin)H\(width)M0 \(bottom)H\(width)"/>
            <text class="soft" y="12">\(Numbers.count(peak)) keys/s</text><text class="soft" y="\(bottom + 14)">0</text>
            <text class="soft" x="\(width)" y="\(bottom + 14)" text-anchor="end">\(Numbers.count(Double(slices) * sliceSeconds)) s</text>
            <text class="soft" x="\(width / 2)" y="\(bottom + 14)" text-anchor="middle">time</text>
            \(lines)</svg><figcaption>\(label)</figcaption></figure>
            """
    }
}
