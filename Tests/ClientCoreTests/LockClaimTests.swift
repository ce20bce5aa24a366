import FlotillaClientCore
import Keyspace
import Testing

@Suite struct LockClaimTests {
    private typealias Update = (events: [(value: [UInt8], version: UInt64)], isCaughtUp: Bool)
    private let value = Array((String(repeating: "0", count: 32) + ":").utf8)

    /// The claim was acquired at version 10.
    private func holds(after updates: [Update]) -> Bool {
        var claim = LockClaim([1], id: Array(repeating: 0, count: 16), label: [], ttl: .seconds(8))
        let outcome = KvOutcome([.value(value, end: 1, version: 10)], time: 0)
        #expect(claim.finishAcquisition(outcome, sentAt: .zero, now: .zero) == .acquired(fencingToken: 10))
        var isListed = false
        for update in updates {
            let events = update.events.map {
                WatchEvent($0.value.isEmpty ? .delete : .put, key: [1], value: $0.value, at: .init(version: $0.version))
            }
            let token = WatchToken(cluster: 1, shardCount: 1, .key([1]), [.init(version: 0)], nil)
            claim.observe(WatchUpdate(events: events, token: token, isCaughtUp: update.isCaughtUp), isListed: &isListed)
        }
        return claim.lostAt > .zero
    }

    @Test func aHolderLosesTheLockWhenItsKeyIsDeletedOrReplaced() {
        let cases: [(updates: [Update], isHeld: Bool)] = [
            ([([], false), ([(value, 10)], true), ([], true), ([(value, 12)], true)], true),
            ([([([], 9), (value, 10)], true)], true),
            ([([], true)], false),
            ([([([7], 11)], false)], false),
            ([([(value, 10)], true), ([([], 11), (value, 12)], true)], false),
        ]
        #expect(cases.map { holds(after: $0.updates) } == cases.map(\.isHeld))
    }
}
