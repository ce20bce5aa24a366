#if RocksDB
    import Engines
    import FlotillaSystem
    import Foundation
    import Testing

    /// Earlier releases wrote the WAL over zeros, so a power failure can have kept any of its last pages.
    @Suite struct RocksDBLogTests {
        private let family = FamilyID(1)
        /// Of each batch in the log: no record crosses a block, so nothing but the zeros tells of one that is missing.
        private static let recordBytes = 1_024

        /// Opens a log of 40 synced batches and 100 others, of which some have not reached the disk; says how many are there.
        private func batches(without lost: Range<Int>) throws -> UInt64 {
            try withTemporaryDirectory { place in
                try makeDirectories("\(place)/live")
                let engine = try RocksDBEngine(path: "\(place)/live")
                try engine.createFamily(family)
                for number in UInt8(0)..<140 {
                    var batch = WriteBatch()
                    batch.put(family, key: [0, 0, 0, number], value: [UInt8](repeating: 7, count: 982))
                    try engine.write(batch, durability: number < 40 ? .synced : .buffered)
                }
                try FileManager.default.copyItem(atPath: "\(place)/live", toPath: "\(place)/cut")
                try engine.close()
                // It isn't synced either.
                _ = unlinkFile("\(place)/cut/SYNCED")
                let name = try #require(directoryEntries("\(place)/cut")?.filter { $0.hasSuffix(".log") }.max())
                var log = try readFile("\(place)/cut/\(name)", limit: 1 << 20)
                try #require(log.lastIndex { $0 != 0 } == 140 * Self.recordBytes - 1)
                log += [UInt8](repeating: 0, count: 256 << 10)
                for at in lost.lowerBound * Self.recordBytes..<lost.upperBound * Self.recordBytes { log[at] = 0 }
                try writeFile("\(place)/cut/\(name)", log)
                let found = try RocksDBEngine(path: "\(place)/cut")
                defer { try? found.close() }
                return try found.snapshot().contentHash(of: family).count
            }
        }

        @Test func theZerosBehindALogAreNoDamage() throws { #expect(try batches(without: 0..<0) == 140) }

        @Test func nothingBehindAHoleIsKept() throws { #expect(try batches(without: 48..<52) == 48) }

        @Test func aHoleInWhatWasSyncedIsRefused() {
            let error = #expect(throws: EngineError.self) { try batches(without: 8..<12) }
            #expect(error?.description.contains("was synced") == true)
        }
    }
#endif
