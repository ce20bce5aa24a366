internal import FoundationEssentials

/// JSON as the commands print it: an object over several lines, or on one.
package func jsonText(_ value: some Encodable, isPretty: Bool = true) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    if isPretty { encoder.outputFormatting.insert(.prettyPrinted) }
    return String(decoding: try encoder.encode(value), as: UTF8.self) + "\n"
}

package func writeJSON(_ value: some Encodable, isPretty: Bool = true) throws {
    try StandardOutput.write(try jsonText(value, isPretty: isPretty))
}

/// Says in JSON that something has been carried out.
package func confirmJSON(_ value: some Encodable) throws {
    try StandardOutput.confirm(String(try jsonText(value).dropLast()))
}
