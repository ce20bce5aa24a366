#if RocksDB
    import Engines
    import Testing

    /// Enough rows for a tree of several levels, beside the engine in memory.
    @Suite struct RocksDBMemtableTests {
        private let family = FamilyID(1)

        /// Many begin alike, for longer than a node remembers, or differ only by zeros at their end.
        private func key(_ step: Int) -> [UInt8] {
            let drawn = Int((UInt64(step) &* 0x9e37_79b9_7f4a_7c15) >> 32)
            let start = [UInt8](repeating: 7, count: [1, 9, 54, 200][drawn % 4])
            return start + (0..<drawn / 4 % 11).map { drawn >> (8 + $0) & 1 == 0 ? 0 : 0xff }
        }

        private func next(_ cursor: any Cursor) throws -> [[UInt8]]? { try cursor.next { [Array($0), Array($1)] } }

        @Test(arguments: [false, true]) func rowsStayInOrderUnderACursorWhileOthersAreWritten(reverse: Bool) throws {
            let path = try makeScratchDirectory()
            defer { removeTree(path, itself: true) }
            let engines: [any StorageEngine] = [try RocksDBEngine(path: path), MemoryEngine()]
            func write(_ step: Int) throws {
                var batch = WriteBatch()
                batch.put(family, key: key(step), value: Array("\(step)".utf8))
                if step % 5 == 0 { batch.delete(family, key: key(step / 2)) }
                for engine in engines { try engine.write(batch, durability: .buffered) }
            }
            for engine in engines { try engine.createFamily(family) }
            var step = 6_000
            for step in 0..<step { try write(step) }
            do {
                let views = try engines.map { try $0.snapshot() }
                let cursors = try views.map {
                    try $0.cursor(family, lower: [7, 0], upper: [7, 0xff], reverse: reverse)
                }
                while let expected = try next(cursors[1]) {
                    try #require(try next(cursors[0]) == expected)
                    step += 1
                    try write(step)
                    try #require(try views[0].get(family, key: key(step)) == views[1].get(family, key: key(step)))
                }
                #expect(try next(cursors[0]) == nil && step > 6_500)
            }
            for engine in engines { try engine.close() }
        }
    }
#endif
