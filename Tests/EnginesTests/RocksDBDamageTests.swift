#if RocksDB
    import EngineConformance
    import Engines
    import FlotillaEngineFixtures
    import FlotillaSystem
    import Foundation
    import Testing

    @Suite struct RocksDBDamageTests {
        private let family: FamilyID = FamilyID(2)

        private func put(_ prefix: UInt8, into engine: RocksDBEngine) throws {
            var random: SeededRandom = SeededRandom(seed: UInt64(prefix))
            var batch: WriteBatch = WriteBatch()
            for row: UInt8 in 0..<20 { batch.put(family, key: [prefix, row], value: random.bytes(1_000)) }
            try engine.write(batch, durability: .synced)
        }

        private func deleteFiveRows(_ engine: RocksDBEngine) throws {
            var batch: WriteBatch = WriteBatch()
            batch.deleteRange(family, from: [1, 5], to: [1, 10])
            try engine.write(batch, durability: .synced)
        }

        private func count(_ engine: RocksDBEngine, reverse: Bool = false) throws -> Int {
            var rows: Int = 0
            try engine.snapshot().scan(family, reverse: reverse) { _, _ in
                rows += 1
                return true
            }
            return rows
        }

        private func files(_ suffix: String, in directory: String) -> [URL] {
            (directoryEntries(directory) ?? []).filter { $0.hasSuffix(suffix) }.sorted().map {
                URL(filePath: "\(directory)/\($0)")
            }
        }

        @Test(arguments: [false, true], [false, true])
        func scanReportsDamageAtATableBoundary(hasRangeDeletion: Bool, reverse: Bool) throws {
            try withTemporaryDirectory { directory in
                var engine: RocksDBEngine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                for prefix: UInt8 in 1...3 {
                    try put(prefix, into: engine)
                    try engine.compact()
                }
                if hasRangeDeletion { try deleteFiveRows(engine) }
                try engine.close()
                let tables: [URL] = files(".sst", in: directory)
                try #require(tables.count == 3)
                var bytes: Data = try Data(contentsOf: tables[1])
                bytes[reverse ? 19_900 : 100] ^= 1
                try bytes.write(to: tables[1])
                engine = try RocksDBEngine(path: directory)
                #expect(throws: EngineError.self) { try count(engine, reverse: reverse) }
                // Compaction must not drop the unreadable rows either. Writes fail once it has found them.
                for prefix: UInt8 in [0, 4] { try? put(prefix, into: engine) }
                try? engine.compact()
                try? engine.close()
                engine = try RocksDBEngine(path: directory, readOnly: true)
                #expect(throws: EngineError.self) { try count(engine, reverse: reverse) }
            }
        }

        @Test(arguments: [false, true]) func compactionDamageStopsWritesOnlyInEssentialFamilies(isEssential: Bool)
            throws
        {
            try withTemporaryDirectory { directory in
                var engine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(1, into: engine)
                try engine.compact()
                try engine.close()
                let table = try #require(files(".sst", in: directory).first)
                var bytes = try Data(contentsOf: table)
                bytes[100] ^= 1
                try bytes.write(to: table)
                engine = try RocksDBEngine(path: directory)
                engine.tolerateDamage(outside: isEssential ? [family] : [])
                #expect(throws: EngineError.self) { try engine.rewrite(CompactionProgress()) }
                #expect(Array(engine.damagedFamilies.keys) == [family])
                if isEssential {
                    #expect(throws: EngineError.self) { try put(1, into: engine) }
                    return
                }
                // Each round flushes a table. RocksDB stops writes at 36 tables in level 0.
                for _ in 0..<40 {
                    try put(1, into: engine)
                    try? engine.rewrite(CompactionProgress())
                }
                try engine.dropFamily(family)
                try engine.rewrite(CompactionProgress())
                #expect(engine.damagedFamilies.isEmpty)
                try engine.close()
            }
        }

        @Test func rangeDeletionsApplyFromMemtableWALAndTables() throws {
            try withTemporaryDirectory { directory in
                var engine: RocksDBEngine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(1, into: engine)
                try engine.compact()
                #expect(try !engine.mayHaveRangeDeletions(family))
                try engine.close()
                engine = try RocksDBEngine(path: directory)
                #expect(try !engine.mayHaveRangeDeletions(family))
                try deleteFiveRows(engine)
                #expect(try count(engine) == 15)
                for readOnly in [true, false, true] {
                    try engine.close()
                    engine = try RocksDBEngine(path: directory, readOnly: readOnly)
                    #expect(try count(engine) == 15)
                    #expect(try count(engine, reverse: true) == 15)
                }
            }
        }

        @Test func tornSequenceNumberOfAnUnsyncedBatchIsIgnored() throws {
            try withTemporaryDirectory { directory in
                let engine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(1, into: engine)
                try engine.close()
                let log = try #require(files(".log", in: directory).last)
                // A record whose header reached the disk without its payload, then the start of another.
                let header: [UInt8] = [1, 2, 3, 4, 20, 0, 1]
                var bytes = try Data(contentsOf: log)
                bytes.append(contentsOf: header + [UInt8](repeating: 0, count: 20) + header)
                try bytes.write(to: log)
                try Data().write(to: URL(filePath: "\(directory)/000099.log"))
                for readOnly in [true, false] {
                    let reopened = try RocksDBEngine(path: directory, readOnly: readOnly)
                    #expect(try count(reopened) == 20)
                    try reopened.close()
                }
            }
        }

        enum Damage: CaseIterable { case missing, empty, halved, zeroed, longerRecord, flippedBit }

        private func expectRefusal(of damage: Damage, to log: URL, in directory: String) throws {
            var bytes: Data = try Data(contentsOf: log)
            switch damage {
            case .missing, .empty: bytes = Data()
            case .halved: bytes = bytes.prefix(bytes.count / 2)
            case .zeroed: bytes = Data(count: bytes.count)
            case .longerRecord: bytes[5] ^= 0x20
            case .flippedBit: bytes[100] ^= 1
            }
            try bytes.write(to: log)
            if damage == .missing { try FileManager.default.removeItem(at: log) }
            let before: [String: Data] = try fileContents(of: directory)
            for readOnly in [true, false] {
                #expect(throws: EngineError.self) { try RocksDBEngine(path: directory, readOnly: readOnly) }
            }
            #expect(try fileContents(of: directory) == before)
        }

        enum NewTable: CaseIterable { case ingested, flushed }

        /// The table raises the sequence number in the MANIFEST, regardless of the WAL's content.
        @Test(arguments: Damage.allCases, NewTable.allCases)
        func newerTableDoesNotHideWALDamage(damage: Damage, table: NewTable) throws {
            try withTemporaryDirectory { directory in
                let engine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(1, into: engine)
                if table == .ingested {
                    try withTemporaryDirectory { staging in
                        let snapshot = try engine.snapshot()
                        defer { snapshot.close() }
                        let manifest = try engine.export(
                            family, from: snapshot, format: ChunkFormat.rocksdb, to: staging)
                        try engine.createFamily(FamilyID(10))
                        try engine.ingest(manifest, from: staging, into: FamilyID(10))
                    }
                } else {
                    try KnownContent.startWALFile(engine)
                    // Lets the background flush finish. The damage must be refused either way.
                    usleep(100_000)
                }
                try engine.close()
                try expectRefusal(of: damage, to: #require(files(".log", in: directory).first), in: directory)
            }
        }

        @Test(arguments: Damage.allCases, 0..<3)
        func damagedWALFileIsRefusedWithoutChanges(damage: Damage, index: Int) throws {
            try withTemporaryDirectory { directory in
                let engine: RocksDBEngine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                for prefix: UInt8 in 1...3 {
                    if prefix > 1 { try KnownContent.startWALFile(engine) }
                    try put(prefix, into: engine)
                }
                try engine.close()
                let logs: [URL] = files(".log", in: directory)
                try #require(logs.count == 3)
                try expectRefusal(of: damage, to: logs[index], in: directory)
            }
        }
    }
#endif
