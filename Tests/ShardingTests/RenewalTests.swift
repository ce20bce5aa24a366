import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct RenewalTests {
    private typealias Group = MachineBench<GroupMachine>

    private func renew(_ key: String, by ttl: Milliseconds, in group: Group) throws -> CommandResult? {
        guard case .transacted(let outcome) = try group.run(command(key, .limit(.lasts(ttl), if: .renewal))) else {
            return nil
        }
        return outcome.answers.first
    }

    private func history(of group: Group) throws -> [[UInt8]] {
        var rows: [[UInt8]] = []
        try group.engine.snapshot().scan(#require(try group.reader.family(0)), lower: [0x0e], upper: [0x0f]) { key, _ in
            rows.append(Array(key))
            return true
        }
        return rows
    }

    @Test(arguments: [ClusterVersion.v4, .v5]) func keepsTheVersionAndSendsNoEventFromVersion5(version: ClusterVersion)
        throws
    {
        let group = try Group.finalized(at: version)
        try group.run(.watch(WatchRegistration(.prefix("k"), shards: [0], retention: .init(age: 60_000, bytes: 9_000))))
        try group.run(command("k", .set(value: [1], .lasts(1_000))))
        let (before, events) = try (#require(try group.record(of: "k")), history(of: group))
        group.now += 900
        #expect(try renew("k", by: 1_000, in: group) == .done(true))
        #expect(try group.record(of: "k")?.end == group.now + 1_000)
        #expect(try (group.record(of: "k")?.version == before.version) == (version == .v5))
        #expect(try history(of: group).count == events.count + (version == .v5 ? 0 : 1))
        for (step, isLive) in [(999 as Milliseconds, true), (1, false)] {
            group.now += step
            try group.run(.passTime)
            #expect(try group.rowCount(KeyRows.user) == (isLive ? 1 : 0))
        }
        #expect(try group.rowCount(KeyRows.keyEnd) == 0)
    }

    @Test func neverShortensAddsOrRevives() throws {
        let group = try Group.finalized(at: .v5)
        _ = try group.run([
            command("long", .set(value: [1], .lasts(9_000))), command("short", .set(value: [1], .lasts(5))),
        ])
        try group.run(command("plain", .set(value: [1])))
        let before = try ["long", "plain"].map(group.record)
        group.now += 5
        for (key, isLive) in [("long", true), ("plain", true), ("short", false), ("absent", false)] {
            for ttl in [0, 1_000] as [Milliseconds] { #expect(try renew(key, by: ttl, in: group) == .done(isLive)) }
            #expect(try (group.record(of: key) != nil) == isLive)
        }
        #expect(try ["long", "plain"].map(group.record) == before)
    }

    @Test(arguments: [false, true]) func aWriteInTheSameTransactionStillCounts(renewsFirst: Bool) throws {
        let group = try Group.finalized(at: .v5)
        try group.run(.watch(WatchRegistration(.prefix("k"), shards: [0], retention: .init(age: 60_000, bytes: 9_000))))
        try group.run(command("k", .set(value: [1], .lasts(1_000))))
        let (before, events) = try (#require(try group.record(of: "k")), history(of: group))
        let (renewal, write) = (KeyAction.limit(.lasts(2_000), if: .renewal), KeyAction.append([2]))
        try group.run(renewsFirst ? command("k", renewal, write) : command("k", write, renewal))
        let after = try #require(try group.record(of: "k"))
        #expect(after.version > before.version && after.end == group.now + 2_000)
        #expect(try history(of: group).count == events.count + 1)
    }

    @Test func aRetriedPutReturnsItsFirstVersion() throws {
        let group = try Group.finalized(at: .v5)
        let stamp = TestSession(1, end: group.now + 60_000).stamp(1)
        let first = try group.write("k", .put(value: [1]), stamp)
        #expect(try first == .put(version: #require(try group.record(of: "k")).version))
        #expect(try group.write("k", .put(value: [2])) != first)
        try group.restart()
        #expect(try group.write("k", .put(value: [1]), stamp) == first)
        #expect(try Group.finalized(at: .v4).write("k", .put(value: [1]), stamp) == .key(.put))
    }
}
