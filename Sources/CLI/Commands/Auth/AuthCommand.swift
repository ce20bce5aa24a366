import ArgumentParser
import Client
import FlotillaAuth
import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaSystem

struct AuthCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "auth", abstract: "Turn authentication on or off.",
        discussion: """
            Authentication needs TLS on every node; see docs/operations/security.md.

            Example:
              flotilla user add admin --role admin
              flotilla auth enable
            """,
        subcommands: [Enable.self, Disable.self, Status.self])

    struct Enable: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "enable", abstract: "Require a user for every request, and enforce roles.")

        @Flag(help: "Proceed although some nodes are unreachable.") var force: Bool = false
        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.enable(force: force)) }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "disable", abstract: "Give every client admin rights. Users and roles are kept.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.disable) }
    }

    struct Status: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "status", abstract: "Print whether authentication is enabled, and your user and permissions.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let status: AuthStatus = try await cluster.makeController().authStatus()
            guard cluster.format == .json else {
                return try StandardOutput.writeLine(
                    """
                    authentication: \(status.isEnabled ? "enabled" : "disabled")
                    user: \(status.rights.user)
                    permissions: \(status.rights.grants.text)
                    """)
            }
            var object: JSONObject = JSONObject()
            object.set("enabled", status.isEnabled)
            object.set("user", status.rights.user)
            object.set("permissions", status.rights.grants.json)
            try writeJSON(object)
        }
    }
}

extension ClusterOptions {
    func submit(_ change: AuthRequest) async throws {
        let (revision, pending): (UInt64, [String]) = try await makeController().change(change)
        if !pending.isEmpty {
            note(
                "flotilla: warning: not yet confirmed by \(pending.joined(separator: ", ")); a node applies the change "
                    + "when it reaches the controller")
        }
        guard format == .json else { return try StandardOutput.confirm("OK") }
        var object: JSONObject = JSONObject()
        object.set("revision", revision)
        object.set("pendingNodes", pending)
        try confirmJSON(object)
    }
}

extension Set<Grant> {
    var text: String { isEmpty ? "-" : sorted().map(\.description).joined(separator: ", ") }

    var json: [JSONObject] {
        sorted().map { grant in
            var object: JSONObject = JSONObject()
            object.set("permission", grant.name)
            if let prefix = grant.prefix { object.setBytes("prefix", prefix) }
            return object
        }
    }
}
