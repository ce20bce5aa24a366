#if RocksDB
    import Engines
    import Glibc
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

        private func keys(of family: FamilyID, in snapshot: any ReadSnapshot) throws -> [UInt8] {
            snapshot.expectShortScans()
            let cursor = try snapshot.cursor(family, lower: [0], upper: [255], reverse: false)
            var found: [UInt8] = []
            while let next = try cursor.next({ key, _ in key[0] }) { found.append(next) }
            return found
        }

        @Test func aSharedIteratorShowsTheRowsOfEachSnapshot() throws {
            try withTemporaryDirectory { directory in
                let (engine, families) = (try RocksDBEngine(path: directory), (2..<5).map { FamilyID($0) })
                for family in families { try engine.createFamily(family) }
                var rows = [Set<UInt8>](repeating: [], count: families.count)
                var snapshots = [(view: try engine.snapshot(), rows: rows)]
                var state: UInt64 = 1
                func draw(_ count: Int) -> Int {
                    state = state &* 6_364_136_223_846_793_005 &+ 1
                    return Int(state >> 33) % count
                }
                for step in 0..<5_000 {
                    let index = draw(families.count)
                    switch draw(6) {
                    case 0:
                        var (batch, key) = (WriteBatch(), UInt8(draw(20)))
                        if rows[index].insert(key).inserted {
                            batch.put(families[index], key: [key], value: [])
                        } else {
                            rows[index].remove(key)
                            batch.delete(families[index], key: [key])
                        }
                        try engine.write(batch, durability: .buffered)
                    case 1:
                        if snapshots.count == 3 { snapshots.remove(at: draw(3)).view.close() }
                        snapshots.append((try engine.snapshot(), rows))
                    default:
                        let (view, expected) = snapshots[draw(snapshots.count)]
                        try #require(keys(of: families[index], in: view) == expected[index].sorted(), "step \(step)")
                    }
                }
                for snapshot in snapshots { snapshot.view.close() }
                try engine.close()
            }
        }

        @Test func aSharedIteratorShowsIngestedRows() throws {
            try withTemporaryDirectory { directory in
                let (engine, source, target) = (try RocksDBEngine(path: directory + "/db"), FamilyID(2), FamilyID(3))
                for family in [source, target] { try engine.createFamily(family) }
                var batch = WriteBatch()
                batch.put(source, key: [7], value: [])
                try engine.write(batch, durability: .synced)
                let manifest = try engine.export(
                    source, from: engine.snapshot(), format: ChunkFormat.rocksdb, to: directory)
                #expect(try keys(of: target, in: engine.snapshot()) == [])
                try engine.ingest(manifest, from: directory, into: target)
                #expect(try keys(of: target, in: engine.snapshot()) == [7])
                try engine.close()
            }
        }

        /// Each small row shares a block with a large one. A compressed block is small on disk.
        @Test func cursorsBecomeCostlyOnceTheirBlocksExceedTheCache() throws {
            try withTemporaryDirectory { directory in
                let (engine, family) = (try RocksDBEngine(path: directory), FamilyID(2))
                let count = EngineTuning().blockCacheBytes / (4 << 20) + 4
                try engine.createFamily(family)
                for number in 0..<UInt8(count) {
                    var batch = WriteBatch()
                    batch.put(family, key: [number, 0], value: [])
                    batch.put(family, key: [number, 1], value: [UInt8](repeating: 0, count: 4 << 20))
                    try engine.write(batch, durability: .buffered)
                }
                try engine.compact()
                let snapshot = try engine.snapshot()
                var cursors = try (0..<UInt8(count)).map {
                    try snapshot.cursor(family, lower: [$0, 0], upper: [$0, 1], reverse: false)
                }
                for cursor in cursors { #expect(try cursor.next { key, _ in key[1] } == 0) }
                #expect(cursors.first?.isCostlyToKeep == false && cursors.last?.isCostlyToKeep == true)
                cursors = []
                snapshot.close()
                try engine.close()
            }
        }

        @Test func anIdleIteratorReleasesItsSnapshotAndTheDatabase() throws {
            try withTemporaryDirectory { directory in
                let (engine, family) = (try RocksDBEngine(path: directory), FamilyID(2))
                try engine.createFamily(family)
                #expect(try keys(of: family, in: engine.snapshot()) == [])
                for _ in 0..<3_000 where try engine.snapshotCount() > 0 { usleep(10_000) }
                #expect(try engine.snapshotCount() == 0)
                #expect(try keys(of: family, in: engine.snapshot()) == [])
                try engine.close()
                try RocksDBEngine(path: directory).close()
            }
        }
    }
#endif
