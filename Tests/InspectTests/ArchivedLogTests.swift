import Engines
import FlotillaBackup
import FlotillaDataModel
import FlotillaInspect
import FlotillaInspectCommands
import FlotillaSharding
import FlotillaTransfer
import Foundation
import Keyspace
import RaftLog
import Testing

/// The fixture has a backup, Redis writes, a new group with 32 migrations, and a `FLUSHALL`.
@Suite struct ArchivedLogTests {
    private static let fixture = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().appendingPathComponent("Fixtures/archived-log-1").path
    private static let flush = "101:69@1799413025691"

    private func keys(at point: RestorePoint, in target: String = fixture) throws -> [String] {
        let archive = try LocalArchive(target, at: point, takesLease: false)
        #expect(try StoreVerifier.verify(archive.path).damage.isEmpty)
        let store = try InspectedStore(archive.path)
        var keys: [String] = []
        for shard in try store.userShards() {
            try shard.scan(KeyFilter(), ReadProgress()) { key, _ in
                keys.append(String(decoding: key, as: UTF8.self).replacing("{db0}", with: ""))
                return true
            }
        }
        withExtendedLifetime(archive) {}
        return keys.sorted()
    }

    private func refusal(of point: RestorePoint, in target: String = fixture) -> String {
        #expect(throws: BackupError.self) { try keys(at: point, in: target) }?.description ?? ""
    }

    @Test func eachPointHasTheWritesUpToIt() throws {
        #expect(try keys(at: .parse("2027-01-08T12:56:57.440Z")) == ["before", "h"])
        #expect(try keys(at: .parse("2027-01-08T12:56:57.441Z")) == ["before", "h", "k"])
        #expect(try keys(at: .parse(Self.flush)) == ["after", "before", "h", "k", "l", "n", "native"])
        #expect(try keys(at: .latest) == ["native"])
    }

    @Test func aShardIsRestoredOnceAtEveryStepOfItsMigration() throws {
        let log = try ArchivedLog.open(Self.fixture, BackupStaging())
        let (read, shard) = (log.reader(of: log.catalog.segments), Slot.shard(of: Array("{db0}".utf8), shardCount: 64))
        var steps: [EntryPosition] = []
        for part in try log.catalog.segments.flatMap({ try read($0).parts }) where part.gid != .controller {
            for entry in try part.entries() {
                switch try? GroupCommand(encoded: entry.payload) {
                case .freeze(let move, _), .activate(let move, _), .collect(let move):
                    if move.shard == shard { steps.append(.init(gid: part.gid, index: entry.index, time: entry.stamp)) }
                default: break
                }
            }
        }
        #expect(steps.count == 3)
        for step in steps { #expect(try keys(at: .before(step)) == ["before", "h", "k", "l", "n", "native"]) }
    }

    @Test func aPointOutsideTheWindowIsRefusedWithTheNearestTime() throws {
        #expect(
            try refusal(of: .parse("2027-01-08T12:57:14.381Z")).hasSuffix("nearest time is 2027-01-08T12:57:14.380Z"))
        #expect(
            try refusal(of: .parse("2027-01-08T12:56:43.832Z")).hasSuffix("nearest time is 2027-01-08T12:56:43.833Z"))
        #expect(try refusal(of: .parse("101:68@1799413025691")).contains("has no entry 101:68@1799413025691"))
    }

    @Test(arguments: ["missing", "truncated", "fails its checksum"]) func aBadSegmentEndsTheWindow(problem: String)
        throws
    {
        let staging = BackupStaging()
        let copy = try staging.directory("copy") + "/target"
        try FileManager.default.copyItem(atPath: Self.fixture, toPath: copy)
        let name = try ArchivedLog.open(copy, staging).catalog.segments[4]
        let path = try "\(ArchivedLog.open(copy, staging).report.location)/log/\(name.path)"
        var bytes = try readFile(path, limit: 1 << 20)
        if problem == "truncated" { bytes.removeLast() } else { bytes[bytes.count / 2] ^= 1 }
        if problem == "missing" { _ = unlinkFile(path) } else { try writeFile(path, bytes) }

        let message = try refusal(of: .parse(Self.flush), in: copy)
        #expect(
            message.contains(problem == "missing" ? "segment 5 is missing" : "\(name)") && message.contains(problem))
        #expect(message.hasSuffix("the nearest time is 2027-01-08T12:56:54.374Z"))
        #expect(try keys(at: .latest, in: copy) == ["before"])
        #expect(try ArchivedLog.open(copy, staging).verify().damage.count == 1)
        #expect(try ArchivedLog.open(copy, staging).report.windows.map(\.endMs) == [1_799_413_014_374])
    }
}

@Suite struct RestorePointTests {
    @Test(arguments: [
        "2027-01-08T12:57:05.690Z", "2027-01-08t12:57:05.69z", "2027-01-08 13:57:05.6909+01:00",
        " 2027-01-08  07:27:05.690 -05:30\r\n",
    ])
    func spellingsOfOneTime(text: String) throws {
        #expect(try RestorePoint.parse(text) == .time(1_799_413_025_690))
    }

    @Test(arguments: [
        "", "10m", "10 ago", "-5m ago", "yesterday", "1799413025", "2027-01-08", "2027-02-30T00:00:00Z",
        "2027-01-08T24:00:00Z", "2027-01-08T12:00:00.Z", "2027-01-08T12:00:00+1", "2027-1-8T12:00:00Z", "100:5",
        "100:5@0",
        "100@5:17",
    ])
    func otherTextIsRefused(text: String) { #expect(throws: (any Error).self) { try RestorePoint.parse(text) } }

    @Test(arguments: ["latest", "100:71@1799413017414", "2027-01-08T12:57:05.001Z"])
    func aPrintedPointReadsBack(text: String) throws { #expect(try RestorePoint.parse(text).argument == text) }

    @Test func aRelativeTimeCountsFromNow() throws {
        let before = UInt64(Date().timeIntervalSince1970 * 1_000)
        let time = try LogTime.argument("1h30m ago") + 5_400_000
        #expect((before - 1...UInt64(Date().timeIntervalSince1970 * 1_000) + 1).contains(time))
    }
}

@Suite struct WriteFilterTests {
    private func listed(_ command: GroupCommand, key: String? = nil, prefix: String = "") -> [String] {
        var filter = WriteFilter()
        (filter.key, filter.prefix, filter.shardCount) = (key.map { Array($0.utf8) }, Array(prefix.utf8), 64)
        let entry = Entry(index: 2, term: 1, kind: .command, stamp: 1, payload: command.proposal)
        return filter.writes(in: entry).map { "\($0.command) \(String(decoding: $0.key, as: UTF8.self))" }
    }

    private func step(_ key: String, _ action: KeyAction) -> GroupCommand {
        .transact(KvTransaction([KeyStep(Array(key.utf8), .read), KeyStep(Array(key.utf8), action)]), nil)
    }

    @Test func aKeyFindsThePrefixDeletesThatHitIt() {
        let all = step("{a}x", .deleteAll(limit: 10))
        #expect(listed(all, key: "{a}xy") == ["delete-prefix {a}x"] && listed(all, key: "{a}") == [])
        #expect(listed(all, prefix: "{a}").count == 1 && listed(all, prefix: "{a}xy").count == 1)
        #expect(listed(all, prefix: "{a}y") == [])
        let range = step("{a}", .deleteRange(from: Array("{a}c".utf8), to: Array("{a}f".utf8), limit: 10))
        #expect(["{a}b", "{a}c", "{a}e", "{a}f"].map { listed(range, key: $0).count } == [0, 1, 1, 0])
        #expect(["{a}b", "{a}", "{a}d", "{a}f"].map { listed(range, prefix: $0).count } == [0, 1, 1, 0])
    }

    @Test func aKeyFindsTheFlushOfItsShard() {
        let flush = GroupCommand.clear(Slot.shard(of: Array("{a}".utf8), shardCount: 64), after: Array("{a}m".utf8))
        #expect(["{a}z", "{a}b", "{b}z"].map { listed(flush, key: $0).count } == [1, 0, 0])
        #expect(["{a}", "{b}", "user:"].map { listed(flush, prefix: $0).count } == [1, 0, 1])
    }

    @Test func bothKeysOfARenameMatch() {
        let rename = step("{a}1", .rename(to: Array("{a}2".utf8), replaces: true))
        #expect(listed(rename, key: "{a}1") == ["rename {a}1"] && listed(rename, key: "{a}2") == ["rename {a}2"])
    }

    @Test func commandsHaveTheirRedisNames() {
        let names = ["FLUSHALL", "flushdb", "Unlink", "INCR", "hset", "hget", "flushal"].map(WriteFilter.commandNames)
        #expect(names == [["flush"], ["flush"], ["del"], ["incrby"], ["hset"], [], []])
        #expect(Set(WriteFilter.commandNames("XGROUP")).isSuperset(of: ["xgroup|create", "xgroup|destroy"]))
        #expect(
            WriteFilter.commandNames("xgroup|create") == ["xgroup|create"])
    }
}
