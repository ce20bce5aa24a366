import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Files that several receivers may read, and that must not stay.
@Suite struct ExportTableTests {
    private let subject = ExportTable.Subject(shard: ShardEpoch(shard: 3, epoch: 2), formats: ["portable"])

    @Test func whatIsTheSameForAllIsMadeOnce() {
        var table = ExportTable()
        #expect(table.open(subject, as: 1, now: 0) == .make)
        #expect(table.open(subject, as: 2, now: 0) == .wait(1))
        table.made(1, now: 5)
        #expect(table.open(subject, as: 3, now: 9) == .ready(1))
        let late = ExportTable.Subject(shard: subject.shard, formats: subject.formats, isFrozen: true)
        #expect(table.makeWay(for: late) == [] && table.open(late, as: 4, now: 9) == .ready(1))
    }

    @Test func aWholeOneTakesThePlaceOfTheEarlierOne() {
        var table = ExportTable()
        let other = ExportTable.Subject(shard: ShardEpoch(shard: 4, epoch: 2), formats: subject.formats)
        #expect(table.open(subject, as: 1, now: 0) == .make && table.open(other, as: 2, now: 0) == .make)
        for number: UInt64 in [1, 2] { table.made(number, now: 0) }
        let whole = ExportTable.Subject(shard: subject.shard, formats: subject.formats, isFrozen: true, isWhole: true)
        #expect(table.makeWay(for: whole) == [1] && table.open(whole, as: 3, now: 9) == .make)
        table.made(3, now: 9)
        #expect(table.makeWay(for: whole) == [] && table.open(subject, as: 4, now: 9) == .ready(3))
    }

    @Test func movesKeepNobodyFromASnapshot() {
        var table = ExportTable()
        let seats = (0...ExportTable.openMax).map {
            let shard = ShardEpoch(shard: ShardID(clamping: $0), epoch: 2)
            return table.open(.init(shard: shard, formats: subject.formats), as: UInt64($0), now: 0)
        }
        #expect(seats.last == .full && table.open(nil, as: 100, now: 0) == .make)
    }

    private var native: ExportTable.Subject { .init(shard: subject.shard, formats: ["native", "portable"]) }

    @Test(arguments: [true, false]) func membersOfSeveralEnginesShareOneExport(nativeComesFirst: Bool) {
        var table = ExportTable()
        #expect(table.open(nativeComesFirst ? native : subject, as: 1, now: 0) == .make)
        #expect(table.format(of: 1) == (nativeComesFirst ? "native" : "portable"))
        #expect(table.open(subject, as: 2, now: 5) == .wait(1))
        #expect(table.open(native, as: 3, now: 5) == .wait(1))
        #expect(table.format(of: 1) == "portable")
        table.made(1, now: 9)
        #expect(table.open(native, as: 4, now: 9) == .ready(1))
    }

    @Test(arguments: [true, false]) func whoComesLateMakesNobodysExportBeginAgain(isMade: Bool) {
        var table = ExportTable()
        #expect(table.open(native, as: 2, now: 0) == .make)
        if isMade { table.made(2, now: 0) }
        let now = isMade ? 0 : ExportTable.changingMax + 1
        #expect(table.open(subject, as: 1, now: now) == .make)
        #expect([2, 1].map(table.format) == ["native", "portable"])
        #expect(table.open(native, as: 3, now: now) == (isMade ? .ready(2) : .wait(2)))
    }

    @Test func whatWritersWaitForNeverBeginsAgain() {
        var (table, native, portable) = (ExportTable(), native, subject)
        (native.isFrozen, portable.isFrozen) = (true, true)
        #expect(table.open(native, as: 1, now: 0) == .make)
        #expect(table.open(portable, as: 2, now: 0) == .make)
    }

    @Test func aSlowMemberKeepsNoMoveFromItsCopy() {
        var table = ExportTable()
        func subject(_ number: Int, isFrozen: Bool = false, isWhole: Bool = false) -> ExportTable.Subject {
            .init(
                shard: ShardEpoch(shard: ShardID(UInt32(number)), epoch: 2), formats: ["a"], isFrozen: isFrozen,
                isWhole: isWhole)
        }
        for number in 1...ExportTable.openMax {
            #expect(table.open(subject(number, isFrozen: true), as: UInt64(number), now: 0) == .make)
        }
        #expect(table.open(subject(100, isFrozen: true), as: 100, now: 0) == .full)
        #expect(table.open(subject(100, isFrozen: true, isWhole: true), as: 100, now: 0) == .make)
        // The others are done with each of these.
        for number in ExportTable.openMax + 1..<ExportTable.shardsMax {
            #expect(table.open(subject(number), as: UInt64(number), now: 0) == .make)
            #expect(table.open(subject(number), as: 0, now: 0) == .wait(UInt64(number)))
            table.made(UInt64(number), now: 0)
            #expect(table.close(UInt64(number)) == false)
        }
        #expect(table.open(subject(101), as: 101, now: 0) == .full, "files are bounded all the same")
        #expect(table.open(nil, as: 101, now: 0) == .make)
    }

    @Test func whatIsKeptWaitsForEachMemberThatIsAwayAndTakesNobodysPlace() {
        var table = ExportTable()
        let isKept = table.keep(subject.shard, as: 100, for: 2, bytes: 10, free: 40, now: 0)
        #expect(isKept && table.kept(subject.shard) == 100)
        for number in 1...UInt64(ExportTable.openMax) { #expect(table.open(nil, as: number, now: 0) == .make) }
        #expect(table.removeIdle(now: ExportTable.keptIdleMax) == [])
        for isLast in [false, true] {
            #expect(table.open(subject, as: 50, now: 0) == .ready(100))
            #expect(table.close(100) == false)
            #expect(table.removeIdle(now: ExportTable.idleMax + 1) == (isLast ? [100] : []))
        }
    }

    @Test func whatIsKeptIsBoundedInRoomAndTime() {
        var table = ExportTable()
        let kept = (UInt64(1)...3).map {
            table.keep(ShardEpoch(shard: 0, epoch: $0), as: $0, for: 1, bytes: 10, free: 100, now: $0)
        }
        #expect(kept == [true, true, false])
        #expect(table.removeIdle(now: ExportTable.keptIdleMax + 2) == [1])
        #expect(table.removeKept() == [2])
    }

    @Test func itGoesWithTheLastWhoHasItAlsoIfThatOneStillWaitedWhenTheFirstWasDone() {
        var table = ExportTable()
        _ = table.open(subject, as: 1, now: 0)
        _ = table.open(subject, as: 2, now: 0)
        table.made(1, now: 5)
        let closes = [table.close(1)]
        #expect(closes == [false] && table.format(of: 1) != nil)
        let later = [table.close(1), table.close(1)]
        #expect(later == [true, false] && table.format(of: 1) == nil)
    }

    @Test func whatHasFailedIsMadeAnew() {
        var table = ExportTable()
        _ = table.open(subject, as: 1, now: 0)
        table.failed(1)
        #expect(table.open(subject, as: 2, now: 0) == .make)
    }

    @Test func thereAreOnlySoManyAndTheOnesThatAreBeingMadeCount() {
        var table = ExportTable()
        let seats = (1...UInt64(ExportTable.openMax)).map { table.open(nil, as: $0, now: 0) }
        #expect(seats.allSatisfy { $0 == .make })
        #expect(table.open(nil, as: 100, now: 0) == .full)
        table.made(1, now: 0)
        #expect(table.open(nil, as: 100, now: 0) == .full)
        let isLast = table.close(1)
        #expect(isLast)
        #expect(table.open(nil, as: 100, now: 0) == .make)
    }

    @Test func whatNobodyReadsGoesAndWhatIsReadStays() {
        var table = ExportTable()
        _ = table.open(nil, as: 1, now: 0)
        #expect(table.removeIdle(now: 1_000_000) == [], "it is still being made")
        let early = table.beginRead(1)
        #expect(!early)
        table.made(1, now: 1_000)
        #expect(table.looksIdle(1, now: 2_000) == 61_001)
        let begins = table.beginRead(1)
        #expect(begins)
        #expect(table.removeIdle(now: 500_000) == [])
        #expect(table.looksIdle(1, now: 500_000) == 560_001, "again after a while")
        table.endRead(1, now: 500_000)
        #expect(table.removeIdle(now: 560_000) == [])
        #expect(table.removeIdle(now: 560_001) == [1])
        #expect(table.looksIdle(1, now: 560_001) == nil)
    }
}
