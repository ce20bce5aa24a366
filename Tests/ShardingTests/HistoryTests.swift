import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct HistoryTests {
    private typealias Group = MachineBench<GroupMachine>
    private let target = WatchTarget.prefix("w")

    private func group(isOwner: Bool = true) throws -> Group {
        let bench = try MachineBench.group(shards: 1, adopting: isOwner ? nil : [])
        try bench.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        if isOwner {
            try bench.run(.watch(WatchRegistration(target, shards: [0], retention: .init(age: 8_000, bytes: 1_000))))
        }
        return bench
    }

    /// Without a position, `next` is the current one.
    private func page(_ group: Group, from position: HistoryPosition? = nil) throws -> HistoryPage {
        let cursor = HistoryQuery.Cursor(0, position ?? HistoryPosition(version: 0))
        let query = try HistoryQuery(
            encoded: HistoryQuery(position == nil ? .register(target) : .read(target), [cursor]).encoded)
        var reader = try HistoryReader(query, group.reader, bytesMax: 1 << 20)
        return try HistoryPage.decode(HistoryPage.encode([reader.page(at: cursor).get()]))[0]
    }

    private func recover(_ group: Group) throws {
        var batch = StorageBatch(view: try group.engine.snapshot()) { () throws(EngineError) in throw .closed }
        try KeyVersions.advanceAfterRecovery(group.layout, in: &batch)
        try group.engine.write(batch.batch, durability: .synced)
        try group.restart()
    }

    private func migrate(_ source: Group, to target: Group) throws {
        let shard = ShardEpoch(shard: 0, epoch: 2)
        try source.run(.freeze(shard, to: 8))
        var batch = WriteBatch()
        let (family, hashes) = try (target.families.take(), source.reader.hashes(0))
        try source.engine.snapshot().scan(#require(try source.reader.family(0))) { key, value in
            batch.put(family, key: Array(key), value: Array(value))
            return true
        }
        target.layout.putStaged(
            "shard/0/2", StagedFamily(family: family, note: StagedShard(hashes: hashes, sessions: 0).encoded),
            in: &batch)
        try target.engine.write(batch, durability: .synced)
        let version = try source.reader.readVersion(of: 0)
        try target.run(
            .activate(
                shard,
                Activation(
                    hashes: hashes, logTime: 0, shardCount: 1, stagedBy: activationOfVersion3.prepared, version: version
                )))
    }

    @Test func rowsDependOnNeitherBatchesNorRestarts() throws {
        let commands = (0..<90).map {
            command("w\($0 % 4)", $0 % 5 == 0 ? .delete() : .set(value: Array(repeating: 1, count: $0)))
        }
        let (together, apart) = try (group(), group())
        _ = try together.run(commands)
        for command in commands {
            try apart.run(command)
            try apart.restart()
        }
        #expect(try together.reader.hashes(0) == apart.reader.hashes(0))
        #expect(try (6...14).contains(together.reader.hashes(0).session.count))
    }

    @Test func sparedRowsDependOnNeitherBatchesNorRestartsAndGoWithTheirInterests() throws {
        let (together, apart) = try (group(), group())
        let retention = HistoryRetention(age: 8_000, bytes: 4_000)
        var commands = [target, .key("quiet")].map {
            GroupCommand.watch(
                WatchRegistration($0, shards: [0], retention: retention, change: .use(.init(user: "kim"), .version4)))
        }
        #expect(try group().run(commands[0]) == .outOfStep("releasing a watched key needs cluster version 5"))
        commands.insert(.activateVersion(VersionActivation(.v5, prepared: activationOfVersion3.prepared)), at: 0)
        commands += (0..<200).map { command($0 % 40 == 0 ? "quiet" : "w", .set(value: Array(repeating: 1, count: $0))) }
        _ = try together.run(commands)
        for command in commands {
            try apart.run(command)
            try apart.restart()
        }
        #expect(try together.reader.hashes(0) == apart.reader.hashes(0))
        apart.now += 16_000
        try apart.run(.passTime)
        #expect(try !apart.reader.hasHistory() && apart.reader.hashes(0).session.count <= 1)
    }

    @Test func unwatchedKeysAndLapsedInterestsLeaveNoRows() throws {
        let group = try group()
        try group.run(command("w", .set(value: [])))
        let rows = try group.reader.hashes(0).session.count
        try group.run(command("other", .set(value: [])))
        #expect(try group.reader.hashes(0).session.count == rows && !group.reader.isDue(0, clock: group.now))
        group.now += 16_000
        #expect(try group.reader.isDue(0, clock: group.now))
        try group.run(.passTime)
        #expect(try !group.reader.hasHistory() && group.reader.hashes(0).session.count <= rows - 2)
    }

    @Test func aForcedRecoveryExpiresTokensAlsoAfterAMigration() throws {
        let (source, target) = try (group(), group(isOwner: false))
        let start = try page(source).next
        try recover(source)
        #expect(try page(source, from: start).status == .expired)
        try migrate(source, to: target)
        #expect(try page(target, from: start).status == .expired)
    }

    @Test func aRecoveredTargetExpiresOnlyTheTokensOfItsLostMembers() throws {
        let (source, lost, survivor) = try (group(), group(isOwner: false), group(isOwner: false))
        let start = try page(source).next
        try source.run(command("w1", .set(value: [])))
        try migrate(source, to: lost)
        for _ in 0..<3 { try lost.run(command("w2", .set(value: []))) }
        try recover(survivor)
        try migrate(source, to: survivor)
        try survivor.run(.clear(0, after: []))
        #expect(try page(survivor, from: start).events.map(\.kind) == [.put, .delete])
        #expect(try page(survivor, from: page(lost).next).status == .expired)
    }
}
