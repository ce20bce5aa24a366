import RaftLog
import Testing

/// Replica 1 has 200 committed writes. Replica 2 has started from a copy without them, beside 3, which missed them.
@Suite struct DivergenceTests {
    private let common = [DriverFixture.entry(2, 2)]

    private func lostLog(term: Term) -> [Entry] { common + (3...202).map { DriverFixture.entry($0, term) } }

    private func secondHistory(writes: Int) throws -> DriverGroup {
        let group = DriverGroup()
        for id: UInt64 in [2, 3] { group.start(id, term: 2, log: common, applied: 1) }
        try group.run()
        try group.write(writes)
        return group
    }

    /// The lost history has continued its term, has had an election, or has skipped more terms than the second one.
    @Test(arguments: [2, 3, 5_000] as [Term], [0, 5, 300])
    func theReplicaWithTheLostWritesStopsUnchanged(term: Term, writes: Int) throws {
        let group = try secondHistory(writes: writes)
        group.start(1, term: term, log: lostLog(term: term), applied: 201)
        try group.run()
        #expect(group.contradicting == [1])
        #expect(group.drivers[1]?.core.lastPosition == LogPosition(index: 202, term: term))
        #expect(group.leader == 2 || group.leader == 3)
    }

    @Test func itStopsBeforeASnapshotReplacesItsLog() throws {
        let group = try secondHistory(writes: 30_000)
        // The new leader's term begins after the lost writes.
        try group.transferLeadership()
        #expect(try #require(group.drivers[group.leader!]).core.firstIndex > 202)
        group.start(1, term: 2, log: lostLog(term: 2), applied: 201)
        try group.run()
        #expect(group.contradicting == [1])
    }

    @Test(arguments: [false, true]) func aRestartedLeaderNeedsTheConfiguredForkPoints(isConfigured: Bool) throws {
        let group = DriverGroup()
        let log = common + (3...400).map { DriverFixture.entry($0, 50) }
        let points = isConfigured ? [LogPosition(index: 3, term: 50)] : []
        for id: UInt64 in [2, 3] {
            group.start(id, term: 50, log: log, applied: 399, compacted: 300, forkPoints: points)
        }
        try group.run()
        group.start(1, term: 2, log: lostLog(term: 2), applied: 201)
        try group.run()
        #expect(group.contradicting == (isConfigured ? [1] : []))
    }

    @Test func theLogOverrulesAConfiguredForkPoint() throws {
        let group = DriverGroup()
        let lost = LogPosition(index: 100, term: 17)
        for id: UInt64 in [2, 3] { group.start(id, term: 2, log: common, applied: 1, forkPoints: [lost]) }
        try group.run()
        try group.write(30_000)
        let core = try #require(group.drivers[group.leader ?? 0]).core
        #expect(core.firstIndex > 100 && core.forkPoints == [LogPosition(index: 3, term: core.term)])
    }

    @Test func itStopsAlthoughItHasCompactedTheEntry() throws {
        let group = try secondHistory(writes: 0)
        group.start(1, term: 2, log: lostLog(term: 2), applied: 201, compacted: 100)
        try group.run()
        #expect(group.contradicting == [1])
    }

    @Test func uncommittedEntriesAreReplacedAsUsual() throws {
        let group = try secondHistory(writes: 5)
        group.start(1, term: 2, log: lostLog(term: 2), applied: 1)
        try group.run()
        #expect(group.contradicting.isEmpty)
        #expect(group.drivers[1]?.core.lastPosition == group.drivers[2]?.core.lastPosition)
    }

    @Test(arguments: [false, true])
    func onlyAnElectionWithARestartedVoterSkipsTerms(restarts: Bool) throws {
        let group = DriverGroup()
        for id: UInt64 in 1...3 { group.start(id, term: 1, log: [], applied: 0) }
        try group.run()
        let followers = group.drivers.keys.filter { $0 != group.leader }
        group.stop(try #require(group.leader))
        // Its log is the shorter one, so it can only vote.
        if restarts { group.start(followers[0], term: 2, log: [], applied: 0) }
        try group.run()
        let term = try #require(group.drivers[group.leader ?? 0]).core.term
        #expect(restarts ? term >= 18 : term == 3)
    }
}
