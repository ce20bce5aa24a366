import ArgumentParser
import FlotillaBackup
import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

/// One backup in the output of `backup list` and `backup now`.
struct BackupRow: Encodable {
    enum Status: String, Encodable {
        case ok, inconsistent, damaged, missing
    }

    let location: BackupLocation
    let startedAtMs: UInt64?
    let bytes: UInt64?
    /// `nil` for a backup by release 0.3.0 or earlier, or of stopped nodes.
    let consistent: Bool?
    let status: Status

    init(_ backup: StoredBackup, _ run: BackupSchedule.Run? = nil) {
        (location, startedAtMs) = (backup.location, run?.startedAt ?? backup.startedAtMs)
        (bytes, consistent) = (backup.receipt.fileBytes ?? run?.bytes, backup.receipt.consistent)
        status =
            !backup.hasFiles ? .missing : run?.damage != nil ? .damaged : consistent == false ? .inconsistent : .ok
    }

    static func write(_ rows: [BackupRow]) throws {
        let cells = rows.map {
            [
                $0.startedAtMs.map(timeText) ?? "-", $0.bytes.map(humanBytes) ?? "-", $0.status.rawValue,
                "\($0.location)",
            ]
        }
        try StandardOutput.write(
            TerminalText.escape(
                Array(tableText(["STARTED", "SIZE", "STATUS", "LOCATION"], cells).utf8), keepsLines: true))
    }
}

extension LogReport {
    var text: String {
        let lines =
            windows.map { "restorable: \($0.text)" + ($0.endedBy.map { "; it ends because \($0)" } ?? "") }
            + (windows.isEmpty
                ? ["no time is restorable until \(opensAtMs.map(LogTime.text) ?? "the next backup")"] : [])
            + damage.filter { problem in !windows.contains { $0.endedBy == problem } }
        let size = "\(counted(segments, "segment")), \(humanBytes(bytes))"
        return "archived log in \(location): \(size)\n" + lines.map { "  \($0)\n" }.joined()
    }
}

struct BackupListCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "list", abstract: "List the backups and the restore windows that a target holds now.",
        discussion: """
            The hosts read the target, so the command needs no access to it. Without a running cluster, give a location \
            that this machine can read.

            Example:
              flotilla backup list s3://backups/flotilla
            """)

    private struct Output: Encodable {
        let backups: [BackupRow]
        let logs: [LogReport]?
    }

    @OptionGroup var place: BackupLocationArgument
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let finder = try await BackupFinder(place.value, cluster.probe)
        let runs = Dictionary(finder.scheduled) { $1 }
        var backups = finder.found.map(\.backup)
        for location in Set(runs.keys).subtracting(backups.map(\.location)) {
            backups.append(StoredBackup(location: location))
            backups[backups.count - 1].hasFiles = false
        }
        let rows = backups.sorted { BackupFinder.order(of: $0.location) < BackupFinder.order(of: $1.location) }.map {
            BackupRow($0, runs[$0.location])
        }
        let logs = try await finder.logs(beside: finder.found, verifies: false)
        if cluster.format == .json { return try writeJSON(Output(backups: rows, logs: logs.isEmpty ? nil : logs)) }
        if rows.isEmpty { return note("there are no backups at \(finder.location)") }
        try BackupRow.write(rows)
        for log in logs { try StandardOutput.write(TerminalText.escape(Array("\n\(log.text)".utf8), keepsLines: true)) }
    }
}
