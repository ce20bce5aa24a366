/// Combines the pages of several processes. Prometheus requires one header per metric, followed by all its samples.
package struct MergedMetrics {
    private var families: [String] = []
    private var indexes: [Substring: Int] = [:]

    package init() {}

    package var text: String { families.joined() }

    /// - Parameters:
    ///   - page: the output of `MetricsText`.
    ///   - replica: the label for all its samples. It must need no escaping.
    package mutating func add(_ page: String, replica: String) {
        let label = "replica=\"\(replica)\""
        var family: (index: Int, isNew: Bool)?
        for line in page.utf8.split(separator: UInt8(ascii: "\n")).map(Substring.init) {
            if line.hasPrefix("# HELP ") {
                let name = line.dropFirst("# HELP ".count).prefix { $0 != " " }
                let index = indexes[name] ?? families.count
                (indexes[name], family) = (index, (index, index == families.count))
                if index == families.count { families.append("") }
            }
            guard let (index, isNew) = family else { continue }
            if line.hasPrefix("#") {
                if isNew { families[index] += line + "\n" }
            } else if let end = line.firstIndex(where: { $0 == "{" || $0 == " " }) {
                families[index] +=
                    "\(line[..<end]){\(label)\(line[end] == "{" ? "," : "} ")\(line[end...].dropFirst())\n"
            }
        }
    }
}
