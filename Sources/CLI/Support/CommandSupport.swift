package import ArgumentParser
internal import Bytes
package import Engines
internal import FlotillaSystem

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
}

/// Runs what works on directories; an error becomes one line and its exit code.
package func reportEngine<Result>(_ body: () throws(EngineError) -> Result) throws -> Result {
    do throws(EngineError) { return try body() } catch {
        note("flotilla: \(error.sentence)")
        throw error.exitCode
    }
}
