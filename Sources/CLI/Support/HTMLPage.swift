/// Builds self-contained reports. A page has no script and loads nothing, and follows the system's colour scheme.
package enum HTMLPage {
    /// `style` and `body` are markup; pass users' text through `escape` first.
    package static func document(title: String, style: String, body: String) -> String {
        """
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width">
        <meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
        <title>\(escape(title))</title>
        <style>
        \(baseStyle)
        \(style)
        </style>
        \(body)
        </html>

        """
    }

    /// Escapes every cell. The first `textColumns` columns are aligned left, and the others right.
    package static func table(_ header: [String], _ rows: [[String]], textColumns: Int) -> String {
        func row(_ cells: [String], _ tag: String) -> String {
            let cells = cells.enumerated().map { column, cell in
                "<\(tag)\(column < textColumns ? " class=\"words\"" : "")>\(escape(cell))</\(tag)>"
            }
            return "<tr>\(cells.joined())</tr>\n"
        }
        return "<div class=\"scroll\"><table>\n" + row(header, "th") + rows.map { row($0, "td") }.joined()
            + "</table></div>"
    }

    /// Escapes every name and value.
    package static func definitions(_ items: [(name: String, value: String)]) -> String {
        "<dl>\n" + items.map { "<dt>\(escape($0.name))</dt><dd>\(escape($0.value))</dd>\n" }.joined() + "</dl>"
    }

    /// Safe in elements and quoted attributes. Works on scalars: `<` and a combining mark are one `Character`.
    package static func escape(_ text: String) -> String {
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": escaped += "&amp;"
            case "<": escaped += "&lt;"
            case ">": escaped += "&gt;"
            case "\"": escaped += "&quot;"
            case "'": escaped += "&#39;"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }

    private static let baseStyle: String = """
        :root { color-scheme: light dark; --ink: #1b1f24; --page: #fff; --soft: #6a737d; --line: #d7dce1; }
        @media (prefers-color-scheme: dark) {
          :root { --ink: #e4e8ec; --page: #14181d; --soft: #98a2ad; --line: #333b44; } }
        body { font: 15px/1.45 system-ui, sans-serif; color: var(--ink); background: var(--page); max-width: 72rem;
          margin: 2rem auto; padding: 0 1rem; }
        h2 { margin-top: 2.5rem; border-bottom: 1px solid var(--line); }
        dl { display: grid; grid-template-columns: max-content 1fr; gap: .1rem 1rem; }
        dt { color: var(--soft); } dd { margin: 0; overflow-wrap: anywhere; }
        .plots { display: flex; flex-wrap: wrap; gap: 1rem 2rem; }
        figure { margin: 0; } figcaption, .legend { color: var(--soft); font-size: 13px; }
        .scroll { overflow-x: auto; } table { border-collapse: collapse; font-size: 13px; margin: 1rem 0; }
        th, td { padding: .2rem .6rem; text-align: right; border-bottom: 1px solid var(--line); white-space: nowrap; }
        th { color: var(--soft); font-weight: 600; } .words { text-align: left; }
        """
}
