import FlotillaAuth
import Keyspace
import Testing

@Suite struct AuthorizerTests {
    private func authorizer(_ policy: AuthPolicy, confirmed: Bool = true, tls: Bool = true, anonymous: Bool = true)
        -> Authorizer
    {
        Authorizer(policy, isConfirmed: confirmed, listener: .init(requiresTLS: tls, allowsAnonymous: anonymous))
    }

    /// The highest permission that the principal has.
    private func level(_ principal: Principal, _ authorizer: Authorizer) -> Permission? {
        [.node, .admin, .monitor, .authenticated, .anyone].first { (try? authorizer.require($0, of: principal)) != nil }
    }

    @Test func principalsHaveTheRightsOfTheirRoles() throws {
        let enabled = try authorizer(.sample, tls: false)
        #expect(level(.node, enabled) == .node && level(.user("root"), enabled) == .admin)
        #expect(level(.login("Kim", salt: [1]), enabled) == .authenticated)
        // U+212A is canonically equivalent to K.
        for stranger in [.anonymous, .user("x"), .login("Kim", salt: [2]), Principal(.client("\u{212A}im"))] {
            #expect(level(stranger, enabled) == .anyone)
        }
    }

    @Test func withoutAuthenticationTheListenerDecides() {
        #expect(level(.anonymous, authorizer(AuthPolicy(), tls: false)) == .node)
        #expect(level(.anonymous, authorizer(AuthPolicy())) == .admin)
        #expect(level(.anonymous, authorizer(AuthPolicy(), anonymous: false)) == .anyone)
        #expect(level(.user("x"), authorizer(AuthPolicy(), anonymous: false)) == .admin)
    }

    @Test(arguments: [false, true]) func aPasswordNeverGivesMoreThanItsRoles(anonymous: Bool) throws {
        let disabled = try authorizer(.sample.applying(.setEnabled(false)), anonymous: anonymous)
        let login = Principal.login("Kim", salt: [1])
        let forwarded = Principal.user(disabled.forwardedName(of: login))
        #expect(level(login, disabled) == .authenticated && level(forwarded, disabled) == .authenticated)
        #expect(try level(forwarded, authorizer(.sample)) == .authenticated)
        #expect(level(forwarded, authorizer(AuthPolicy())) == .anyone)
        #expect(level(.login("Kim", salt: [2]), disabled) == .anyone)
        #expect(level(.user(disabled.forwardedName(of: .user("Kim"))), disabled) == .admin)
        #expect(try authorizer(.sample).forwardedName(of: login) == "Kim")
    }

    @Test(arguments: [false, true]) func aStoredPasswordEndsSharedLogins(isEnabled: Bool) throws {
        let current = try authorizer(isEnabled ? .sample : .sample.applying(.setEnabled(false)))
        #expect(level(.sharedLogin("root"), current) == .admin && level(.sharedLogin("Kim"), current) == .anyone)
        #expect(level(.sharedLogin("default"), current) == (isEnabled ? .anyone : .admin))
    }

    @Test func anUnconfirmedPolicyServesNoKeysAndNoStrangers() throws {
        for policy in try [AuthPolicy(), .sample, .sample.applying(.setEnabled(false))] {
            let starting = authorizer(policy, confirmed: false)
            #expect(level(.anonymous, starting) == .anyone && level(.node, starting) == .node)
            #expect(level(.user("root"), starting) == (policy.isEnabled ? .admin : .anyone))
            #expect(throws: Authorizer.unconfirmed) { try starting.keyRights(of: .user("root")) }
        }
    }

    @Test func prefixChecksMatchALinearSearch() {
        let keys = (0..<3).reduce([[UInt8]()]) { keys, _ in [[]] + keys.flatMap { [[0] + $0, [255] + $0] } }
        let short = keys.filter { $0.count < 3 }
        for subset in 0..<1 << short.count {
            let prefixes = short.indices.filter { subset >> $0 & 1 == 1 }.map { short[$0] }
            let rights = Rights(user: "u", grants: Set(prefixes.map(Grant.read)))
            #expect(keys.allSatisfy { key in rights.canRead(key) == prefixes.contains { key.starts(with: $0) } })
            #expect(!keys.contains { rights.canWrite($0) })
        }
    }

    @Test(arguments: [
        ("a/", "a0", true), ("a/x", "a/y", true), ("a/", "a0\0", false), ("a/", "", false), ("a", "a0", false),
    ])
    func aRangeMustStayWithinAPrefix(start: String, end: String, isAllowed: Bool) throws {
        #expect(
            try authorizer(.sample).rights(of: .user("Kim")).canRead(from: bytes(start), to: bytes(end)) == isAllowed)
    }
}
