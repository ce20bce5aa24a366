import FlotillaAuth
import FlotillaRESP
import Keyspace
import Testing

@Suite final class PermissionTests {
    private var conversation = Conversation(id: 1, password: nil)

    private func reply(_ line: String) -> String {
        "\(conversation.hear(line.split(separator: " ").map { Array($0.utf8) }).turn)"
    }

    private func enforce(_ changes: [AuthChange]) throws {
        let policy = try changes.reduce(AuthPolicy()) { try $0.applying($1) }
        conversation.login.update(
            Authorizer(policy, isConfirmed: true, listener: .init(requiresTLS: true, allowsAnonymous: false)))
    }

    @Test func everyCommandDeclaresAPermission() {
        #expect(Command.permissions.count > 100 && Command.permissions.filter { $0.value == nil }.keys.sorted() == [])
    }

    @Test func execChecksQueuedCommandsAgain() throws {
        let setup =
            ["a", "b"].map { AuthChange.addUser($0, nil, roles: ["admin"], SessionMask(high: 1, low: 1)) } + [
                .setEnabled(true)
            ]
        try enforce(setup)
        conversation.login.connect(as: .client("a"))
        #expect(reply("MULTI").contains("OK") && reply("SLOWLOG GET").contains("QUEUED"))
        try enforce(setup + [.revokeRoles(user: "a", ["admin"])])
        #expect(reply("EXEC").contains("NOPERM"))
    }

    @Test func theDefaultUserDoesNotBypassARequiredCertificate() throws {
        try enforce([])
        conversation.login.connect(as: .anonymous)
        #expect(reply("AUTH default x").contains("WRONGPASS") && reply("GET a").contains("NOAUTH"))
    }
}
