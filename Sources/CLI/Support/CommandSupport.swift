package import ArgumentParser
internal import Bytes
package import Engines
internal import FoundationEssentials
internal import Glibc

/// Exit codes of every command (docs/operations/monitoring.md).
package enum Exit {
    package static let failed = ExitCode(1)
    /// Not found, compare failed, different, or damaged.
    package static let notFound = ExitCode(2)
    package static let usage = ExitCode(64)
    package static let unavailable = ExitCode(69)
    package static let outcomeUnknown = ExitCode(75)
}

/// How results are printed.
package enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case table, json
}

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

/// A number with so many digits after the point, as C prints it.
package func decimal(_ value: Double, _ places: Int) -> String {
    withVaList([Int32(clamping: places), value]) { arguments in
        // The largest number has 309 digits.
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 400) { buffer in
            let count = vsnprintf(buffer.baseAddress, buffer.count, "%.*f", arguments)
            return String(decoding: UnsafeRawBufferPointer(buffer).prefix(max(0, Int(count))), as: UTF8.self)
        }
    }
}

/// A number with as many digits as it needs.
package func plain(_ value: Double) -> String {
    let text = "\(value)"
    return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
}

/// Numbers with a unit that people read.
package func humanBytes(_ bytes: UInt64) -> String {
    var value = Double(bytes)
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if value < 1024 { return unit == "B" ? "\(bytes) B" : "\(decimal(value, 1)) \(unit)" }
        value /= 1024
    }
    return "\(decimal(value, 1)) TiB"
}

/// A list divided by commas, without blanks.
package func commaList(_ text: some StringProtocol) -> [String] {
    text.split(separator: ",").map { $0.withoutBlanks }.filter { !$0.isEmpty }
}

extension EngineError {
    package var exitCode: ExitCode {
        switch self {
        case .corruption, .familyMissing, .tooLarge: Exit.notFound
        case .locked, .busy: Exit.unavailable
        default: Exit.failed
        }
    }

    /// One line that names the thing and the remedy, from a command that works on stopped nodes.
    package var sentence: String {
        guard case .locked(let path, _) = self else { return description }
        guard let identity = try? NodeDirectory.identity(at: path) else { return description }
        return "\(self), or save a snapshot while it runs (flotilla snapshot save --endpoints HOST:PORT --group "
            + "\(identity.groupId) --out SNAPSHOT)"
    }
}

/// Runs what works on directories; an error becomes one line and its exit code.
package func reportEngine<Result>(_ body: () throws(EngineError) -> Result) throws -> Result {
    do throws(EngineError) { return try body() } catch {
        note("flotilla: \(error.sentence)")
        throw error.exitCode
    }
}
