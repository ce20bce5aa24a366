import EngineConformance
import Engines
import Foundation
import Synchronization
import Testing

/// Many rows that lag, in the engines that write pages.
@Suite struct JournalTests {
    private static let kinds = EngineName.durable.filter { $0 != .rocksdb }
    private static let (log, meta, rows, journal) = (FamilyID(1), FamilyID(2), FamilyID(3), FamilyID(.max))

    private static func key(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 0xff)] }
    private static func number(_ key: some Collection<UInt8>) -> Int { key.reduce(0) { $0 << 8 | Int($1) } }

    /// As a replica writes: an entry, what follows from it, and with every eighth the end of the log before it.
    private static func batch(_ number: Int) -> WriteBatch {
        var batch = WriteBatch()
        batch.put(log, key: key(number), value: [1])
        batch.mayLag = true
        for row in 0..<100 {
            let place = key(Int(SeededRandom.hash(1, UInt64(number), UInt64(row)) % 3_000))
            if row % 7 == 0 { batch.delete(rows, key: place) } else { batch.put(rows, key: place, value: key(number)) }
        }
        batch.put(meta, key: [1], value: key(number))
        if number % 8 == 0 {
            batch.deleteRange(log, from: [0], to: key(number))
            batch.put(meta, key: [2], value: key(number))
        }
        return batch
    }

    private static func contents(_ family: FamilyID, in engine: any StorageEngine) throws -> ContentHash {
        let view = try engine.snapshot()
        defer { view.close() }
        return try view.contentHash(of: family)
    }

    private static func hasJournal(_ engine: any StorageEngine) -> Bool {
        ((try? contents(journal, in: engine).count) ?? 0) > 0
    }

    private func withEngine(_ kind: EngineName, _ body: (any StorageEngine, String) throws -> Void) throws {
        try withTemporaryDirectory { place in
            try makeDirectories("\(place)/live")
            let engine = try kind.open("\(place)/live")
            for family in [Self.log, Self.meta, Self.rows] { try engine.createFamily(family) }
            try body(engine, place)
            try engine.close()
        }
    }

    @Test(arguments: kinds) func whoeverOpensAKilledEngineFindsWholeBatchesAndAllWhoseLogHasGone(kind: EngineName)
        throws
    {
        try withEngine(kind) { engine, place in
            let model = MemoryEngine()
            for family in try engine.families() { try model.createFamily(family) }
            var (states, journals) = ([try Self.contents(Self.rows, in: model)], 0)
            for number in 1...34 {
                for each in [engine, model] { try each.write(Self.batch(number), durability: .logged) }
                states.append(try Self.contents(Self.rows, in: model))
                #expect(try Self.contents(Self.rows, in: engine) == states[number])
                if Self.hasJournal(engine) { journals += 1 }
                guard number >= 8, number % 2 == 0 else { continue }
                try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/killed")
                defer { removeTree("\(place)/killed", itself: true) }
                for isReadOnly in [true, false, true] {
                    let found = try kind.open("\(place)/killed", readOnly: isReadOnly)
                    let applied = Self.number(try found.snapshot().get(Self.meta, key: [1]) ?? [])
                    #expect(applied >= number / 8 * 8 && applied <= number)
                    #expect(try Self.contents(Self.rows, in: found) == states[applied])
                    #expect(try found.families() == model.families())
                    try found.close()
                }
            }
            #expect(journals >= 8)
        }
    }

    @Test(arguments: kinds) func whatIsWrittenOverAJournalIsNotTakenBackByIt(kind: EngineName) throws {
        try withEngine(kind) { engine, place in
            for number in 1...16 { try engine.write(Self.batch(number), durability: .logged) }
            try #require(Self.hasJournal(engine))
            var batch = WriteBatch()
            for row in 0..<3_000 { batch.put(Self.rows, key: Self.key(row), value: [9]) }
            try engine.write(batch, durability: .logged)
            try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/killed")
            let found = try kind.open("\(place)/killed")
            let values = try found.snapshot().multiGet(Self.rows, keys: (0..<3_000).map(Self.key))
            #expect(values.allSatisfy { $0 == [9] })
            try found.close()
        }
    }

    @Test(arguments: kinds) func aCopyOfWhatIsOnlyReadHasItsJournal(kind: EngineName) throws {
        try withEngine(kind) { engine, place in
            for number in 1...16 { try engine.write(Self.batch(number), durability: .logged) }
            try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/killed")
            let found = try kind.open("\(place)/killed", readOnly: true)
            try #require(Self.hasJournal(found))
            try found.checkpoint(to: "\(place)/copy")
            let copy = try kind.open("\(place)/copy", readOnly: true)
            #expect(try Self.contents(Self.rows, in: copy) == Self.contents(Self.rows, in: engine))
            for each in [found, copy] { try each.close() }
        }
    }

    @Test(arguments: kinds) func aReaderSeesTheEndOfALogTogetherWithTheRowThatSaysSo(kind: EngineName) throws {
        try withEngine(kind) { engine, _ in
            try engine.write(Self.batch(0), durability: .logged)
            let isOver = Atomic(false)
            DispatchQueue.concurrentPerform(iterations: 2) { role in
                #expect(throws: Never.self) {
                    defer { isOver.store(true, ordering: .relaxed) }
                    if role == 0 {
                        for number in 1...200 { try engine.write(Self.batch(number), durability: .logged) }
                    }
                    for _ in 0..<200_000 where !isOver.load(ordering: .relaxed) && role == 1 {
                        let view = try engine.snapshot()
                        defer { view.close() }
                        let base = try #require(try view.get(Self.meta, key: [2]))
                        try #require(try view.get(Self.log, key: base) != nil)
                    }
                }
            }
        }
    }
}
