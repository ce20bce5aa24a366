import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaInspectCommands
internal import FlotillaOperations

/// `flotilla snapshot restore`.
struct RestoreVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: RestoreOptions.abstract, discussion: RestoreOptions.discussion)

    @OptionGroup var options: RestoreOptions
    @OptionGroup(title: "Security") var credentials: ClientSecurityOptions

    func run() async throws {
        try await options.run { LiveCluster(endpoints: $0, security: credentials.security(through: $0)) }
    }
}
