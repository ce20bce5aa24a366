internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaOperations
internal import FlotillaSystem
internal import Keyspace

/// The progress and the output of an import from Redis.
final class RedisImportReport: RedisImportObserver {
    /// JSON is printed at the end, so its list is bounded. A table lists every key.
    private static let jsonProblemsMax: Int = 1_000
    private static let shownKeyBytesMax: Int = 1_024
    /// The interval of progress lines if standard error is not a terminal.
    private static let logInterval: Duration = .seconds(10)

    var estimatedKeys: UInt64 = 0
    private let format: OutputFormat
    private let bar: TerminalBar = TerminalBar()
    private var problems: [JSONObject] = []
    private var loggedAt: ContinuousClock.Instant = .now

    init(format: OutputFormat) { self.format = format }

    func showProgress(_ action: String, keys: Int, items: Int) {
        let text =
            "\(action) \(keys) of about \(counted(estimatedKeys, "key"))"
            + (items > 0 ? ", and \(counted(items, "item"))" : "")
        bar.show(UInt64(keys), of: estimatedKeys, text)
        guard !StandardError.isTerminal, .now - loggedAt >= Self.logInterval else { return }
        loggedAt = .now
        note("flotilla: \(text)")
    }

    func clearProgress() { bar.clear() }

    func list(_ key: [UInt8], database: Int, cause: String) throws {
        let shown = Array(key.prefix(Self.shownKeyBytesMax))
        if format == .table {
            bar.clear()
            try StandardOutput.writeLine(
                "db\(database)\t\(BytesText.escaped(shown))\(shown == key ? "" : "…")\t\(cause)")
        } else if problems.count < Self.jsonProblemsMax {
            var problem = JSONObject()
            problem.set("database", database)
            problem.setBytes("key", shown)
            problem.set("keyBytes", key.count)
            problem.set("cause", cause)
            problems.append(problem)
        }
    }

    func summarize(_ read: RedisImportPass.Counts, verified: RedisImportPass.Counts?, isDryRun: Bool) throws {
        guard format == .table else {
            var summary = JSONObject()
            summary.set("records", read.total)
            summary.set("imported", isDryRun ? 0 : read.succeeded)
            summary.set("expired", read.expired)
            summary.set("skipped", read.skipped)
            summary.set("problems", problems)
            if let verified {
                summary.set("verified", verified.succeeded)
                summary.set("different", verified.different)
            }
            return try confirmJSON(summary)
        }
        var parts = [
            isDryRun
                ? "\(counted(read.succeeded + read.different, "key")) would fit"
                : "imported \(counted(read.succeeded, "key"))"
        ]
        if read.expired > 0 { parts.append("\(read.expired) expired or were deleted meanwhile") }
        if read.skipped > 0 { parts.append("\(isDryRun ? "would skip" : "skipped") \(read.skipped), listed above") }
        if let verified { parts.append("\(verified.succeeded) are equal and \(verified.different) differ") }
        try StandardOutput.confirm(parts.joined(separator: "; "))
    }
}
