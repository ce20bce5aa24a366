import Engines
import Testing

@Suite struct LongWorkTests {
    @Test func othersGetThreeQuartersOfTheTimeWithinReason() {
        #expect(SliceRest.after(.milliseconds(2)) == .milliseconds(6))
        #expect(SliceRest.after(.seconds(1)) == .milliseconds(50))
    }

    @Test(arguments: EngineKind.durable) func anExportEndsWhenItsDiskBecomesShortOfRoom(kind: EngineKind) throws {
        try withTemporaryDirectory { directory in
            let (engine, family) = (try kind.open(directory), FamilyID(2))
            try engine.createFamily(family)
            var batch = WriteBatch()
            for key in UInt8(1)...3 { batch.put(family, key: [key], value: [UInt8](repeating: key, count: 600_000)) }
            try engine.write(batch, durability: .synced)
            let watched = WatchedSnapshot(try engine.snapshot()) { () throws(EngineError) in
                throw .noSpace(place: "here")
            }
            for format in engine.capabilities.formats {
                #expect(throws: EngineError.noSpace(place: "here")) {
                    try withTemporaryDirectory { try engine.export(family, from: watched, format: format, to: $0) }
                }
            }
            watched.close()
            try engine.write(batch, durability: .synced)
            try engine.close()
        }
    }
}
