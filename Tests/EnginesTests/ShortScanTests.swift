#if RocksDB
    import Engines
    import Testing

    @Suite struct ShortScanTests {
        /// RocksDB moves one iterator between the ranges. The rows lie in the memtable and in a table of many blocks.
        @Test func successiveCursorsKeepToTheirOwnBounds() throws {
            func key(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 255)] }
            try withTemporaryDirectory { directory in
                let (engine, family) = (try RocksDBEngine(path: directory), FamilyID(2))
                try engine.createFamily(family)
                for remainder in 0..<2 {
                    var batch = WriteBatch()
                    for number in stride(from: remainder, to: 2_000, by: 2) {
                        batch.put(family, key: key(number), value: [UInt8](repeating: 1, count: 200))
                    }
                    try engine.write(batch, durability: .synced)
                    if remainder == 0 { try engine.compact() }
                }
                let snapshot = try engine.snapshot()
                snapshot.expectShortScans()
                for step in 0..<3_000 {
                    let start = step * 7_919 % 1_900
                    let (range, reverse) = (start..<start + step % 97, step % 3 == 0)
                    let cursor = try snapshot.cursor(
                        family, lower: key(start), upper: key(range.upperBound), reverse: reverse)
                    var found: [[UInt8]] = []
                    while found.count < 60, let next = try cursor.next({ key, _ in Array(key) }) { found.append(next) }
                    try #require(
                        found == (reverse ? range.reversed() : Array(range)).prefix(60).map(key), "step \(step)")
                }
                snapshot.close()
                try engine.close()
            }
        }
    }
#endif
