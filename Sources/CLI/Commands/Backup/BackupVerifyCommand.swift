import ArgumentParser
import Client
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem

struct BackupVerifyCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "verify", abstract: "Read a backup back, and check every file. The default is the newest.",
        discussion: """
            Exit code 2 if the backup is damaged. The schedule records the result, and keeps another backup in place \
            of a damaged one. Unless you name one backup, it also reads the whole archived log.

            Example:
              flotilla backup verify
            """)

    private struct Output: Encodable {
        let location: BackupLocation
        let bytes: UInt64
        let consistent: Bool?
        let damage: String?
        let log: LogReport?
    }

    @OptionGroup var place: BackupLocationArgument
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let finder = try await BackupFinder(place.value, cluster.probe)
        let found = try finder.newest()
        let location = found.backup.location
        let verdict = try await finder.verify(found)
        let log = finder.location == location ? nil : try await finder.logs(beside: [found], verifies: true).first
        if cluster.format == .json {
            try writeJSON(
                Output(
                    location: location, bytes: verdict.bytes, consistent: verdict.consistent, damage: verdict.damage,
                    log: log)
            )
        } else {
            let good = "good; \(humanBytes(verdict.bytes)) read" + (verdict.consistent == false ? "; inconsistent" : "")
            try StandardOutput.writeLine(
                TerminalText.line("\(location): \(verdict.damage.map { "damaged: \($0)" } ?? good)"))
            if let log { try StandardOutput.write(TerminalText.escape(Array(log.text.utf8), keepsLines: true)) }
        }
        if verdict.damage != nil || log?.damage.isEmpty == false { throw Exit.notFound }
    }
}
