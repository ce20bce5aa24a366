import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// A migration or a repair gives one replica an empty family for an empty shard, and another replica none.
@Suite struct EmptyShardTests {
    private typealias Bench = MachineBench<GroupMachine>

    /// A replica that received the empty shard 0 by migration, and has a key in shard 1.
    private func replica(_ version: ClusterVersion, hasFamily: Bool, isFinalizedFirst: Bool = true) throws -> Bench {
        let bench = try Bench.group(shards: 2, adopting: [1])
        let key = try #require(["a", "b", "c", "d"].first { (try? bench.get($0, shards: 2) ?? "") != nil })
        _ = try bench.write(key, .put(value: bytes("value")))
        let finalization = GroupCommand.activateVersion(.init(version, prepared: activationOfVersion3.prepared))
        if isFinalizedFirst { try bench.run(finalization) }
        var batch = WriteBatch()
        let note = StagedShard(hashes: ShardHashes(), sessions: 0).encoded
        bench.layout.putStaged(
            "shard/0/2", StagedFamily(family: hasFamily ? try bench.families.take() : nil, note: note), in: &batch)
        try bench.engine.write(batch, durability: .synced)
        let activation = Activation(
            hashes: ShardHashes(), logTime: 0, shardCount: 2, stagedBy: activationOfVersion3.prepared, version: 0)
        try bench.run(.activate(ShardEpoch(shard: 0, epoch: 2), activation))
        if !isFinalizedFirst { try bench.run(finalization) }
        try #require((bench.reader.family(0) != nil) == hasFamily)
        return bench
    }

    @Test(arguments: [true, false]) func maintenanceWritesTheSameRows(isFinalizedFirst: Bool) throws {
        let replicas = try [true, false].map { try replica(.v6, hasFamily: $0, isFinalizedFirst: isFinalizedFirst) }
        for _ in 0..<3 {
            for bench in replicas { try bench.run(.passTime) }
            for shard: ShardID in [0, 1] {
                #expect(try replicas[0].reader.hashes(shard) == replicas[1].reader.hashes(shard))
            }
        }
        // Otherwise, the leader could propose maintenance forever.
        for bench in replicas { #expect(try bench.reader.unsampledFamilies().isEmpty) }
    }

    @Test func version5StillSamplesAnEmptyFamily() throws {
        let bench = try replica(.v5, hasFamily: true)
        try bench.run(.passTime)
        #expect(try bench.reader.hashes(0) != ShardHashes())
    }

    @Test func aGroupOfOneReplacesTheDamagedSampleOfAShardWithoutKeys() throws {
        let bench = try replica(.v5, hasFamily: true)
        try bench.run(.passTime)
        try bench.run(.activateVersion(.init(.v6, prepared: activationOfVersion3.prepared)))
        let family = try #require(try bench.reader.family(0))
        bench.engine.damage(family, key: [KeyRows.sample])
        #expect(throws: EngineError.self) { try bench.reader.estimatedKeys(in: family) }
        try bench.run(.passTime)
        #expect(try bench.reader.estimatedKeys(in: family) == 0)
    }
}
