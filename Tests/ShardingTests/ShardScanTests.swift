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
}
