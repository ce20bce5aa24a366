import ArgumentParser
import FlotillaCommandSupport
import FlotillaServer
internal import FlotillaSystem
import FoundationEssentials
import Logging
import Synchronization

/// Writes one line per event to standard error, without blocking.
struct ServerLog: LogHandler {
    enum Format: String, ExpressibleByArgument, CaseIterable {
        case text, json
    }

    private static let writesJSON: Atomic<Bool> = Atomic(false)

    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]

    /// Applies to all loggers of the process.
    static func use(_ format: Format) { writesJSON.store(format == .json, ordering: .relaxed) }

    static func logger(_ level: Logger.Level) -> Logger {
        Logger(label: "flotilla") { _ in ServerLog(logLevel: level) }
    }

    /// A message that no log level hides. In text format it looks like any other command's.
    static func report(_ message: String, level: Logger.Level = .critical) {
        guard writesJSON.load(ordering: .relaxed) else {
            return write("flotilla: \(level == .warning ? "warning: " : "")\(message)")
        }
        logger(level).log(level: level, "\(message)")
    }

    /// A line without a level or format.
    static func write(_ text: String) { LogQueue.standardError.append(text + "\n") }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let time: String = Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(Date())
        var fields: [String: String] = metadata.merging(event.metadata ?? [:]) { $1 }.mapValues(\.description)
        if let error = event.error { fields["error"] = "\(error)" }
        let line: String
        if Self.writesJSON.load(ordering: .relaxed) {
            fields.merge(["time": time, "level": event.level.rawValue, "message": event.message.description]) { $1 }
            line = (try? jsonText(fields, isPretty: false)) ?? ""
        } else {
            let context: String = fields.map { " \($0.key)=\($0.value)" }.sorted().joined()
            let text: String = "\(time) \(event.level) flotilla:\(context) [\(event.source)] \(event.message)"
            line = text.split(whereSeparator: \.isNewline).joined(separator: "\\n") + "\n"
        }
        LogQueue.standardError.append(line)
    }
}
