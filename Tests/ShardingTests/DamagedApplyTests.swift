import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct DamagedApplyTests {
    private let bench: MachineBench<GroupMachine>
    private var storage: GroupStorage<GroupMachine>
    private var isOffline = false

    /// The key "bad" is unreadable. Only its shard has a family.
    init() throws {
        bench = try MachineBench.group(shards: 64)
        try bench.run(.activateVersion(activationOfVersion3))
        _ = try bench.write("bad", .put(value: bytes("v")))
        // Completes the key sample, whose scan would reach the damage too.
        try bench.run(.passTime)
        bench.engine.damage(try #require(bench.storage.families.values.first), key: KeyRows.userKey(bytes("bad")))
        storage = bench.storage
    }

    private func append(_ key: String) -> (Entry.Kind, [UInt8]) {
        (.command, GroupCommand.write(key: bytes(key), .append(value: bytes("+")), nil).proposal)
    }

    private func addMember(_ id: UInt64) -> (Entry.Kind, [UInt8]) {
        let incarnation = Incarnation(high: id, low: id)
        return (.membership, MembershipChange.add(ReplicaID(id), address: "n\(id)", incarnation: incarnation).encoded)
    }

    /// Executes the requests in one batch.
    private mutating func execute(_ requests: [(Entry.Kind, [UInt8])]...) throws -> [GroupStorage<GroupMachine>.Outcome]
    {
        var batch = StorageBatch(view: try bench.engine.snapshot(), newFamily: bench.families.take)
        batch.writeOut = { [engine = bench.engine] (part) throws(EngineError) in
            try engine.write(part.batch, durability: part.durability)
            return try engine.snapshot()
        }
        if !isOffline { batch.didReachCheckpoint = { _ in } }
        var index = storage.applied.position.index
        let outcomes = try requests.map { payloads in
            var request = WriteRequest(serial: index)
            for (kind, payload) in payloads {
                index += 1
                request.entries.append(Entry(index: index, term: 1, kind: kind, stamp: bench.now, payload: payload))
            }
            request.commands = request.entries.map { WriteRequest.Command(entry: $0, token: $0.index) }
            return try storage.execute(request, in: &batch)
        }
        try bench.engine.write(batch.batch, durability: batch.durability)
        for family in batch.unmapped { try bench.engine.dropFamily(family) }
        return outcomes
    }

    @Test mutating func theRequestIsRolledBackAndTheLogIsKept() throws {
        let (start, families) = (storage.applied.position.index, try bench.engine.families())
        let outcomes = try execute(
            [addMember(2), append("{bad}1")], [append("{bad}1"), append("other"), addMember(3), append("bad")],
            [append("{bad}1")])
        #expect(outcomes.map(\.completion.waitsFor) == [nil, SnapshotRepair.waitName, SnapshotRepair.waitName])
        #expect(outcomes.map(\.replies.count) == [1, 0, 0] && outcomes.map(\.abandoned.count) == [0, 4, 1])
        #expect(outcomes[1].completion.membership == nil && storage.membership.members.count == 2)
        #expect(try bench.engine.families() == families)

        try bench.restart()
        #expect(bench.storage.applied.position.index == start + 2 && bench.storage.membership == storage.membership)
        #expect(try bench.get("{bad}1", shards: 64) == "+" && bench.get("other", shards: 64) == nil)
        let view = try bench.engine.snapshot()
        #expect(try bench.layout.readEntries(from: start + 1, through: start + 7, bytesMax: .max, in: view).count == 7)
        let scope = CheckScope.shard(Slot.shard(of: bytes("bad"), shardCount: 64))
        #expect(try ReplicaMarks(bench.layout, in: view).quarantined == [scope: .init(index: start + 3)])
    }

    @Test mutating func entriesThatWereWrittenStayApplied() throws {
        let checkpoint = (Entry.Kind.command, GroupCommand.checkpoint(id: 0).encoded)
        let outcome = try execute([addMember(2), append("other"), checkpoint, append("other"), append("bad")])[0]
        #expect(outcome.replies.count == 2 && outcome.abandoned.count == 2 && outcome.completion.membership != nil)
        #expect(try bench.get("other", shards: 64) == "+" && bench.reader.applied() == storage.applied)
    }

    private func entry(_ command: any KeyCommand) -> (Entry.Kind, [UInt8]) {
        (.command, GroupCommand.execute(CommandBatch(Transaction([command])), nil).proposal)
    }

    private func put(_ key: String, _ lifetime: KeyLifetime = .endless) -> (Entry.Kind, [UInt8]) {
        entry(KeyStep(bytes(key), .set(value: bytes("new"), lifetime)))
    }

    /// The collection makes the put filter scan the shard's records.
    @Test(arguments: [false, true]) mutating func putsOfOtherKeysSucceed(hasPeer: Bool) throws {
        let start = (hasPeer ? [addMember(2)] : []) + [entry(try typed("hset {bad}hash field value"))]
        let outcomes = try execute(start, (0..<1_000).map { put("{bad}\($0)") }, [put("{bad}hash")])
        #expect(outcomes.allSatisfy { $0.completion.waitsFor == nil && $0.abandoned.isEmpty })
        #expect(try bench.get("{bad}999", shards: 64) == "new")
        // The put has read the record that it replaced, so the elements will be deleted.
        #expect(try bench.reader.isDue(Slot.shard(of: bytes("bad"), shardCount: 64), clock: nil))
    }

    @Test mutating func aGroupOfOneRefusesOnlyTheDamagedKey() throws {
        let replies = try execute([append("{bad}1"), append("bad"), append("{bad}1")])[0].replies.map(\.reply)
        #expect(replies.map { if case .refused(.unreadable) = $0 { true } else { false } } == [false, true, false])
        // The refusal is durable, so a replay cannot execute the write.
        try bench.restart()
        #expect(try bench.get("{bad}1", shards: 64) == "++" && bench.storage.applied == storage.applied)
    }

    @Test mutating func aForcedRecoveryOfTheOnlyVoterIgnoresItsLearners() throws {
        isOffline = true
        let replies = try execute([addMember(2), append("bad")])[0].replies.map(\.reply)
        #expect(replies.contains { if case .refused(.unreadable) = $0 { true } else { false } })
    }

    @Test mutating func aGroupOfOneOverwritesTheDamagedKey() throws {
        _ = try execute([entry(try typed("hset {bad}hash field value")), put("bad")])
        #expect(try bench.get("bad", shards: 64) == "new")
    }

    @Test mutating func aGroupOfOneEndsAnUnreadableKeySample() throws {
        _ = try execute([put("other")])
        let family = try #require(try bench.reader.unsampledFamilies().first)
        bench.engine.damage(family, key: KeyRows.userKey(bytes("other")))
        _ = try execute([(.command, GroupCommand.passTime.proposal)])
        #expect(try bench.reader.unsampledFamilies().isEmpty)
    }

    @Test mutating func aGroupOfOneExpiresOtherKeys() throws {
        _ = try execute([put("{bad}1", .lasts(10)), put("{bad}2", .lasts(20))])
        let family = try #require(storage.families.values.first)
        bench.engine.damage(family, key: KeyRows.userKey(bytes("{bad}1")))
        bench.now += 1_000
        _ = try execute([(.command, GroupCommand.passTime.proposal)])
        #expect(try bench.engine.snapshot().get(family, key: KeyRows.userKey(bytes("{bad}2"))) == nil)
    }
}
