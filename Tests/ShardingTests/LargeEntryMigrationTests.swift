import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Migration of a shard while small log entries write many bytes.
@Suite struct LargeEntryMigrationTests {
    private let epoch: ShardEpoch = ShardEpoch(shard: 0, epoch: 9)

    @Test func aCopiedListArrivesInBoundedPagesWhileItChanges() throws {
        let source = try MachineBench.finalized()
        #expect(try source.run(.prepare(epoch, to: 2)) == .stepped)
        try source.reply("rpush {t}a " + (0..<300).map { "element-\($0)" }.joined(separator: " "))
        var rows = [[UInt8]: [UInt8]]()
        try source.engine.snapshot().scan(#require(try source.reader.family(0))) { key, value in
            rows[Array(key)] = Array(value)
            return true
        }
        var copy = StagedShard(
            hashes: try source.reader.hashes(0), sessions: 0, through: try source.reader.applied().position.index)
        try source.execute(KeyStep(bytes("{t}a"), .copy(to: bytes("{t}b"), replaces: false)).command)
        let whole = try #require(try source.reader.changes(of: epoch, after: copy.through, bytesMax: 500))
        #expect(whole.rows.count > 300 && !whole.endsInsideEntry)

        let party = Party(clusterID: [], gid: 1, identity: [])
        var call = ReplicaStaging(
            StageOrder(shard: epoch, goal: .through(whole.through + 2), source: party, addresses: []))
        var (desk, pages) = (StagingSlots(), 0)
        while case .follow(let index) = call.handle(.staged(copy), &desk), pages < 100 {
            let page = try #require(
                try source.reader.changes(of: epoch, after: index, row: call.lastRow, bytesMax: 500))
            #expect(page.payloadBytes < 1_100)
            try #require(call.changed(page) == .take(page, into: copy))
            for row in page.rows { copy.take(row, before: exchange(&rows[row.key], with: row.value)) }
            (copy, pages) = (call.noted(copy, with: page), pages + 1)
            // One row that has been sent, and one that has not.
            if pages == 3 { for command in ["lpop {t}b", "lset {t}b -1 new"] { try source.reply(command) } }
        }
        #expect((10..<40).contains(pages))
        #expect(try copy.hashes == source.reader.hashes(0))
    }

    private func admitted(_ throttle: inout WriteThrottle, now: Milliseconds) -> Int {
        (0..<100).count { _ in throttle.admits(30, to: 0, now: now) }
    }

    @Test func writtenBytesUseUpARoundsAllowance() {
        var throttle = WriteThrottle()
        throttle.allow(1 << 20, to: 0, now: 0)
        throttle.measure(0, changed: 5 << 20)
        throttle.charge(0, changed: 5 << 20 + 100, now: 10)
        #expect(admitted(&throttle, now: 10) == 100)
        throttle.charge(0, changed: 7 << 20, now: 10)
        #expect(admitted(&throttle, now: 10) == 0)
    }

    @Test func writtenBytesCountDuringTheFirstCopy() {
        var throttle = WriteThrottle()
        throttle.leaving = [0]
        throttle.limit(0, of: 16 << 20, exportedSince: 0, now: 0)
        for mebibytes: UInt64 in [0, 42, 84] { throttle.charge(0, changed: mebibytes << 20, now: 500) }
        #expect(admitted(&throttle, now: 1_499) == 0)
        #expect(admitted(&throttle, now: 1_505) > 0)
    }

    @Test func repeatedHugeWritesPauseUntilTheShardCanFreeze() {
        var (throttle, changed) = (WriteThrottle(), UInt64(0))
        let hasWrite = (0..<5).map { (round: Milliseconds) in
            throttle.allow(128 << 10, to: 0, now: round * 100)
            throttle.measure(0, changed: changed)
            guard throttle.admits(30, to: 0, now: round * 100 + 50) else { return false }
            changed += 42 << 20
            return true
        }
        #expect(hasWrite == [true, true, false, false, true])
    }
}
