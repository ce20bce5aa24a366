import Engines
import RaftLog
import Testing

@Test func sealingKeepsOnlyTheLastWriteOfARowThatWasReadBack() throws {
    let engine = MemoryEngine()
    let families = try FamilyTable(engine: engine)
    let (first, second) = (try families.take(), try families.take())
    var batch = StorageBatch(view: try engine.snapshot()) { first }
    batch.put(second, [1], [9])
    for value: UInt8 in 1...5 {
        batch.put(first, [1], [value])
        #expect(try batch.get(first, [1]) == [value])
    }
    batch.seal()
    try engine.write(batch.batch, durability: .synced)
    #expect(
        try batch.batch.count == 2 && [first, second].map { try engine.snapshot().get($0, key: [1]) } == [[5], [9]])
}
