import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog

let activationOfVersion3 = VersionActivation(.v3, prepared: [Incarnation(high: 1, low: 1)])

/// Helpers for a group with a single shard.
extension MachineBench where Machine == GroupMachine {
    static func finalized(isOwner: Bool = true) throws -> MachineBench {
        let bench = try group(shards: 1, adopting: isOwner ? nil : [])
        try bench.run(.activateVersion(activationOfVersion3))
        return bench
    }

    static func finalized(at version: ClusterVersion) throws -> MachineBench {
        let bench = try group(shards: 1)
        try bench.run(.activateVersion(VersionActivation(version, prepared: activationOfVersion3.prepared)))
        return bench
    }

    /// Stages an empty shard and returns the command that activates it.
    func arrival(epoch: UInt64, sourceTime: Milliseconds = 0, version: UInt64 = 0) throws -> GroupCommand {
        var batch = WriteBatch()
        let note = StagedShard(hashes: ShardHashes(), sessions: 0).encoded
        layout.putStaged("shard/0/\(epoch)", StagedFamily(family: nil, note: note), in: &batch)
        try engine.write(batch, durability: .synced)
        let activation = Activation(
            hashes: ShardHashes(), logTime: sourceTime, shardCount: 1, stagedBy: activationOfVersion3.prepared,
            version: version)
        return .activate(ShardEpoch(shard: 0, epoch: epoch), activation)
    }

    func record(of key: String) throws -> KeyRecord? { try reader.record(of: bytes(key), in: 0).get() }
}

func command(_ key: String, _ actions: KeyAction...) -> GroupCommand {
    .transact(KvTransaction(actions.map { KeyStep(bytes(key), $0) }), nil)
}
