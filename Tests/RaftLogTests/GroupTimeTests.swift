import RaftLog
import Testing

/// The leader's bounds contain true time while a majority of the clocks is correct.
@Suite struct GroupTimeTests {
    private static let epoch: Milliseconds = 1_700_000_000_000
    private let leader: DriverFixture
    private var trueTime: Milliseconds { Self.epoch + leader.now }
    private var time: GroupTime? { leader.driver.time(now: leader.now) }
    private var awaitsClocks: Bool { leader.driver.awaitsClocks(now: leader.now) }

    init() {
        var configuration = ReplicaDriver.Configuration()
        configuration.timing = { payload, _ in payload }
        leader = DriverFixture(configuration: configuration)
        leader.becomeLeader()
    }

    private func setClock(_ offset: Int) {
        leader.driver.observe(wall: UInt64(Int(trueTime) + offset), now: leader.now)
    }

    private func respond(_ peer: UInt64, offset: Int = 0) {
        var message = Message(
            from: ReplicaID(peer), to: ReplicaID(1), fromIncarnation: DriverFixture.incarnation(ReplicaID(peer)),
            toIncarnation: DriverFixture.incarnation(ReplicaID(1)), term: leader.driver.core.term,
            body: .heartbeatReply(round: leader.driver.core.readRound))
        message.clock = UInt64(Int(trueTime) + offset)
        leader.driver.receive(message, now: leader.now)
    }

    @Test(arguments: [-300_000, 300_000]) func wrongLeaderClockIsOutvoted(offset: Int) throws {
        setClock(offset)
        respond(2)
        let wide = try #require(time)
        #expect(wide.earliest <= trueTime && wide.latest ?? 0 >= trueTime)
        respond(3)
        #expect(time?.isExact == true && time?.stamp == trueTime)
    }

    @Test func responsesQueuedDuringAPauseDoNotLowerTheUpperBound() {
        setClock(-300_000)
        leader.now += 3_000
        for peer: UInt64 in [2, 3] { respond(peer, offset: -3_000) }
        #expect(time?.latest == trueTime)
    }

    @Test func proposalsWaitForFreshReadingsAfterALongPause() {
        setClock(0)
        respond(2)
        leader.now += 6_000
        respond(3, offset: -6_000)
        #expect(awaitsClocks)
        leader.settle()
        respond(2)
        #expect(!awaitsClocks && time?.stamp == trueTime)
    }

    @Test func suspendedMachineDiscardsItsReadings() {
        setClock(0)
        for peer: UInt64 in [2, 3] { respond(peer) }
        setClock(60_000)
        #expect(awaitsClocks)
    }

    @Test func correctedClockCountsAtOnce() {
        setClock(-300_000)
        leader.now += 200
        setClock(0)
        leader.settle()
        respond(2)
        #expect(time?.isExact == true && time?.stamp == trueTime)
    }
}
