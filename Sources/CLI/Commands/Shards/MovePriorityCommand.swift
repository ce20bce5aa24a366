import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import Keyspace

struct MovePriorityCommand: AsyncParsableCommand, ControllerChange {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "move-priority", abstract: "Set the priority of all running and future migrations.",
        discussion: """
            With low, migrations pause for most of the time while clients are active. With high, they do not slow \
            down for clients. A node's --move-rate applies at every priority. `controller moves` prints the \
            current priority.

            Example:
              flotilla controller move-priority high
            """)
    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "low, normal or high. A new cluster has normal.", transform: priority(named:))
    var priority: MovePriority

    private static func priority(named name: String) throws -> MovePriority {
        guard let priority = MovePriority.allCases.first(where: { $0.name == name }) else {
            throw ValidationError("Give low, normal or high.")
        }
        return priority
    }

    func run() async throws {
        try await change { (client) throws(ClientError) in
            try await client.setMovePriority(priority)
        } told: { config, _ in
            "the migration priority is \(config.map.movePriority.name)"
        }
    }
}
