import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// TTLs in true time. All times are milliseconds after `start`.
@Suite struct ExpiryTests {
    private typealias Group = MachineBench<GroupMachine>
    private let start: Milliseconds = 2_000_000
    private let lock = command("{k}", .set(value: [1], .lasts(10_000)))

    /// - Parameters:
    ///   - slow: how far the slowest reachable clock is behind; `fast` likewise.
    ///   - lead: how far log time is ahead.
    private func propose(
        _ command: GroupCommand, to group: Group, at now: Milliseconds, slow: Milliseconds = 0, fast: Milliseconds = 0,
        lead: Milliseconds = 0, leader: UInt64 = 1
    ) throws {
        let time = GroupTime(
            stamp: start + now - slow + lead, earliest: start + now - slow, latest: start + now + fast, process: leader,
            monotonic: now)
        group.now = time.stamp
        _ = try group.apply([
            try #require(GroupCommand.timed(command.proposal, at: time, version: group.machine.version))
        ])
    }

    private func exists(_ key: String = "{k}", in group: Group, at now: Milliseconds, lead: Milliseconds = 0) throws
        -> Bool
    {
        try propose(.passTime, to: group, at: now, lead: lead)
        return try group.record(of: key) != nil
    }

    @Test func onlyExpiriesNeedClockReadings() {
        #expect(GroupCommand.timed(lock.proposal, at: nil, version: .v2) == nil)
        let counter = command("k", .add(1)).proposal
        #expect(GroupCommand.timed(counter, at: nil, version: .v3) == counter)
    }

    @Test(arguments: [false, true]) func laggingLogTimeDoesNotShortenATTL(isFinalized: Bool) throws {
        let group: Group = try isFinalized ? .finalized() : .group(shards: 1)
        try propose(lock, to: group, at: 0, slow: 300_000)
        #expect(try exists(in: group, at: 9_999))
        #expect(try !exists(in: group, at: 10_000))
    }

    @Test(arguments: [(UInt64(1), UInt64(10_000)), (2, 14_000)])
    func paddingIsRemovedWhenClocksAgree(leader: UInt64, expiry: Milliseconds) throws {
        let group = try Group.finalized()
        try propose(lock, to: group, at: 0, fast: 300_000, leader: leader)
        try propose(command("{k}", .rename(to: bytes("{k}2"), replaces: true)), to: group, at: 1, fast: 300_000)
        try group.restart()
        #expect(try exists("{k}2", in: group, at: 4_000))
        #expect(try group.record(of: "{k}2")?.end == start + expiry)
    }

    @Test func oneEntryTrimsFewLongKeys() throws {
        let group = try Group.finalized()
        try group.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        for number in 0..<50 {
            let key = "\(number)" + String(repeating: "x", count: 8_000)
            try propose(command(key, .set(value: [], .lasts(9_000))), to: group, at: 0, fast: 300_000)
        }
        for remaining in [15, 0] {
            try propose(.passTime, to: group, at: 1_000)
            #expect(try group.rowCount(KeyRows.padding) == remaining)
        }
    }

    /// Whichever padded expiry is later, the key lives for the longer of the two true TTLs.
    @Test(
        arguments: [0, 200_000, 300_000] as [Milliseconds],
        [(0, 1_000), (0, 20_000), (250_000, 1_000), (250_000, 20_000)])
    func aTrimKeepsARenewedTTL(firstLead: Milliseconds, renewal: (lead: Int, ttl: Int)) throws {
        let group = try Group.finalized(at: .v5)
        try propose(lock, to: group, at: 0, fast: firstLead)
        let step = command("{k}", .limit(.lasts(Milliseconds(renewal.ttl)), if: .renewal))
        try propose(step, to: group, at: 2_000, fast: Milliseconds(renewal.lead))
        #expect(try exists(in: group, at: 2_500))
        // An entry without time bounds does not tell how much of a padded TTL has elapsed.
        let expiry =
            firstLead > 0 && renewal.lead == 0 ? 2_500 + max(10_000, renewal.ttl) : max(10_000, 2_000 + renewal.ttl)
        #expect(try group.record(of: "{k}")?.end == start + Milliseconds(expiry))
    }

    @Test func renewalIsNotTrimmed() throws {
        let group = try Group.finalized()
        try propose(lock, to: group, at: 0, fast: 300_000)
        try propose(command("{k}", .limit(.lasts(309_000))), to: group, at: 1_000)
        #expect(try exists(in: group, at: 309_999))
    }

    @Test(arguments: [false, true]) func fastSourceClockWearsOff(arrivesAtVersion2: Bool) throws {
        let group: Group = try arrivesAtVersion2 ? .group(shards: 1, adopting: []) : .finalized(isOwner: false)
        try propose(group.arrival(epoch: 2, sourceTime: start + 20_000), to: group, at: 0)
        try group.run(.activateVersion(activationOfVersion3))
        try propose(command("{k}", .set(value: [1], .until(start + 15_000))), to: group, at: 0)
        #expect(try exists(in: group, at: 14_999))
        #expect(try !exists(in: group, at: 15_002))
        try propose(.passTime, to: group, at: 40_000)
        #expect(try group.reader.time(of: 0) == start + 40_000)
    }

    @Test func laggingTargetDoesNotPushAShardAhead() throws {
        let group = try Group.finalized(isOwner: false)
        try propose(group.arrival(epoch: 2, sourceTime: start), to: group, at: 0, slow: 300_000)
        try propose(.passTime, to: group, at: 1_000)
        #expect(try group.reader.time(of: 0) == start + 1_000)
    }

    /// Version 4 is frozen, so a slow clock still stops its shard clock.
    @Test(arguments: [ClusterVersion.v4, .v5], [(300_000, 0, 0), (0, 300_000, 20_000), (300_000, 300_000, 0)])
    func shardClockResumesWhenClocksAgree(version: ClusterVersion, error: (slow: Int, fast: Int, source: Int)) throws {
        let group = try Group.finalized(isOwner: false)
        try group.run(.activateVersion(VersionActivation(version, prepared: activationOfVersion3.prepared)))
        let (slow, fast, arrival) = (UInt64(error.slow), UInt64(error.fast), start + UInt64(error.source))
        try propose(group.arrival(epoch: 2, sourceTime: arrival), to: group, at: 0, slow: slow, fast: fast, lead: slow)
        try propose(.passTime, to: group, at: 500, slow: slow, fast: fast, lead: slow)
        #expect(try group.reader.time(of: 0) == arrival)
        let write = command("{k}", .set(value: [1], .until(start + 25_000)))
        try propose(write, to: group, at: 500, slow: slow, fast: fast, lead: slow)
        try group.restart()
        var restarts = 0
        for now in [1_000, 21_000, 24_999] as [Milliseconds] {
            let time = start + now
            let agreed = GroupTime(stamp: time, earliest: time, latest: time, process: 1, monotonic: now)
            if try group.reader.canCorrectExpiries(at: agreed) { restarts += 1 }
            #expect(try exists(in: group, at: now))
        }
        #expect(restarts == (version == .v5 ? 1 : 0))
        #expect(try exists(in: group, at: 25_000) == (version == .v4 && slow > 0))
    }

    @Test func targetThatWasAheadDoesNotPushAShardAhead() throws {
        let group = try Group.finalized(isOwner: false)
        try propose(group.arrival(epoch: 2, sourceTime: start), to: group, at: 0, lead: 20_000)
        #expect(try group.reader.time(of: 0) == start)
        try propose(lock, to: group, at: 0, lead: 20_000)
        #expect(try exists(in: group, at: 9_998, lead: 15_001))
        #expect(try !exists(in: group, at: 10_000, lead: 15_000))
    }
}
