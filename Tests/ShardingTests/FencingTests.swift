import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Fences and key versions after forced commands. Group 7 holds shard 0 under epoch 1.
@Suite struct FencingTests {
    private let group: MachineBench<GroupMachine>

    init() throws { group = try .finalized() }

    private func epoch(_ number: UInt64) -> ShardEpoch { ShardEpoch(shard: 0, epoch: number) }

    private func map(owner: GroupID = 7, epoch: UInt64, identity: [UInt8] = [], hasReported: Bool = true) -> ShardMap {
        ShardMap(
            number: 9, clusterID: [1],
            groups: [7: ShardMap.Group(addresses: ["n1"], identity: identity, hasReported: hasReported)],
            shards: [ShardMap.Row(gid: owner, epoch: epoch, isBlank: true)])
    }

    private func fence(_ map: ShardMap) throws -> Fence? {
        try Fence(map, replica: ReplicaID(1), group.layout, in: group.engine.snapshot())
    }

    private func nextVersion() throws -> UInt64 {
        try group.run(command("k", .set(value: [1])))
        return try #require(try group.record(of: "k")).version
    }

    @Test func givenUpGroupIsFencedWithOrWithoutASuccessor() throws {
        #expect(try fence(map(epoch: 2, hasReported: false))?.replacement == .givenUp)
        #expect(try fence(map(epoch: 2, identity: [9]))?.refusal(of: 0)?.code == .wrongGroup)
    }

    @Test func oldMapOrAbortedMigrationFencesNothing() throws {
        for map in [map(epoch: 1, identity: [9]), map(epoch: 1, hasReported: false), map(epoch: 3)] {
            #expect(try fence(map) == nil)
        }
    }

    @Test func replacedShardRedirectsUntilItIsFrozen() throws {
        let map = map(owner: 8, epoch: 3)
        #expect(try fence(map)?.refusal(of: 0)?.owner == ShardOwner(gid: 8, epoch: 3))
        #expect(try fence(map)?.refusal(of: 1) == nil)
        try group.run(.freeze(epoch(3), to: 8))
        #expect(try fence(map) == nil)
    }

    @Test(arguments: [false, true]) func resetDiscardsAnOldCopyOnce(isFrozen: Bool) throws {
        let before = try nextVersion()
        if isFrozen { try group.run(.freeze(epoch(3), to: 8)) }
        try group.run(.reset(epoch(4)))
        #expect(try group.record(of: "k") == nil)
        #expect(try nextVersion() > before + 1 << 42)
        try group.run(.reset(epoch(4)))
        #expect(try group.record(of: "k") != nil)
    }

    @Test(arguments: [false, true]) func onlyVersion3RecordsResets(isFinalized: Bool) throws {
        let controller = try MachineBench.controller(shards: 1)
        if isFinalized { try controller.run(.activateVersion(activationOfVersion3)) }
        try controller.run(.join([1: ["a:1"], 2: ["b:1"]]))
        try controller.hear()
        try controller.run(.giveUp(1))
        try controller.run(.leave([1]))
        try controller.restart()
        #expect(controller.map.resetEpochs == (isFinalized ? [0: 3] : [:]))
    }

    @Test(arguments: [false, true]) func forcedAbortSkipsTheTargetsVersions(isCollected: Bool) throws {
        let before = try nextVersion()
        try group.run(.freeze(epoch(2), to: 8))
        if isCollected { try group.run(.collect(epoch(2))) }
        try group.run(isCollected ? .adopt(epoch(3), shardCount: 1) : .thaw(epoch(3)))
        #expect(try nextVersion() > before + 1 << 42)
    }

    @Test func restoreSkipsVersionsAndALaterLossSkipsThoseToo() throws {
        let before = try nextVersion()
        let restored = map(epoch: 1).restored(clusterID: [2], records: [])
        var (header, _) = try SnapshotHeader.read(group.layout, in: group.engine.snapshot())
        try KeyVersions.advance(in: &header, restoredAs: restored)
        var batch = WriteBatch()
        for row in header.stateRows { batch.put(group.layout.meta, key: row.key, value: row.value) }
        try group.engine.write(batch, durability: .synced)
        try group.restart()
        let after = try nextVersion()
        #expect(after > before + 1 << 48)
        let successor = try MachineBench.finalized(isOwner: false)
        try successor.run(.adopt(epoch(restored[0].epoch + 1), shardCount: 1))
        #expect(try successor.reader.readVersion(of: 0) > after)
    }
}
