import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct DamagedApplyTests {
    private let bench: MachineBench<GroupMachine>
    private var storage: GroupStorage<GroupMachine>

    /// The key "bad" is unreadable. Only its shard has a family.
    init() throws {
        bench = try MachineBench.group(shards: 64)
        try bench.run(.activateVersion(activationOfVersion3))
        _ = try bench.write("bad", .put(value: bytes("v")))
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
        batch.didReachCheckpoint = { _ in }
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

    @Test mutating func aGroupOfOneStops() {
        #expect(throws: EngineError.self) { try execute([append("bad")]) }
    }
}
