import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import Testing

@Suite struct ContentComparisonTests {
    private func copy(extraRow kind: UInt8? = nil) throws -> ShardStatus.Exact {
        let bench = try MachineBench.finalized()
        _ = try bench.write("k", .put(value: bytes("v")))
        var batch = WriteBatch()
        if let kind { batch.put(try #require(try bench.reader.family(0)), key: [kind, 1], value: [2]) }
        try bench.engine.write(batch, durability: .synced)
        let (exact, released) = try (bench.reader.exactStatus(of: 0), bench.reader.hashes(0))
        #expect(exact.userHash == released.user.description && exact.sessionHash == released.session.description)
        return exact
    }

    @Test(arguments: [false, true]) func elementsCount(hasOldReplica: Bool) throws {
        var copies = try [copy(), copy(), copy(extraRow: KeyRows.element)]
        if hasOldReplica { copies[0].elementHash = nil }
        let hashes = copies.map(ContentComparison(copies).contentHash)
        #expect(hashes[0] == hashes[1] && hashes[1] != hashes[2] && ContentComparison(copies).showsDamage)
        copies[2].appliedIndex += 1
        #expect(!ContentComparison(copies).showsDamage)
    }

    @Test func sessionsAreComparedButAreNotContent() throws {
        let copies = try [copy(), copy(extraRow: ShardRows.session)]
        let comparison = ContentComparison(copies)
        #expect(comparison.showsDamage && copies.allSatisfy { comparison.contentHash(of: $0) == copies[0].userHash })
    }
}
