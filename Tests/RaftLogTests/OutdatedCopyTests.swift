import RaftLog
import Testing

@Suite struct OutdatedCopyTests {
    /// The log ends at index 3. In the second case, its entries may differ from those that the leader has committed.
    @Test(arguments: [(Term(1), LogIndex(4)), (2, 3)])
    func aReplicaThatLostAcknowledgedEntriesStopsVoting(term: Term, acknowledged: LogIndex) {
        let one = DriverFixture(logTerms: [1, 1])
        one.receive(2, term: term, .heartbeat(commit: acknowledged, round: 0))
        one.now = 10_000
        one.driver.tick(now: one.now)
        one.receive(3, term: 5, .requestVote(last: LogPosition(index: 9, term: 4), isPreVote: false, force: true))
        #expect(one.settle().isEmpty)
        #expect(one.driver.core.hasLostEntries && one.driver.core.commit == 1)
    }

    @Test func aDeposedLeaderProvesNothing() {
        let one = DriverFixture(logTerms: [1, 2], term: 2)
        one.receive(2, term: 1, .heartbeat(commit: 9, round: 0))
        one.receive(3, term: 2, .heartbeat(commit: 3, round: 0))
        #expect(!one.driver.core.hasLostEntries && one.driver.core.commit == 3)
    }

    @Test func aReplacementIgnoresTheProgressOfItsPredecessor() {
        let one = DriverFixture(voters: .none)
        one.receive(2, term: 1, .heartbeat(commit: 9, round: 0))
        #expect(!one.driver.core.hasLostEntries)
    }
}
