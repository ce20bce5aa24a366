import ArgumentParser
import Client
import FlotillaAuth
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem

struct RoleCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "role", abstract: "Manage roles.",
        discussion: """
            A role is a set of permissions. The roles admin, monitor, readonly and readwrite are built in.

            Examples:
              flotilla role add shop --read-write orders/ --read prices/
              flotilla role add cache --redis-db 0 --read-write session:
              flotilla user grant alice shop
            """,
        subcommands: [Add.self, Remove.self, List.self, GrantPermissions.self, Revoke.self])

    struct Add: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "add", abstract: "Create a role.")

        @Argument(help: "The role's name.") var name: String
        @OptionGroup var permissions: PermissionOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.addRole(name, permissions.grants)) }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "remove", abstract: "Delete a role, and revoke it from its users.")

        @Argument(help: "The role's name.") var name: String
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.removeRole(name)) }
    }

    struct List: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list", abstract: "List the roles and their permissions.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let listing: AuthListing = try await cluster.makeController().usersAndRoles()
            guard cluster.format == .json else {
                return try StandardOutput.write(
                    tableText(["ROLE", "PERMISSIONS"], listing.roles.map { [$0.name, $0.grants.text] }))
            }
            let roles: [JSONObject] = listing.roles.map { role in
                var object: JSONObject = JSONObject()
                object.set("name", role.name)
                object.set("permissions", role.grants.json)
                return object
            }
            try writeJSON(["roles": roles])
        }
    }

    struct GrantPermissions: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "grant", abstract: "Add permissions to a role.")

        @Argument(help: "The role's name.") var name: String
        @OptionGroup var permissions: PermissionOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.grant(role: name, permissions.atLeastOne())) }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "revoke", abstract: "Remove permissions from a role.")

        @Argument(help: "The role's name.") var name: String
        @OptionGroup var permissions: PermissionOptions
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.revoke(role: name, permissions.atLeastOne())) }
    }
}

struct PermissionOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Read keys with this prefix; '' covers all keys. Repeatable.", valueName: "prefix"))
    var read: [String] = []
    @Option(help: ArgumentHelp("Set and delete keys with this prefix. Repeatable.", valueName: "prefix"))
    var write: [String] = []
    @Option(help: ArgumentHelp("Both --read and --write. Repeatable.", valueName: "prefix"))
    var readWrite: [String] = []
    @Flag(help: "Read node status and metrics, and open the dashboard.") var monitor: Bool = false
    @Flag(help: "Access all keys, and manage the cluster, its users and its backups.") var admin: Bool = false
    @OptionGroup var redis: RedisDatabaseOption

    func validate() throws {
        if redis.database.isStandalone, admin || (read + write + readWrite).isEmpty {
            throw ValidationError(
                "--redis-db limits only --read, --write and --read-write; for a whole database, give --read-write ''.")
        }
    }

    private func stored(_ prefix: String) -> [UInt8] { redis.database.storedKey(ArgumentText.bytes(of: prefix)) }

    var grants: Set<Grant> {
        Grant.set(
            admin: admin, monitor: monitor, read: (read + readWrite).map(stored),
            write: (write + readWrite).map(stored))
    }

    func atLeastOne() throws(ValidationError) -> Set<Grant> {
        guard !grants.isEmpty else {
            throw ValidationError("Give --read, --write, --read-write, --monitor or --admin.")
        }
        return grants
    }
}
