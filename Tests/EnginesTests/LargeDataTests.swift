import EngineConformance
import Engines
import FlotillaSystem
import FlotillaTestTraits
import Foundation
import Testing

/// Bounds the bytes read and the rows visited, on small data with a small cache.
@Suite struct LargeDataTests {
    private let family = FamilyID(2)

    private func key(_ number: Int) -> [UInt8] { withUnsafeBytes(of: UInt64(number).bigEndian) { Array($0) } }

    private func open(_ kind: EngineName, _ directory: String) throws -> any CompactableEngine {
        var tuning = EngineTuning()
        tuning.blockCacheBytes = 32 << 10
        let engine = try #require(try kind.open(directory, tuning: tuning) as? any CompactableEngine)
        try engine.createFamily(family)
        return engine
    }

    /// Without `valueBytes` it deletes.
    private func write(_ numbers: some Sequence<Int>, valueBytes: Int?, to engine: any StorageEngine) throws {
        var random = SeededRandom(seed: 1)
        let values = (0..<16).map { _ in random.bytes(valueBytes ?? 0) }
        var batch = WriteBatch()
        for number in numbers {
            if valueBytes == nil {
                batch.delete(family, key: key(number))
            } else {
                batch.put(family, key: key(number), value: values[number % 16])
            }
        }
        try engine.write(batch, durability: valueBytes == nil ? .buffered : .synced)
    }

    private func bytesRead(by body: () throws -> Void) throws -> Int {
        func total() throws -> Int {
            let text = try String(contentsOfFile: "/proc/thread-self/io", encoding: .utf8)
            return try #require(Int(text.split(whereSeparator: \.isWhitespace)[1]))
        }
        let before = try total()
        try body()
        return try total() - before
    }

    private func eventually(_ condition: () throws -> Bool) rethrows -> Bool {
        for _ in 0..<3_000 {
            if try condition() { return true }
            usleep(20_000)
        }
        return false
    }

    private func first(_ engine: any StorageEngine, in range: Range<Int>, reverse: Bool = false) throws -> [UInt8]? {
        try engine.snapshot().cursor(
            family, lower: key(range.lowerBound), upper: key(range.upperBound), reverse: reverse
        ).next { key, _ in Array(key) }
    }

    @Test func coldGetReadsPartOfAFilterLargerThanTheCache() throws {
        try withTemporaryDirectory { directory in
            let engine = try open(.rocksdb, directory)
            try write(0..<60_000, valueBytes: 8, to: engine)
            try engine.rewrite(CompactionProgress())
            let bytes = try bytesRead {
                for number in 0..<100 {
                    let value = try engine.snapshot().get(family, key: key(number * 599))
                    #expect(value != nil)
                }
            }
            #expect((1_000..<16_000).contains(bytes / 100))
            try engine.close()
        }
    }

    @Test func memtablesStayWithinTheirBudgetWhenBatchesSpanManyFamilies() throws {
        try withTemporaryDirectory { directory in
            var tuning = EngineTuning()
            tuning.writeBufferBytes = 4 << 20
            tuning.flushTimeout = .seconds(60)
            let engine = try #require(try EngineName.rocksdb.open(directory, tuning: tuning) as? RocksDBEngine)
            let families = (2..<34).map { FamilyID($0) }
            for family in families { try engine.createFamily(family) }
            var peak: UInt64 = 0
            for number in 0..<16 {
                var batch = WriteBatch()
                for family in families {
                    batch.put(family, key: key(number), value: [UInt8](repeating: 1, count: 30_000))
                }
                try engine.write(batch, durability: .buffered)
                peak = max(peak, try engine.memtableBytes())
            }
            // The last batch comes on top of the limit.
            #expect((3 << 20...tuning.memtableBytesMax + 1 << 20).contains(Int(peak)))
            for family in families { #expect(try engine.snapshot().contentHash(of: family).count == 16) }
            try engine.close()
        }
    }

    @Test func lmdbMapsItsFileWithoutReadAhead() throws {
        try withTemporaryDirectory { directory in
            let engine = try open(.lmdb, directory)
            // Foundation stops at the first short read.
            let file = try #require(fopen("/proc/self/smaps", "r"))
            defer { fclose(file) }
            var buffer = [UInt8](repeating: 0, count: 16 << 20)
            let count = fread(&buffer, 1, buffer.count, file)
            let lines = String(decoding: buffer[..<count], as: UTF8.self).split(separator: "\n")
            let flags = lines.drop { !$0.hasSuffix("\(URL(filePath: directory).lastPathComponent)/data.mdb") }.first {
                $0.hasPrefix("VmFlags")
            }
            #expect(flags?.contains(" rr") == true)
            try engine.close()
        }
    }

    @Test(arguments: EngineName.durable)
    func scansStopAtTheirBoundsAndRemoveTheTombstonesTheySkip(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            let engine = try open(kind, directory)
            try write(100..<10_000, valueBytes: 8, to: engine)
            try write(100..<2_000, valueBytes: nil, to: engine)
            #expect(try first(engine, in: 0..<100) == nil)
            #expect(try first(engine, in: 1_995..<2_000, reverse: true) == nil)
            #expect(engine.skippedTombstones == 0)
            #expect(try first(engine, in: 0..<10_000) == key(2_000))
            #expect(engine.skippedTombstones > 1_800)
            let isClean = try eventually {
                let before = engine.skippedTombstones
                return try first(engine, in: 0..<10_000) == key(2_000) && engine.skippedTombstones == before
            }
            #expect(isClean)
            try engine.close()
        }
    }

    @Test(arguments: [false, true]) func rocksDBFreesDeletedRowsByItself(restarts: Bool) throws {
        try withTemporaryDirectory { directory in
            var engine = try open(.rocksdb, directory)
            try write(0..<8_000, valueBytes: 1_000, to: engine)
            try engine.compact()
            try write(0..<8_000, valueBytes: nil, to: engine)
            if restarts {
                try engine.close()
                engine = try open(.rocksdb, directory)
            }
            #expect(try eventually { try engine.statistics(of: family).bytes < 100_000 })
            try engine.close()
        }
    }

    @Test(.optimizedOnly) func rocksDBFreesDeletedRowsThatHadBeenOverwritten() throws {
        try withTemporaryDirectory { directory in
            let engine = try open(.rocksdb, directory)
            for _ in 0..<5 { try write(0..<2_000, valueBytes: 1_000, to: engine) }
            try write(0..<2_000, valueBytes: nil, to: engine)
            // The rows took 10 MB. RocksDB preallocates 4 MiB for its manifest.
            #expect(try eventually { try engine.statistics().storageBytes < 5 << 20 })
            try engine.close()
        }
    }

    @Test(arguments: [EngineName.lmdb, .sqlite]) func anIdleEngineAppliesABulkDelete(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            let engine = try open(kind, directory)
            try write(0..<12_000, valueBytes: 8, to: engine)
            try engine.compact()
            try write(0..<12_000, valueBytes: nil, to: engine)
            let isClean = try eventually {
                usleep(100_000)
                let before = engine.skippedTombstones
                return try first(engine, in: 0..<16) == nil && engine.skippedTombstones == before
            }
            // So few skips do not trigger the cleanup by themselves.
            #expect(isClean && engine.skippedTombstones < 10_000)
            try engine.close()
        }
    }

    @Test(arguments: EngineName.durable) func startAndStatusReadAFractionOfTheData(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            let engine = try open(kind, directory)
            try write(0..<12_000, valueBytes: 1_000, to: engine)
            try engine.compact()
            try engine.close()
            let bytes = try bytesRead {
                let reopened = try kind.openVerified(directory, pageCheckBytes: 256 << 10)
                #expect((11_000...13_000).contains(try reopened.statistics(of: family).keys))
                try reopened.close()
            }
            #expect(bytes < 2 << 20)
        }
    }

    @Test func rocksDBEstimatesOverlappingTablesAfterARestart() throws {
        try withTemporaryDirectory { directory in
            for table in 0..<4 {
                let engine = try open(.rocksdb, directory)
                try write(stride(from: table, to: 400, by: 4), valueBytes: 5_000, to: engine)
                try engine.close()
            }
            let size = try open(.rocksdb, directory).statistics(of: family)
            #expect(size.keys == 400 && size.bytes >= 2_000_000)
        }
    }

    @Test func rocksDBKeepsASingleTableAfterARestartUntilTheFamilyGrows() throws {
        try withTemporaryDirectory { directory in
            func tables() -> [String] { (directoryEntries(directory) ?? []).filter { $0.hasSuffix(".sst") } }
            let first = try open(.rocksdb, directory)
            try write(0..<1_000, valueBytes: 5_000, to: first)
            try write(0..<3, valueBytes: nil, to: first)
            try first.close()
            let flushed = try #require(tables().first)
            var tuning = EngineTuning()
            (tuning.writeBufferBytes, tuning.overrides[.level0Files]) = (4 << 20, 2)
            let engine = try EngineName.rocksdb.open(directory, tuning: tuning)
            // Releasing a newer snapshot makes RocksDB look for tables to rewrite.
            try write([0], valueBytes: 1, to: engine)
            try engine.snapshot().close()
            usleep(300_000)
            #expect(tables() == [flushed])
            let isCompacted = try eventually {
                try write(0..<100, valueBytes: 5_000, to: engine)
                return !tables().contains(flushed)
            }
            #expect(isCompacted)
            try engine.close()
        }
    }

    @Test func sqliteEstimatesATableWithGaps() throws {
        try withTemporaryDirectory { directory in
            let engine = try open(.sqlite, directory)
            try write(0..<10_000, valueBytes: 100, to: engine)
            try write((10..<10_000).filter { $0 < 7_000 || $0 % 3 == 0 }, valueBytes: nil, to: engine)
            try engine.sync()
            try engine.compact()
            #expect((1_600...2_400).contains(try engine.statistics(of: family).keys))
            try engine.close()
        }
    }

    @Test(arguments: EngineName.durable) func rewriteShrinksTheFilesAndKeepsEveryRow(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            func size() -> UInt64 {
                (directoryEntries(directory) ?? []).reduce(0) { $0 + (fileBytes("\(directory)/\($1)") ?? 0) }
            }
            let engine = try open(kind, directory)
            try write(0..<6_000, valueBytes: 500, to: engine)
            try engine.compact()
            let before = size()
            try write((0..<6_000).filter { $0 % 3 != 0 }, valueBytes: nil, to: engine)
            let snapshot = try engine.snapshot()
            let hash = try snapshot.contentHash(of: family)
            // It would hold back SQLite's checkpoint.
            if kind == .sqlite { snapshot.close() }
            let cancelled = CompactionProgress()
            cancelled.cancel()
            #expect(throws: EngineError.closed) { try engine.rewrite(cancelled) }
            let progress = CompactionProgress()
            try engine.rewrite(progress)
            #expect(size() < before / 2)
            #expect(progress.percent > 50)
            #expect(try engine.snapshot().contentHash(of: family) == hash)
            try write([1], valueBytes: 1, to: engine)
            if kind != .sqlite { #expect(try snapshot.contentHash(of: family) == hash) }
            snapshot.close()
            try engine.close()
            let reopened = try kind.openCheckingPages(directory)
            #expect(try reopened.snapshot().contentHash(of: family).count == 2_001)
            try reopened.close()
        }
    }

    @Test func exportedTablesHaveTheFormatOfRocksDB78() throws {
        try withTemporaryDirectory { directory in
            let engine = try open(.rocksdb, directory)
            try write(0..<10, valueBytes: 8, to: engine)
            try makeDirectories("\(directory)/export")
            _ = try engine.export(
                family, from: engine.snapshot(), format: ChunkFormat.rocksdb, to: "\(directory)/export")
            // The footer ends with the format version and an 8-byte magic number.
            #expect(try readFile("\(directory)/export/0.sst", limit: 1 << 20).suffix(12).prefix(4) == [5, 0, 0, 0])
            try engine.close()
        }
    }
}
