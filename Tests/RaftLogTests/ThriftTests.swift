import RaftLog
import Testing

@Suite struct ThriftTests {
    private let fixture: DriverFixture

    init() {
        var configuration = ReplicaDriver.Configuration()
        configuration.core.isThrifty = true
        fixture = DriverFixture(configuration: configuration)
    }

    /// Who is spoken to now. The disk finishes at once.
    private func addressed() -> [UInt64] {
        let effects = fixture.effects()
        if let write = effects.write { fixture.complete(write) }
        return effects.messages.map(\.to.rawValue)
    }

    private func propose(bytes: Int = 1) throws -> [UInt64] {
        _ = try fixture.propose(Array(repeating: 1, count: bytes))
        return addressed()
    }

    private func tick() { fixture.driver.tick(now: fixture.now) }
    private func hear(_ peer: UInt64, _ body: Message.Body) {
        fixture.receive(peer, term: fixture.driver.core.term, body)
    }

    @Test func aFollowerThatStallsCostsOneTickAndItsPlace() throws {
        fixture.becomeLeader()
        #expect(try propose() == [2])
        tick()
        #expect(addressed().contains(3))
        let last = fixture.driver.core.lastPosition.index
        hear(3, .appended(match: last))
        #expect(fixture.driver.core.commit == last)
        hear(2, .appended(match: last))
        #expect(try propose() == [3])
    }

    @Test func whatIsRareOrMuchOrTheGroupsOwnGoesToAll() throws {
        fixture.becomeLeader()
        tick()
        fixture.settle()
        #expect(try propose() == [2, 3])
        #expect(try propose() == [2])
        #expect(try propose(bytes: 128 << 10) == [2, 3])
        _ = fixture.driver.propose([1], token: nil, isUrgent: true, stamp: 0)
        #expect(addressed() == [2, 3])
    }

    @Test func aReadThatItsFollowerDoesNotConfirmIsConfirmedByAnotherAfterATick() {
        fixture.becomeLeader()
        tick()
        fixture.settle()
        #expect(fixture.read(1) && addressed() == [2, 3])
        hear(3, .heartbeatReply(round: 1))
        hear(2, .heartbeatReply(round: 1))
        #expect(fixture.read(2) && addressed() == [3])
        #expect(fixture.driver.restsUntil == nil)
        tick()
        #expect(addressed().contains(2))
        hear(2, .heartbeatReply(round: 2))
        #expect(fixture.effects().readyReads == [2])
    }

    @Test func aFollowerAppliesOnceInATickAndDoesNotRestBefore() {
        for index in LogIndex(1)...3 {
            fixture.append(2, term: 1, after: LogPosition(index: index, term: 1), [1], commit: index + 1)
            #expect(fixture.settle() == [.appended(match: index + 1)])
        }
        #expect(fixture.driver.core.applied == 2 && fixture.driver.restsUntil == nil)
        tick()
        fixture.settle()
        #expect(fixture.driver.core.applied == 4 && fixture.driver.restsUntil == fixture.driver.core.electionDeadline)
    }
}
