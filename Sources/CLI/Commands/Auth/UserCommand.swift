import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSystem

struct UserCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "user", abstract: "Manage users.",
        discussion: """
            A user authenticates with a password, or with a client certificate whose common name is the user's name.

            Example:
              flotilla user add alice --role readwrite
            """,
        subcommands: [Add.self, Passwd.self, Remove.self, List.self, GrantRoles.self, Revoke.self])

    struct Add: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "add", abstract: "Create a user. Prompts for a password.")

        @Argument(help: "The user's name.") var name: String
        @Option(help: "A role to grant. Repeatable.") var role: [String] = []
        @OptionGroup var password: NewPasswordOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.addUser(name, password: password.read(), roles: role)) }
    }

    struct Passwd: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "passwd", abstract: "Change a user's password, and end the logins that used the old one.")

        @Argument(help: "The user's name.") var name: String
        @OptionGroup var password: NewPasswordOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.setPassword(user: name, password.read())) }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "remove", abstract: "Delete a user.")

        @Argument(help: "The user's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.removeUser(name)) }
    }

    struct List: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list", abstract: "List the users and their roles.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let users: [AuthListing.User] = try await cluster.makeController().usersAndRoles().users
            if cluster.format == .json { return try writeJSON(["users": users]) }
            let rows: [[String]] = users.map {
                [$0.name, $0.hasPassword ? "yes" : "no", $0.roles.isEmpty ? "-" : $0.roles.joined(separator: ", ")]
            }
            try StandardOutput.write(tableText(["USER", "PASSWORD", "ROLES"], rows))
        }
    }

    struct GrantRoles: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "grant", abstract: "Give roles to a user.")

        @Argument(help: "The user's name.") var name: String
        @Argument(help: "One or more roles.") var roles: [String]
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.grantRoles(user: name, roles)) }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "revoke", abstract: "Take roles from a user.")

        @Argument(help: "The user's name.") var name: String
        @Argument(help: "One or more roles.") var roles: [String]
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.revokeRoles(user: name, roles)) }
    }
}
