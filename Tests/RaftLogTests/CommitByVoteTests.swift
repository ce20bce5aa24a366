import RaftLog
import Testing

@Suite struct CommitByVoteTests {
    private func log(_ change: MembershipChange, writes: Int = 0) -> [Entry] {
        [Entry(index: 2, term: 1, kind: .membership, stamp: 0, payload: change.encoded)]
            + (0..<writes).map { DriverFixture.entry(3 + LogIndex($0), 1) }
    }

    private func promotion(_ id: UInt64) -> MembershipChange {
        .promote(ReplicaID(id), incarnation: DriverFixture.incarnation(ReplicaID(id)))
    }

    /// The replica with the longest log has not applied its promotion. In the group of four, the leader is down.
    @Test(arguments: [([1], [1]), ([1, 2, 3], [2, 3])] as [([UInt64], [UInt64])], [1, 5] as [Term])
    func aRestartedLearnerLearnsOfItsPromotion(old: (voters: [UInt64], running: [UInt64]), term: Term) throws {
        let group = DriverGroup()
        for id in old.running {
            group.start(
                id, term: term, log: log(promotion(4)), applied: 1,
                membership: DriverGroup.membership(voters: old.voters + [4]))
        }
        group.start(
            4, term: 1, log: log(promotion(4), writes: 1), applied: 0,
            membership: DriverGroup.membership(voters: old.voters, learners: [4]))
        try group.run()
        #expect(group.leader == 4)
    }

    /// The remaining voter has lost an entry that it had sent, and has not applied the removal.
    @Test(arguments: [1, 5] as [Term])
    func theRemainingVoterLearnsOfARemovalFromARefusal(term: Term) throws {
        let group = DriverGroup()
        let removal = MembershipChange.remove(ReplicaID(2))
        group.start(1, term: term, log: log(removal), applied: 0, membership: DriverGroup.membership(voters: [1, 2]))
        group.start(
            2, term: 1, log: log(removal, writes: 1), applied: 1, membership: DriverGroup.membership(voters: [1]))
        try group.run()
        #expect(group.leader == 1)
    }

    @Test(arguments: [LogPosition(index: 3, term: 2), LogPosition(index: 4, term: 1)])
    func anEntryThatIsNotInTheLogIsNotCommitted(committed: LogPosition) {
        let one = DriverFixture(logTerms: [1, 1])
        one.receive(2, term: 3, .requestVote(last: committed, isPreVote: true, force: false), committed: committed)
        #expect(one.driver.core.commit == 1 && one.driver.core.term == 1)
    }

    /// The leader of term 2 has another entry at index 3, which was committed in term 3.
    @Test func aDeposedLeaderCannotAppendAfterTheLearnedEntry() {
        let one = DriverFixture(logTerms: [1, 1], term: 2)
        let committed = LogPosition(index: 3, term: 1)
        one.receive(2, term: 4, .requestVote(last: committed, isPreVote: true, force: false), committed: committed)
        one.append(3, term: 2, after: LogPosition(index: 2, term: 1), [2, 2])
        #expect(one.driver.core.commit == 3 && one.driver.core.lastPosition == committed)
        #expect(one.driver.core.term == 3 && !one.driver.core.contradictsLeader)
    }
}
