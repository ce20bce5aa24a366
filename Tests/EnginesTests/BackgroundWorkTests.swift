import EngineConformance
import Engines
import FlotillaSystem
import Foundation
import Synchronization
import Testing

/// Bounds the bytes that compactions rewrite and that the WAL holds.
@Suite struct BackgroundWorkTests {
    private let family: FamilyID = FamilyID(2)

    /// Without a value it deletes.
    private func write(_ keys: [String], _ value: [UInt8]?, to family: FamilyID, _ engine: any StorageEngine) throws {
        var batch = WriteBatch()
        for key in keys.map({ Array($0.utf8) }) {
            if let value { batch.put(family, key: key, value: value) } else { batch.delete(family, key: key) }
        }
        try engine.write(batch, durability: .synced)
    }

    @Test func rocksDBKeepsLargeValuesInPlaceWhenSmallRowsAreDeleted() throws {
        try withTemporaryDirectory { directory in
            let engine = try EngineName.rocksdb.open(directory)
            var random = SeededRandom(seed: 1)
            let (value, control) = (random.bytes(100_000), FamilyID(3))
            let (large, small) = ((0..<20).map { "\($0)" }, (0..<200).map { "\($0)-small" })
            for family in [family, control] { try engine.createFamily(family) }
            try write(large, value, to: family, engine)
            try engine.compact()
            let table = try #require(directoryEntries(directory)?.first { $0.hasSuffix(".sst") })
            for _ in 0..<2 {
                try write(small, [1], to: family, engine)
                try write(small, nil, to: family, engine)
                // The other family shrinks once the compactor has looked at these deletes.
                try write(large, value, to: control, engine)
                try write(large, nil, to: control, engine)
                for _ in 0..<3_000 where try engine.statistics(of: control).bytes > 100_000 { usleep(20_000) }
                #expect(try engine.statistics(of: control).bytes <= 100_000)
            }
            #expect(fileExists("\(directory)/\(table)"))
            try engine.close()
        }
    }

    /// Returns the largest size of the WAL.
    private func put(mebibytes: Int, _ engine: any StorageEngine, _ directory: String) throws -> UInt64 {
        try (0..<mebibytes).reduce(0) { peak, round in
            let value = [UInt8](repeating: UInt8(round), count: 256 << 10)
            try write((0..<4).map { "\(round)-\($0)" }, value, to: family, engine)
            usleep(5_000)
            return max(peak, fileBytes("\(directory)/engine.db-wal") ?? 0)
        }
    }

    @Test func sqliteRestartsItsWALWhileReadersOverlap() throws {
        try withTemporaryDirectory { directory in
            let engine = try EngineName.sqlite.open(directory)
            try engine.createFamily(family)
            let isDone = Atomic(false)
            let reader = try HostThread(name: "reader") {
                var open = [(any ReadSnapshot)?]()
                while !isDone.load(ordering: .relaxed) {
                    open = open.suffix(3) + [try? engine.snapshot()]
                    usleep(10_000)
                }
            }
            let peak = Result { try put(mebibytes: 160, engine, directory) }
            isDone.store(true, ordering: .relaxed)
            reader.join()
            #expect(try peak.get() < 128 << 20)
            try engine.close()
        }
    }

    @Test func sqliteKeepsWritingBesideALongSnapshot() throws {
        try withTemporaryDirectory { directory in
            let engine = try EngineName.sqlite.open(directory)
            try engine.createFamily(family)
            _ = try put(mebibytes: 1, engine, directory)
            let snapshot = try engine.snapshot()
            #expect(try put(mebibytes: 48, engine, directory) > 40 << 20)
            #expect(try snapshot.contentHash(of: family).count == 4)
            snapshot.close()
            try engine.close()
        }
    }

    @Test func sqliteVacuumsInItsOwnDirectory() throws {
        try withTemporaryDirectory { directory in
            var tuning = EngineTuning()
            tuning.blockCacheBytes = 32 << 10
            let engine = try #require(try EngineName.sqlite.open(directory, tuning: tuning) as? any CompactableEngine)
            try engine.createFamily(family)
            _ = try put(mebibytes: 4, engine, directory)
            try engine.rewrite(CompactionProgress())
            #expect(!fileExists("\(directory)/engine.db-temporary"))
            try makeDirectories("\(directory)/engine.db-temporary")
            #expect(throws: EngineError.self) { try engine.rewrite(CompactionProgress()) }
            try engine.close()
        }
    }
}
