#if LMDB
    import Engines
    import Foundation
    import Testing

    /// Flips bits in the rows of LMDB's long keys: values, links and totals.
    @Suite struct LongKeyDamageTests {
        /// Its bytes mark the rows in the file.
        private let family = FamilyID(0x01_5a5b_5c5d)
        /// Nodes have both links and values.
        private let keys = ["aa", "ab", "aba", "abb", "ac", "ad", "ada", "ae", "ba", "bb", "bc", "ca"].map { name in
            name.utf8.flatMap { [UInt8](repeating: $0, count: 494) }
        }
        private let value = [UInt8](repeating: 7, count: 40)

        private func forEachFlip(inTotalsOnly: Bool = false, _ body: (String, Comment) throws -> Void) throws {
            try withTemporaryDirectory { directory in
                let engine = try EngineName.lmdb.open(directory)
                try engine.createFamily(family)
                var batch = WriteBatch()
                for key in keys { batch.put(family, key: key, value: value) }
                try engine.write(batch, durability: .synced)
                try engine.close()
                let file = URL(filePath: "\(directory)/data.mdb")
                let original = try Data(contentsOf: file)
                let rows = original.ranges(of: Data([0, 0, 0, 1, 0x5a, 0x5b, 0x5c, 0x5d])).map(\.lowerBound)
                try #require(rows.count > keys.count)
                for row in rows {
                    let keyBytes = Int(original[row - 2]) | Int(original[row - 1]) << 8
                    if inTotalsOnly, keyBytes != 8 { continue }
                    let isLeaf = original[row / 4_096 * 4_096 + 10] == 2
                    // The family, the node, both ends of the segment, and the value.
                    let offsets = inTotalsOnly ? [15, 23, 31] : [7, 15, 16, keyBytes - 1, keyBytes + 7]
                    for offset in offsets where isLeaf {
                        for mask: UInt8 in [1, 2, 16, 32] {
                            var bytes = original
                            bytes[row + offset] ^= mask
                            try withTemporaryDirectory { copy in
                                try bytes.write(to: URL(filePath: "\(copy)/data.mdb"))
                                try body(copy, "mask \(mask), byte \(offset) of the row at \(row)")
                            }
                        }
                    }
                }
            }
        }

        /// Stops after one key too many. Returns `nil` if the engine reports corruption.
        private func scan(_ engine: any StorageEngine, reverse: Bool, _ contents: CursorContents) throws -> [[UInt8]]? {
            let snapshot = try engine.snapshot()
            defer { snapshot.close() }
            do {
                let cursor = try snapshot.cursor(family, lower: [], upper: nil, reverse: reverse, reading: contents)
                var found: [[UInt8]] = []
                while found.count <= keys.count, let row = try cursor.next({ Array($0) + Array($1) }) {
                    found.append(row)
                }
                return reverse ? found.reversed() : found
            } catch EngineError.corruption { return nil }
        }

        @Test func damageBeforeStartupHidesNoKey() throws {
            var opened = 0
            try forEachFlip { directory, place in
                guard let engine = try? EngineName.lmdb.openCheckingPages(directory) else { return }
                defer { try? engine.close() }
                opened += 1
                let isComplete = try scan(engine, reverse: false, .pairs).map { $0 == keys.map { $0 + value } }
                #expect(isComplete != false, place)
                let snapshot = try engine.snapshot()
                defer { snapshot.close() }
                #expect((try? keys.allSatisfy { try snapshot.get(family, key: $0) == value }) != false, place)
            }
            #expect(opened > keys.count)
        }

        @Test func writeRecountsDamagedTotals() throws {
            var writes = 0
            try forEachFlip(inTotalsOnly: true) { directory, place in
                let (writer, added) = (try EngineName.lmdb.open(directory), [UInt8](repeating: 0x7a, count: 2_000))
                var batch = WriteBatch()
                batch.delete(family, key: keys[0])
                batch.put(family, key: added, value: value)
                try writer.write(batch, durability: .synced)
                try writer.close()
                let engine = try EngineName.lmdb.open(directory)
                defer { try? engine.close() }
                let expected = (keys.dropFirst() + [added]).map { $0 + value }
                let isComplete = try scan(engine, reverse: false, .pairs) == expected
                #expect(isComplete, place)
                writes += 1
            }
            #expect(writes > 0)
        }

        /// The startup check covers only part of a large file.
        @Test(arguments: [false, true]) func scansOfUncheckedDamageAreCompleteOrFail(reverse: Bool) throws {
            try forEachFlip { directory, place in
                let engine = try EngineName.lmdb.openCheckingPages(directory, bytesMax: 0)
                defer { try? engine.close() }
                let names = try scan(engine, reverse: reverse, .keys) ?? []
                let isOrdered = zip(names, names.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) }
                #expect(isOrdered, place)
                let isComplete = try scan(engine, reverse: reverse, .pairs).map { $0 == keys.map { $0 + value } }
                #expect(isComplete != false, place)
            }
        }
    }
#endif
