#if RocksDB
    import EngineConformance
    import Engines
    import FlotillaEngineFixtures
    import FlotillaSystem
    import Foundation
    import Testing

    @Suite struct RocksDBRecoveryTests {
        private let family = FamilyID(2)

        /// A wrong checksum, a truncated payload, a truncated header, and a file size without its data.
        private static let tornRecords: [[UInt8]] = [
            [1, 2, 3, 4, 3, 0, 1, 9, 9, 9], [1, 2, 3, 4, 200, 0, 1, 9], [1, 2, 3], [UInt8](repeating: 0, count: 600),
        ]

        private func put(_ key: UInt8, into engine: RocksDBEngine) throws {
            var batch = WriteBatch()
            batch.put(family, key: [key], value: [key])
            try engine.write(batch, durability: .synced)
        }

        private func keys(of family: FamilyID, in engine: RocksDBEngine) throws -> [UInt8] {
            var keys: [UInt8] = []
            try engine.snapshot().scan(family) { key, _ in
                keys += key
                return true
            }
            return keys
        }

        /// An interrupted recovery also leaves a newer, empty WAL file.
        private func appendToWAL(_ bytes: [UInt8], in directory: String, interruptsRecovery: Bool) throws {
            let name = try #require(directoryEntries(directory)?.filter { $0.hasSuffix(".log") }.max())
            let file = URL(filePath: "\(directory)/\(name)")
            try (Data(contentsOf: file) + bytes).write(to: file)
            if interruptsRecovery { try Data().write(to: URL(filePath: "\(directory)/000099.log")) }
        }

        /// A recovery that has nothing to flush leaves the torn file in the directory.
        @Test(arguments: tornRecords, [false, true])
        func tornFirstRecordAllowsLaterRestarts(record: [UInt8], interruptsRecovery: Bool) throws {
            try withTemporaryDirectory { directory in
                var engine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(0, into: engine)
                try engine.compact()
                try engine.close()
                try appendToWAL(record, in: directory, interruptsRecovery: interruptsRecovery)
                for key: UInt8 in 1...3 {
                    engine = try RocksDBEngine(path: directory)
                    #expect(try keys(of: family, in: engine) == Array(0..<key))
                    try put(key, into: engine)
                    try engine.close()
                }
            }
        }

        @Test(arguments: 1...2) func tornRecordAfterIngestsIsNotASyncedWrite(ingests: Int) throws {
            try withTemporaryDirectory { directory in
                var engine = try RocksDBEngine(path: directory)
                try engine.createFamily(family)
                try put(1, into: engine)
                let copies = (0..<ingests).map { FamilyID(10 + UInt64($0)) }
                for copy in copies {
                    try withTemporaryDirectory { staging in
                        // An ingest consumes a sequence number while a snapshot is open.
                        let snapshot = try engine.snapshot()
                        defer { snapshot.close() }
                        let manifest = try engine.export(
                            family, from: snapshot, format: ChunkFormat.rocksdb, to: staging)
                        try engine.createFamily(copy)
                        try engine.ingest(manifest, from: staging, into: copy)
                    }
                }
                try engine.close()
                try appendToWAL(Self.tornRecords[0], in: directory, interruptsRecovery: true)
                for _ in 0..<2 {
                    engine = try RocksDBEngine(path: directory)
                    for family in [family] + copies { #expect(try keys(of: family, in: engine) == [1]) }
                    try engine.close()
                }
            }
        }

        /// Otherwise a power failure can keep a batch in the new file and lose an earlier batch in the old one.
        @Test func walFileIsSyncedBeforeTheNextIsCreated() throws {
            try withScratchDirectory { place in
                try FileManager.default.createDirectory(
                    atPath: "\(place)/lived/engine", withIntermediateDirectories: true)
                let trace = try PowerCutCampaign(.rocksdb, in: .testTool).record(in: place, seed: 1)
                var (created, unsynced) = (0, Set<String>())
                for (call, name) in zip(trace.calls, trace.fileNames) where name.hasSuffix(".log") {
                    switch call {
                    case .write: unsynced.insert(name)
                    case .sync: unsynced.remove(name)
                    case .open(_, _, let flags) where flags & O_CREAT != 0:
                        created += 1
                        #expect(unsynced.isEmpty, "when creating \(name)")
                    default: break
                    }
                }
                #expect(created > 5)
            }
        }
    }
#endif
