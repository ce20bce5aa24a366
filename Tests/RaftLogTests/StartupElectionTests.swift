import RaftLog
import Testing

@Suite struct StartupElectionTests {
    private func started(campaignsAtStart: Bool = true, voters: Int = 3) -> DriverFixture {
        var configuration = ReplicaDriver.Configuration()
        configuration.core.electionTimeout = 5_000
        configuration.core.campaignsAtStart = campaignsAtStart
        let members = Array(DriverFixture.membership.members.prefix(voters))
        return DriverFixture(configuration: configuration, voters: Membership(members: members))
    }

    /// Counts the rounds of pre-votes until this time.
    private func campaigns(_ node: DriverFixture, until end: Milliseconds) -> Int {
        var count = 0
        while node.now < end {
            node.now += 10
            node.driver.tick(now: node.now)
            if node.settle().contains(where: { if case .requestVote(_, true, _) = $0 { true } else { false } }) {
                count += 1
            }
        }
        return count
    }

    @Test(arguments: [true, false]) func singleVoterLeadsAtOnce(isEnabled: Bool) {
        let node = started(campaignsAtStart: isEnabled, voters: 1)
        _ = campaigns(node, until: 10)
        #expect(node.driver.core.isLeader == isEnabled)
    }

    @Test func preVotesRepeatForOneElectionTimeout() {
        let node = started()
        #expect(campaigns(node, until: 10) == 1)
        #expect(campaigns(node, until: 5_200) >= 24)
        #expect(campaigns(node, until: 9_990) == 0)
        #expect(node.driver.core.term == 1)
    }

    @Test func leaderRestoresTheTimeout() {
        let node = started()
        #expect(campaigns(node, until: 10) == 1)
        node.receive(2, term: 1, .heartbeat(commit: 1, round: 0))
        #expect(campaigns(node, until: 5_000) == 0)
    }

    @Test(arguments: [
        Message.Body.vote(granted: true, isPreVote: true),
        .requestVote(last: BootstrapRecord.position, isPreVote: false, force: false),
    ])
    func splitVoteIsRetriedAtTwiceTheInterval(body: Message.Body) {
        let node = started()
        #expect(campaigns(node, until: 10) == 1)
        node.receive(2, term: 2, body)
        #expect(campaigns(node, until: 200) == 0 && node.driver.core.term == 2)
        #expect(campaigns(node, until: 420) >= 1)
    }
}
