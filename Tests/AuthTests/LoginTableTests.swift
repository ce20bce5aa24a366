import FlotillaAuth
import Testing

@Suite final class LoginTableTests {
    private var table = LoginTable<Int>()

    /// Password 0 is correct.
    @discardableResult
    private func attempt(_ password: UInt8, from address: String = "a", at now: UInt64 = 0) -> LoginTable<Int>.Decision
    {
        let decision = table.begin([password], user: "u", address: address, now: now, waiter: 0)
        if decision == .verify { _ = table.finish([password], isCorrect: password == 0) }
        return decision
    }

    @Test func equalAttemptsShareOneHash() {
        let decisions = (0..<3).map { table.begin([0], user: "u", address: "a", now: 0, waiter: $0) }
        let waiters = table.finish([0], isCorrect: true)
        #expect(decisions == [.verify, .wait, .wait] && waiters == [0, 1, 2] && attempt(0) == .accepted)
    }

    @Test func aThrottledAddressCannotUseTheCacheAsAnOracle() {
        attempt(0, from: "b")
        #expect((1...6).map { attempt($0) } == Array(repeating: .verify, count: 5) + [.throttled])
        #expect(attempt(0) == .throttled && attempt(0, from: "b") == .accepted)
        #expect(attempt(0, at: LoginLimits.guessInterval) == .accepted)
    }

    @Test func anOutdatedPasswordLocksNobodyOut() {
        for _ in 0..<100 { attempt(1) }
        #expect(attempt(1) == .rejected && attempt(0) == .verify)
    }

    @Test(arguments: [(1, LoginLimits.pendingPerAddressMax), (100, LoginLimits.pendingMax)])
    func pendingHashesAreBounded(addresses: Int, limit: Int) {
        let decisions = (0..<100).map {
            table.begin([UInt8($0)], user: "\($0)", address: "\($0 % addresses)", now: 0, waiter: 0)
        }
        #expect(decisions.count { $0 == .verify } == limit && decisions.last == .busy)
    }
}
