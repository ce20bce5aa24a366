#if LMDB && SQLite
    import EngineConformance
    import Engines
    import Foundation
    import FlotillaTestTraits
    import Testing

    /// A journal so small that its sweep goes round many times, against the engine in memory.
    @Suite struct JournalSweepTests {
        private static let kinds = [EngineName.lmdb, .sqlite]
        private static let waitingBytes = 64 << 10
        private static let (log, journal) = (FamilyID(1), FamilyID(.max))
        private static let families = [FamilyID(2), FamilyID(3), FamilyID(4)]

        private static func open(_ kind: EngineName, _ path: String, freeBytes: UInt64 = .max) throws
            -> any StorageEngine
        {
            try makeDirectories(path)
            let shape = JournalShape(pieceBytes: 4_000, waitingBytes: waitingBytes) { freeBytes }
            if kind == .lmdb { return try LMDBEngine(path: path, readOnly: false, mapBytes: [1 << 30], journal: shape) }
            return try SQLiteEngine(path: path, busyTimeout: 1_000, journal: shape)
        }

        private static func key(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 0xff)] }

        private static func rows(
            _ family: FamilyID, in engine: any StorageEngine, from lower: [UInt8] = [], to upper: [UInt8]? = nil,
            reverse: Bool = false
        ) throws -> [UInt8] {
            let view = try engine.snapshot()
            defer { view.close() }
            var found: [UInt8] = []
            try view.scan(family, lower: lower, upper: upper, reverse: reverse) { key, value in
                found.append(contentsOf: key)
                found.append(contentsOf: value)
                return true
            }
            return found
        }

        /// As a replica writes it, with the end of the log before it if it `compacts`.
        private static func batch(_ number: Int, rows: [(FamilyID, Int)], compacts: Bool) -> WriteBatch {
            var batch = WriteBatch()
            batch.put(log, key: key(number), value: [1])
            batch.mayLag = true
            let value = key(number) + [UInt8](repeating: 0, count: 30)
            for (family, row) in rows { batch.put(family, key: key(row), value: value) }
            if compacts { batch.deleteRange(log, from: [0], to: key(number)) }
            return batch
        }

        @Test(.optimizedOnly, arguments: kinds, 1...2) func nothingIsLostAndNothingComesBack(
            kind: EngineName, seed: UInt64
        ) throws {
            try withTemporaryDirectory { place in
                var random = SeededRandom(seed: seed)
                func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
                let model: any StorageEngine = MemoryEngine()
                var (engine, life, journals) = (try Self.open(kind, "\(place)/0"), 0, 0)
                for each in [engine, model] {
                    for family in Self.families + [Self.log] { try each.createFamily(family) }
                }
                for number in 1...300 {
                    let family = Self.families[below(3)]
                    var batch = Self.batch(
                        number, rows: (0..<below(200)).map { _ in (Self.families[below(3)], below(700)) },
                        compacts: below(4) == 0)
                    for _ in 0..<below(9) { batch.delete(family, key: Self.key(below(700))) }
                    let first = below(700)
                    switch below(24) {
                    case 0: batch.deleteRange(family, from: Self.key(first), to: Self.key(below(700)))
                    case 1: batch.deleteRange(family, from: Self.key(first), to: nil)
                    case 2, 3:
                        batch.mayLag = false
                        for row in first..<first + 20 { batch.put(family, key: Self.key(row), value: [9, 9]) }
                        batch.mayLag = true
                    case 4:
                        for each in [engine, model] {
                            try each.dropFamily(family)
                            try each.createFamily(family)
                        }
                    case 5: try Self.replace(family, byCopyOf: Self.families[0], [engine, model], "\(place)/export")
                    default: break
                    }
                    batch.put(family, key: Self.key(first + 1), value: [7])
                    let durability: Durability = [.logged, .logged, .logged, .buffered, .buffered, .synced][below(6)]
                    for each in [engine, model] { try each.write(batch, durability: durability) }
                    if durability == .synced, below(2) == 0 {
                        // As after kill -9.
                        life += 1
                        try FileManager.default.copyItem(atPath: "\(place)/\(life - 1)", toPath: "\(place)/\(life)")
                        try engine.close()
                        removeTree("\(place)/\(life - 1)", itself: true)
                        engine = try Self.open(kind, "\(place)/\(life)")
                        if (try? Self.rows(Self.journal, in: engine))?.isEmpty == false { journals += 1 }
                        for family in Self.families + [Self.log] {
                            try #require(
                                try Self.rows(family, in: engine) == Self.rows(family, in: model), "batch \(number)")
                        }
                    }
                    let (lower, upper, reverse) = (Self.key(first), Self.key(first + 60), below(2) == 0)
                    try #require(
                        try Self.rows(family, in: engine, from: lower, to: upper, reverse: reverse)
                            == Self.rows(family, in: model, from: lower, to: upper, reverse: reverse), "batch \(number)"
                    )
                    try #require(
                        try engine.snapshot().get(family, key: upper) == model.snapshot().get(family, key: upper))
                }
                #expect(journals > 10)
                try engine.close()
            }
        }

        /// Deletes row by row, which leaves the file's rows under deletions that wait, and loads others.
        private static func replace(
            _ family: FamilyID, byCopyOf source: FamilyID, _ engines: [any StorageEngine], _ directory: String
        ) throws {
            var batch = WriteBatch()
            batch.mayLag = true
            for row in 0..<800 { batch.delete(family, key: key(row)) }
            for engine in engines {
                try makeDirectories(directory)
                defer { removeTree(directory, itself: true) }
                let manifest = try engine.export(
                    source, from: engine.snapshot(), format: ChunkFormat.portable, to: directory)
                try engine.write(batch, durability: .synced)
                try engine.ingest(manifest, from: directory, into: family)
            }
        }

        /// A few keys that are written all the time, and ever higher ones: either way the rows of the first batch must not keep their segment.
        @Test(arguments: kinds, [150, 60_000]) func aJournalStaysWithinItsBounds(kind: EngineName, keys: Int) throws {
            try withTemporaryDirectory { place in
                let engine = try Self.open(kind, place)
                for family in Self.families + [Self.log] { try engine.createFamily(family) }
                var largest = 0
                for number in 0..<400 {
                    let family = Self.families[min(number, 1)]
                    let rows = (0..<150).map { (family, (number * 150 + $0) % keys) }
                    try engine.write(Self.batch(number, rows: rows, compacts: number % 2 == 0), durability: .logged)
                    if number % 20 == 19 { largest = max(largest, try Self.rows(Self.journal, in: engine).count) }
                }
                #expect((1..<6 * Self.waitingBytes).contains(largest), "2 MB were written")
                try engine.close()
            }
        }

        /// A directory as a killed process leaves it, with a journal of three segments.
        private static func kill(_ kind: EngineName, in place: String) throws -> String {
            try makeDirectories("\(place)/live")
            let engine = try kind.open("\(place)/live")
            for family in families + [log] { try engine.createFamily(family) }
            for (number, family) in families.enumerated() {
                try engine.write(
                    batch(number + 1, rows: (0..<600).map { (family, $0) }, compacts: true), durability: .logged)
            }
            try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/killed")
            try engine.close()
            return "\(place)/killed"
        }

        @Test(arguments: kinds) func aDiskThatGetsFullIsRidOfItsJournalAndKeepsItsLastRoom(kind: EngineName) throws {
            try withTemporaryDirectory { place in
                let path = try Self.kill(kind, in: place)
                try Self.open(kind, path, freeBytes: 1 << 20).close()
                let engine = try Self.open(kind, path, freeBytes: 20 << 20)
                #expect(try !Self.rows(Self.journal, in: engine).isEmpty)
                try engine.compact()
                let batch = Self.batch(4, rows: (0..<600).map { (Self.families[0], $0) }, compacts: true)
                try engine.write(batch, durability: .logged)
                #expect(try Self.rows(Self.journal, in: engine).isEmpty)
                try engine.close()
            }
        }

        @Test(arguments: kinds) func manyRowsArePlacedInSlicesOnANearlyFullDisk(kind: EngineName) throws {
            try withTemporaryDirectory { place in
                let (engine, family) = (try Self.open(kind, place, freeBytes: 20 << 20), Self.families[0])
                for family in [family, Self.log] { try engine.createFamily(family) }
                try engine.write(
                    Self.batch(4, rows: (0..<50_000).map { (family, $0) }, compacts: true), durability: .logged)
                #expect(try !Self.rows(Self.journal, in: engine).isEmpty)
                try engine.compact()
                #expect(try Self.rows(Self.journal, in: engine).isEmpty)
                #expect(try Self.rows(family, in: engine).count == 50_000 * 34)
                try engine.close()
            }
        }

        @Test(arguments: 1...3) func aSegmentThatHasGoneIsMissed(serial: Int) throws {
            try withTemporaryDirectory { place in
                let path = try Self.kill(.sqlite, in: place)
                try SQLiteConnection(path: "\(path)/engine.db", readOnly: false).execute(
                    "DELETE FROM \(SQLiteEngine.table(Self.journal)) WHERE hex(k) LIKE '000000000000000\(serial)%'")
                #expect(throws: EngineError.corruption(place: "the journal lacks a segment")) {
                    try Self.open(.sqlite, path)
                }
            }
        }

        @Test(arguments: kinds) func theFirstJournalMayComeWithAFamilyThatIsMadeAgain(kind: EngineName) throws {
            try withTemporaryDirectory { place in
                let (engine, family) = (try Self.open(kind, "\(place)/live"), Self.families[0])
                for family in Self.families + [Self.log] { try engine.createFamily(family) }
                try engine.dropFamily(Self.families[1])
                try engine.write(
                    Self.batch(1, rows: (0..<600).map { (family, $0) }, compacts: false), durability: .logged)
                try engine.createFamily(Self.families[1])
                try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/killed")
                let found = try Self.open(kind, "\(place)/killed")
                #expect(try Self.rows(family, in: found) == Self.rows(family, in: engine))
                for each in [engine, found] { try each.close() }
            }
        }

        @Test(arguments: kinds) func rowsThatWaitAreCountedOnceAndAreInTheirPlacesAfterClosing(kind: EngineName) throws
        {
            try withTemporaryDirectory { place in
                let family = Self.families[0]
                var engine = try kind.open(place)
                for family in [family, Self.log] { try engine.createFamily(family) }
                for number in 1...3 {
                    let batch = Self.batch(number, rows: (0..<1_000).map { (family, $0) }, compacts: number < 3)
                    try engine.write(batch, durability: .logged)
                    #expect(try engine.statistics(of: family).keys == 1_000)
                    guard number == 1 else { continue }
                    try engine.close()
                    engine = try kind.open(place)
                }
                let written = try Self.rows(family, in: engine)
                #expect(try !Self.rows(Self.journal, in: engine).isEmpty)
                try engine.close()
                let found = try kind.open(place, readOnly: true)
                #expect(try Self.rows(Self.journal, in: found).isEmpty && Self.rows(family, in: found) == written)
                try found.close()
            }
        }
    }
#endif
