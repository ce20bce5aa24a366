import Engines
import FlotillaDataModel
import FlotillaSharding
import Testing

@Suite struct ShardScanTests {
    /// With keys that follow each other as closely as keys can.
    @Test(arguments: [1, 7, 1 << 20]) func howRowsFallIntoSlicesChangesNothing(sliceBytes: Int) throws {
        let (engine, family) = (MemoryEngine(), FamilyID(2))
        try engine.createFamily(family)
        var batch = WriteBatch()
        for kind in [ShardRows.session, KeyRows.user] {
            for rest: [UInt8] in [[], [0], [0, 0], [1], [255]] { batch.put(family, key: [kind] + rest, value: rest) }
        }
        try engine.write(batch, durability: .synced)
        var scan = ShardScan(family, sliceBytes: sliceBytes)
        for _ in 0...batch.count { try scan.readSlice(in: engine.snapshot()) }
        let whole = try ShardRows.hashes(of: family, in: engine.snapshot())
        #expect(scan.isOver && scan.hashes == whole)
    }

    /// Gains a row after each cursor, as a RocksDB snapshot can during an ingest.
    private final class LoadingView: ReadView {
        let (engine, family) = (MemoryEngine(), FamilyID(2))
        private var rows: UInt8 = 0

        init() throws { try engine.createFamily(family) }

        func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
            try engine.snapshot().get(family, key: key)
        }

        func cursor(
            _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents
        ) throws(EngineError) -> any Cursor {
            let snapshot = try engine.snapshot()
            var batch = WriteBatch()
            batch.put(family, key: [KeyRows.user, rows], value: [rows])
            try engine.write(batch, durability: .synced)
            rows += 1
            return try snapshot.cursor(family, lower: lower, upper: upper, reverse: reverse, reading: reading)
        }
    }

    @Test func rowsThatAreLoadedDuringASliceAreNotSkipped() throws {
        let view = try LoadingView()
        var scan = ShardScan(view.family)
        for _ in 0..<3 { try scan.readSlice(in: view) }
        try scan.readSlice(in: view.engine.snapshot())
        let whole = try ShardRows.hashes(of: view.family, in: view.engine.snapshot())
        #expect(scan.isOver && scan.hashes == whole)
    }
}
