import FlotillaDataModel
import FlotillaSharding
import Keyspace
import Testing

/// `KeyGuard.absentSince`, which implements `WATCH` on an absent key.
@Suite struct AbsenceGuardTests {
    private static let set = command("{k}", .set(value: [1]))
    private static let setWithTTL = command("{k}", .set(value: [1], .lasts(5)))
    private static let histories: [[GroupCommand]] = [
        [set, command("{k}", .delete())], [set, .write(key: bytes("{k}"), .delete, nil)],
        [command("{k}", .set(value: [1]), .delete())],
        [set, command("{k}", .rename(to: bytes("{k}2"), replaces: true))],
        [set, .clear(0, after: [])], [setWithTTL], [setWithTTL, .passTime],
    ]
    private let group: MachineBench<GroupMachine>

    init() throws { group = try .finalized() }

    private func commits(after commands: [GroupCommand]) throws -> Bool {
        let watch = KeyGuard(bytes("{k}"), .absent, absentSince: try group.reader.readVersion(of: 0))
        for command in commands {
            try group.run(command)
            group.now += 10
        }
        try group.restart()
        let reply = try group.run(.transact(KvTransaction([KeyStep(bytes("{k}"), .read)], guards: [watch]), nil))
        if case .transacted(let outcome) = reply { return outcome.isCarriedOut }
        Issue.record("unexpected reply \(reply)")
        return false
    }

    private func otherDeletions(_ count: Int) -> GroupCommand {
        .transact(KvTransaction((0..<count).map { KeyStep(bytes("{k}\($0)"), .set(value: [], .until(1))) }), nil)
    }

    @Test(arguments: histories) func keyThatCameAndWentAborts(history: [GroupCommand]) throws {
        #expect(try !commits(after: history))
        #expect(try commits(after: [.passTime]))
    }

    @Test func otherKeysAbortOnlyBeyondTheHistory() throws {
        #expect(try commits(after: [otherDeletions(16_384), command("{k}", .delete())]))
        #expect(try !commits(after: [otherDeletions(16_384), otherDeletions(64)]))
    }

    @Test func migrationAborts() throws {
        let away = ShardEpoch(shard: 0, epoch: 2)
        #expect(try !commits(after: [.freeze(away, to: 8), .collect(away), group.arrival(epoch: 3, version: 500)]))
        #expect(try commits(after: []))
    }
}
