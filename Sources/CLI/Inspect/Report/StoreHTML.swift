internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaSystem
internal import Keyspace

/// The page of `inspect --html`. It contains keys and user names, but no values.
struct StoreHTML {
    private static let style: String = """
        h1 { margin-bottom: 0; } td.words { white-space: pre; } .plots { align-items: start; }
        .plots > * { max-width: 100%; } .treemap { width: 100%; font: 13px system-ui, sans-serif; }
        .treemap rect { stroke: var(--page); stroke-width: 2; } .treemap text { fill: #14181d; }
        .bars { display: grid; grid-template-columns: max-content 12rem max-content; gap: .1rem .5rem; font-size: 13px;
          align-items: center; text-align: right; margin-top: .4rem; }
        .bars i, .columns i { background: #4c86c6; } .bars i { height: .8em; }
        .columns { display: flex; align-items: end; height: 6rem; border-bottom: 1px solid var(--line); }
        .columns i { flex: 1; max-width: 3rem; box-shadow: inset -.5px 0 var(--page); }
        """
    private static let labelHeight: Double = 22

    let summary: StoreSummary
    /// `nil` for a controller.
    let usage: PrefixUsage?

    var text: String {
        let report = summary.report
        let origin = [report.path, report.kind.rawValue, report.createdAtMs.map(StoreText.time)].compactMap { $0 }
        var body = """
            <h1>\(summary.headline)</h1>
            <p class="legend">\(HTMLPage.escape(origin.joined(separator: " · ")))</p>
            <div class="plots">\(HTMLPage.definitions(summary.facts))\(table(summary.types))</div>

            """
        if let keys = report.summary, let usage, keys.keys > 0 {
            body += """
                <h2>Size by prefix</h2>
                <svg class="treemap" viewBox="0 0 1152 380" role="img" aria-label="Treemap of size by prefix">
                \(tiles(of: usage, in: .init(x: 0, y: 0, width: 1_152, height: 380), hue: nil, level: 0))</svg>
                <h2>Keys by size and TTL</h2>
                <div class="plots">\(bars("Key length", keys.keySizes))\(bars("Value size, with elements", keys.valueSizes))
                \(bars("TTL", keys.ttls.map { ($0.ttl, $0.keys) }))</div>
                <h2>Largest prefixes and keys</h2>
                <div class="plots">\(table(usage.table(by: .bytes, summary.hex)))
                \(table(summary.largestKeys(.max, keyBytes: 80)))</div>
                <h2>Size by shard</h2>
                <div class="columns">\(columns(keys))</div>

                """
        }
        if let engine = summary.engine { body += "<h2>Engine: \(report.engine?.rawValue ?? "")</h2>\n" + table(engine) }
        return HTMLPage.document(title: "Flotilla: \(report.path)", style: Self.style, body: body)
    }

    private func table(_ table: TableText?) -> String {
        table.map { HTMLPage.table($0.header, $0.rows, textColumns: $0.right.min() ?? 0) } ?? ""
    }

    /// Each tile is an `svg` element, which clips its label. A tile's descendants share its hue.
    private func tiles(of node: PrefixUsage, in bounds: Treemap.Rectangle, hue: Int?, level: Int) -> String {
        let parts = (node.children + [node.remainder]).filter { $0.usage.bytes > 0 }
            .sorted { $0.usage.bytes > $1.usage.bytes }
        let places = Treemap.layout(parts.map { Double($0.usage.bytes) }, in: bounds)
        return zip(parts, places).enumerated().map { number, tile in
            let (part, place) = tile
            let isRemainder = part.prefix == node.prefix
            let name = HTMLPage.escape(isRemainder ? PrefixUsage.remainderLabel : summary.hex.label(part.prefix))
            let own = hue ?? (210 + number * 137) % 360
            let inner = Treemap.Rectangle(
                x: 3, y: Self.labelHeight, width: place.width - 6, height: place.height - Self.labelHeight - 3)
            let hasLabel = inner.width > 24 && place.height > Self.labelHeight
            // A prefix of nearly all keys, such as a database, would give the whole map one hue.
            let passesHue = hue != nil || part.usage.bytes < node.usage.bytes / 10 * 9
            let nested =
                hasLabel && inner.height > 8 && !part.children.isEmpty
                ? tiles(of: part, in: inner, hue: passesHue ? own : nil, level: level + 1) : ""
            let colour = "hsl(\(own) \(isRemainder && hue == nil ? 0 : 50)% \(min(92, 70 + 8 * level))%)"
            return """
                <svg x="\(decimal(place.x, 1))" y="\(decimal(place.y, 1))" width="\(decimal(place.width, 1))" \
                height="\(decimal(place.height, 1))"><title>\(name) · \(size(part.usage.bytes)) · keys: \
                \(part.usage.keys)</title><rect width="100%" height="100%" fill="\(colour)"/>\
                \(hasLabel ? "<text x=\"6\" y=\"16\">\(name) \(size(part.usage.bytes))</text>" : "")\(nested)</svg>

                """
        }.joined()
    }

    private func bars(_ caption: String, _ histogram: SizeHistogram) -> String {
        bars(caption, histogram.buckets.map { ("under \(size($0.through + 1))", Int($0.count)) })
    }

    private func bars(_ caption: String, _ rows: [(label: String, count: Int)]) -> String {
        let most = rows.map(\.count).max() ?? 0
        let cells = rows.map { "<span>\($0)</span><i style=\"width:\(length($1, of: most))\"></i><span>\($1)</span>\n" }
        return "<figure><figcaption>\(caption)</figcaption><div class=\"bars\">\n\(cells.joined())</div></figure>"
    }

    private func columns(_ keys: KeySummary) -> String {
        let most = keys.largestShard?.bytes ?? 0
        return keys.shards.map {
            "<i style=\"height:\(length($0.bytes, of: most))\" "
                + "title=\"shard \($0.shard) · \(size($0.bytes)) · keys: \($0.keys)\"></i>\n"
        }.joined()
    }

    /// A CSS length that is visible for any value above zero.
    private func length(_ value: Int, of most: Int) -> String {
        value == 0 ? "0" : "max(1px,\(percent(value, of: most)))"
    }
}
