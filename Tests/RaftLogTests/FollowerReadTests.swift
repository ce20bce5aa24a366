import RaftLog
import Testing

@Suite struct FollowerReadTests {
    private let fixture: DriverFixture

    init() {
        var configuration = ReplicaDriver.Configuration()
        configuration.core.isThrifty = true
        fixture = DriverFixture(configuration: configuration)
        fixture.receive(2, term: 1, .heartbeat(commit: 1, round: 0))
        fixture.settle()
    }

    private func receive(_ readIndex: ReadIndexMessage, _ body: Message.Body = .heartbeat(commit: 1, round: 0)) throws {
        let (from, to) = (ReplicaID(2), ReplicaID(1))
        var message = Message(
            from: from, to: to, fromIncarnation: DriverFixture.incarnation(from),
            toIncarnation: DriverFixture.incarnation(to), term: fixture.driver.core.term, body: body)
        message.readIndex = readIndex
        fixture.driver.receive(try Message(encoded: message.encoded), now: fixture.now)
    }

    private func request(in effects: ReplicaDriver.Effects) -> UInt64? {
        for case .request(let id)? in effects.messages.map(\.readIndex) { return id }
        return nil
    }

    private func read(_ token: UInt64) -> UInt64? {
        _ = fixture.driver.readOnAnyReplica(token: token)
        return request(in: fixture.effects())
    }

    @Test func aReadWaitsUntilTheLeadersIndexIsApplied() throws {
        let time = GroupTime(stamp: 500, earliest: 500, latest: 510, process: 0, monotonic: 0)
        try receive(.response(id: try #require(read(7)), index: 2, time: time))
        #expect(fixture.effects().readyReads.isEmpty)
        fixture.append(2, term: 1, after: BootstrapRecord.position, [1])
        let effects = fixture.effects()
        #expect(effects.readyReads.isEmpty)
        fixture.complete(try #require(effects.write))
        #expect(fixture.effects().readyReads == [7])
        let later = fixture.driver.readTime(now: 20)
        #expect(later?.stamp == 520)
    }

    @Test func anEarlierResponseDoesNotConfirmALaterRead() throws {
        let id = try #require(read(7))
        #expect(read(8) == nil)
        try receive(.response(id: id, index: 1, time: nil))
        let effects = fixture.effects()
        #expect(effects.readyReads == [7] && request(in: effects) != nil)
        try receive(.response(id: id, index: 1, time: nil))
        #expect(fixture.effects().readyReads.isEmpty)
    }

    @Test func aRequestIsRepeatedUntilItTimesOutOrTheLeaderChanges() throws {
        let id = try #require(read(7))
        fixture.now = 100
        #expect(request(in: fixture.effects()) == id)
        fixture.now = 600
        #expect(fixture.effects().failedReads == [7])
        #expect(read(8) != nil)
        fixture.receive(3, term: 2, .heartbeat(commit: 1, round: 0))
        #expect(fixture.effects().failedReads == [8])
    }

    @Test func theLeaderRespondsOnlyAfterAQuorumConfirmsIt() throws {
        fixture.becomeLeader()
        try receive(.request(id: 9), .heartbeatReply(round: 0))
        #expect(fixture.effects().messages.allSatisfy { $0.readIndex == nil })
        let core = fixture.driver.core
        fixture.receive(3, term: core.term, .heartbeatReply(round: core.readRound))
        let effects = fixture.effects()
        #expect(effects.messages.compactMap(\.readIndex) == [.response(id: 9, index: core.commit, time: nil)])
        #expect(effects.readyReads.isEmpty)
    }
}
