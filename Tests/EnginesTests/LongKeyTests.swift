import Engines
import FlotillaTestTraits
import Testing

@Suite struct LongKeyTests {
    private typealias Rows = [[UInt8]: [UInt8]]

    private struct Draws {
        var state: UInt64

        mutating func below(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }

        /// Keys share long prefixes, and end or differ near LMDB's limit and its segment boundaries.
        mutating func key() -> [UInt8] {
            let edges = [2, 494, 511, 988, 1_482, EngineLimits.keyBytesMax - 1]
            var key = [UInt8](repeating: [0, 7, 255][below(3)], count: edges[below(edges.count)] - 1 + below(3))
            let place = edges[below(edges.count)] - below(2)
            if place < key.count { key[place] = [0, 1, 255][below(3)] }
            return key
        }
    }

    private let families = [FamilyID(2), FamilyID(3)]

    private func compare(_ engine: any StorageEngine, _ family: FamilyID, _ rows: Rows, _ draws: inout Draws) throws {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        let sorted = rows.keys.sorted { $0.lexicographicallyPrecedes($1) }
        for round in 0..<8 {
            let (lower, upper) = round < 2 ? ([], nil) : (draws.key(), Optional(draws.key()))
            let cursor = try snapshot.cursor(family, lower: lower, upper: upper, reverse: round % 2 == 1)
            var found: [[UInt8]] = []
            while found.count <= rows.count, let row = try cursor.next({ Array($0) + Array($1) }) { found.append(row) }
            let expected = sorted.filter {
                !$0.lexicographicallyPrecedes(lower) && upper.map($0.lexicographicallyPrecedes) != false
            }.map { $0 + rows[$0, default: []] }
            let agrees = found == (round % 2 == 1 ? expected.reversed() : expected)
            try #require(agrees, "scan \(round): \(found.count) rows, expected \(expected.count)")
            try #require(try snapshot.get(family, key: lower) == rows[lower])
        }
    }

    @Test(.optimizedOnly, arguments: EngineName.durable) func longKeysAgreeWithAModel(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            var (engine, draws) = (try kind.open(directory), Draws(state: 1))
            defer { try? engine.close() }
            var model: [Rows] = [[:], [:]]
            for family in families { try engine.createFamily(family) }
            for round in 0..<80 {
                let index = draws.below(2)
                var batch = WriteBatch()
                for step in 0..<(round % 20 == 5 ? 700 : 40) {
                    let (key, value) = (draws.key(), draws.below(3) == 0 ? nil : [UInt8(round), UInt8(step % 256)])
                    if let value {
                        batch.put(families[index], key: key, value: value)
                    } else {
                        batch.delete(families[index], key: key)
                    }
                    model[index][key] = value
                }
                if round % 7 == 3 {
                    let (lower, upper) = (draws.key(), draws.key())
                    batch.deleteRange(families[index], from: lower, to: upper)
                    model[index] = model[index].filter {
                        $0.key.lexicographicallyPrecedes(lower) || !$0.key.lexicographicallyPrecedes(upper)
                    }
                }
                try engine.write(batch, durability: round % 3 == 0 ? .synced : .buffered)
                if round % 20 == 19 {
                    try engine.dropFamily(families[index])
                    for _ in 0..<100 where round == 39 { _ = try engine.reclaim() }
                    if round == 59 { try (engine as? any CompactableEngine)?.rewrite(CompactionProgress()) }
                    try engine.close()
                    engine = try kind.open(directory)
                    try engine.createFamily(families[index])
                    model[index] = [:]
                }
                for (family, rows) in zip(families, model) { try compare(engine, family, rows, &draws) }
            }
            #expect(try Set(engine.families()) == Set(families))
        }
    }

    #if LMDB
        @Test func lmdbCountsLongKeysAndFreesTheirPages() throws {
            try withTemporaryDirectory { directory in
                let engine = try LMDBEngine(path: directory)
                defer { try? engine.close() }
                try engine.createFamily(families[0])
                let keys = (0..<250).map { [UInt8](repeating: UInt8($0), count: 8_000) }
                var (puts, deletes) = (WriteBatch(), WriteBatch())
                for key in keys + keys { puts.put(families[0], key: key, value: [1]) }
                for key in keys.dropLast() { deletes.delete(families[0], key: key) }
                for (batch, count) in [(puts, 250), (deletes, 1)] {
                    try engine.write(batch, durability: .synced)
                    try engine.compact()
                    #expect(try engine.statistics(of: families[0]).keys == UInt64(count))
                }
                let pages = try #require(try engine.files().pages)
                #expect(pages.total - pages.free < 40)
            }
        }
    #endif
}
