import Bytes
import FlotillaDataModel
import FlotillaOperations
import Keyspace
import Testing

@Suite struct BatchPlanTests {
    private static let shardCount: Int = 8

    private func put(_ key: String, bytes: Int = 1) -> Transaction {
        Transaction([KeyStep(Array(key.utf8), .set(value: [UInt8](repeating: 0, count: bytes)))])
    }

    private func owner(_ shard: ShardID) -> GroupID? { shard.index % 2 == 0 ? 100 : 101 }

    @Test(arguments: [1, 5_000]) func batchesHoldEachWriteOnceAndStayInOneGroup(valueBytes: Int) throws {
        let transactions = (0..<2_000).map { put("key\($0)", bytes: valueBytes) }
        let plan = BatchPlan(transactions, shardCount: Self.shardCount, owner: owner)
        #expect(plan.singles.isEmpty && plan.batchesByGroup.count == 2)
        #expect(plan.batchesByGroup.joined().joined().sorted() == Array(transactions.indices))
        #expect(plan.batchesByGroup.joined().count < 50)
        for batches in plan.batchesByGroup {
            let shards = batches.joined().map { Slot.shard(ofSlot: transactions[$0].slot, shardCount: Self.shardCount) }
            #expect(Set(shards.map(owner)).count == 1)
            #expect(zip(shards, shards.dropFirst()).count { $0 != $1 } == Set(shards).count - 1)
            for indices in batches {
                let batch = CommandBatch(transactions[indices[0]], rest: indices.dropFirst().map { transactions[$0] })
                #expect(batch.count <= BatchPlan.commandsMax && batch.payloadBytes <= BatchPlan.bytesMax)
                var reader = ByteReader(ByteWriter.bytes(batch.encode), place: "batch")
                #expect(try CommandBatch(from: &reader) == batch)
            }
        }
    }

    @Test func whatABatchCannotHoldIsSentAlone() {
        let (key, write) = (Array("k".utf8), put("k").commands)
        let transactions = [
            Transaction(write, guards: [KeyGuard(key, .present)]), Transaction(write, isAllOrNothing: true),
            Transaction([GetString(key)]), put("large", bytes: BatchPlan.bytesMax),
            put(String(repeating: "k", count: Limits.shortKeyBytesMax + 1)), put("small"),
        ]
        let plan = BatchPlan(transactions, shardCount: Self.shardCount, owner: owner)
        #expect(plan.singles == [0, 1, 2, 3, 4] && plan.batchesByGroup == [[[5]]])
        #expect(BatchPlan(transactions, shardCount: nil, owner: owner).singles == Array(transactions.indices))
    }
}
