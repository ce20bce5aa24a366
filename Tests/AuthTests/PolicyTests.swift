import Bytes
import FlotillaAuth
import Keyspace
import Testing

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

extension AuthPolicy {
    static let mask = SessionMask(high: 1, low: 2)

    static var sample: AuthPolicy {
        get throws {
            let changes: [AuthChange] = [
                .addRole("shop", [.read(prefix: bytes("a/")), .write(prefix: bytes("a/b"))]),
                .addRole("ops", [.admin, .monitor]), .addUser("root", nil, roles: ["ops"], mask),
                .addUser("Kim", PasswordHash(rounds: 9, salt: [1], key: [2]), roles: ["shop"], mask), .setEnabled(true),
            ]
            return try changes.reduce(AuthPolicy()) { try $0.applying($1) }
        }
    }
}

@Suite struct PolicyTests {
    @Test(arguments: [
        AuthChange.removeUser("root"), .revokeRoles(user: "root", ["ops"]), .removeRole("ops"),
        .revoke(role: "ops", [.admin]),
    ])
    func theLastAdminStays(change: AuthChange) throws {
        let error = #expect(throws: KvError.self) { try AuthPolicy.sample.applying(change) }
        #expect(error?.message.contains("last admin") == true)
        #expect(try AuthPolicy.sample.applying(.grantRoles(user: "Kim", ["admin"])).applying(change).revision == 7)
    }

    @Test func enablingNeedsAnAdmin() { #expect(throws: KvError.self) { try AuthPolicy().applying(.setEnabled(true)) } }

    @Test(arguments: [
        "", "a b", "a:b", "a\nb", "é", "(node)", "flotilla-node", "Kim", String(repeating: "a", count: 65),
    ])
    func invalidAndTakenNamesAreRefused(name: String) {
        #expect(throws: KvError.self) {
            try AuthPolicy.sample.applying(.addUser(name, nil, roles: [], AuthPolicy.mask))
        }
    }

    @Test(arguments: [
        AuthChange.revoke(role: "shop", [.read(prefix: [97])]), .revokeRoles(user: "Kim", ["ops"]),
        .removeRole("admin"),
        .grantRoles(user: "Kim", ["none"]), .addRole("monitor", []), .setPassword(user: "nobody", nil),
    ])
    func mistakesAreNotSilent(change: AuthChange) {
        #expect(throws: KvError.self) { try AuthPolicy.sample.applying(change) }
    }

    @Test func aRecreatedRoleHasNoUsers() throws {
        #expect(
            try AuthPolicy.sample.applying(.removeRole("shop")).applying(.addRole("shop", [.admin])).users["Kim"]?.roles
                == [])
    }

    @Test func theSizeIsBounded() throws {
        let grants = Set((0..<128).map { Grant.read(prefix: [UInt8](repeating: $0, count: 256)) })
        let full = try (0..<7).reduce(AuthPolicy()) { try $0.applying(.addRole("r\($1)", grants)) }
        #expect(throws: KvError.self) { try full.applying(.addRole("more", grants)) }
    }

    @Test func encodingRoundTripsAndDetectsTruncation() throws {
        let encoded = try AuthPolicy.sample.encoded
        #expect(try AuthPolicy(encoded: encoded) == .sample)
        for length in encoded.indices {
            #expect(throws: CodingError.self) { try AuthPolicy(encoded: Array(encoded[..<length])) }
        }
    }

    @Test func quotingKeepsTextInOneField() { #expect(quoted("a\"\n\\\u{1b}é") == #""a\"\x0a\\\x1b\xc3\xa9""#) }
}
