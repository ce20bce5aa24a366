import EngineConformance
import Engines
import FlotillaSystem
import Testing

/// Implements only the requirements without a default.
private final class MinimalEngine: StorageEngine {
    let inner = MemoryEngine()
    let name = EngineName("minimal")

    func families() throws(EngineError) -> [FamilyID] { try inner.families() }
    func createFamily(_ family: FamilyID) throws(EngineError) { try inner.createFamily(family) }
    func dropFamily(_ family: FamilyID) throws(EngineError) { try inner.dropFamily(family) }
    func snapshot() throws(EngineError) -> any ReadSnapshot { try inner.snapshot() }
    func close() throws(EngineError) { try inner.close() }
    func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
        try inner.write(batch, durability: durability)
    }
}

@Suite struct EngineRegistryTests {
    @Test(arguments: [.lmdb, .memory, EngineName("mixed"), EngineName(""), EngineName("a-b"), EngineName("Big")])
    func takenAndInvalidNamesAreRefused(name: EngineName) {
        let descriptor = EngineDescriptor(name: name, open: { _, _, _ in MemoryEngine() }, detect: { _ in false })
        #expect(throws: EngineError.self) { try descriptor.register() }
    }

    @Test func aMissingEngineIsNamedAndNothingChanges() throws {
        try withScratchDirectory { path in
            let identity = #"{"engine":"other","format":4,"groupId":1,"incarnation":"0","nodeId":0,"role":"group"}"#
            try writeFile("\(path)/FLOTILLA", Array(identity.utf8))
            #expect(try NodeDirectory.identity(at: path)?.engineName == EngineName("other"))
            let errors = [
                #expect(throws: EngineError.self) { try NodeDirectory.openStopped(path) },
                #expect(throws: EngineError.self) {
                    try NodeDirectory.open(path, engine: .lmdb, role: "group", groupId: 1, nodeId: 0, incarnation: "0")
                },
            ]
            #expect(errors.allSatisfy { $0?.description.contains("other, which this program lacks") == true })
            #expect(errors.allSatisfy { $0?.description.contains("damaged: replace it") == true })
            #expect(directoryEntries(path) == ["FLOTILLA"])
        }
    }

    @Test func theDefaultStatisticsCountEachEngineAndFamily() throws {
        for (engine, rows) in [10, 1_100, 1_200].map({ (MinimalEngine(), $0) }) {
            var batch = WriteBatch()
            for row in 0..<rows { batch.put(FamilyID(1), key: "\(row)".utf8, value: [1, 2, 3]) }
            try engine.createFamily(FamilyID(1))
            try engine.write(batch, durability: .synced)
            let expected = FamilyStatistics(keys: UInt64(rows), bytes: UInt64(batch.byteCount))
            for _ in 0..<2 { #expect(try engine.statistics(of: FamilyID(1)) == expected) }
            try engine.dropFamily(FamilyID(1))
            #expect(throws: EngineError.familyMissing(FamilyID(1))) { try engine.statistics(of: FamilyID(1)) }
        }
    }
}
