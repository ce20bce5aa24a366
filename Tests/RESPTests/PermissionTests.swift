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

    @Test func serverCommandsNeedTheirPermissions() throws {
        let users = ["admin": ["admin"], "monitor": ["monitor"], "plain": []]
        try enforce(users.map { .addUser($0, nil, roles: Set($1), SessionMask(high: 1, low: 1)) } + [.setEnabled(true)])
        func check(_ user: String, isDenied: Bool, _ commands: String) {
            conversation.login.connect(as: .client(user))
            for line in commands.split(separator: ",") {
                #expect(reply(String(line)).contains("NOPERM") == isDenied, "\(line)")
            }
        }
        let monitor =
            "DBSIZE,CLIENT LIST,SLOWLOG LEN,PUBSUB CHANNELS,PUBSUB SHARDCHANNELS,PUBSUB NUMSUB,PUBSUB SHARDNUMSUB,PUBSUB NUMPAT"
        let admin =
            "SLOWLOG GET,SLOWLOG RESET,FLUSHALL,FLUSHDB,CLIENT KILL x,CONFIG SET a b,ACL USERS,ACL LIST,SCRIPT FLUSH,SCRIPT KILL"
        check("plain", isDenied: false, "PING,INFO,CONFIG GET a,CLIENT INFO,CLUSTER SLOTS,COMMAND COUNT,SLOWLOG HELP")
        check("plain", isDenied: true, monitor)
        check("monitor", isDenied: false, monitor)
        check("monitor", isDenied: true, admin)
        check("admin", isDenied: false, admin)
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
