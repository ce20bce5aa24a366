import Engines
import RaftLog
import Testing

/// The cache beside a model of an engine, with readers of any age and a writer that is anywhere in a write.
@Suite struct RowCacheTests {
    /// Mistakes of whoever uses it, which the model must find.
    enum Plant: CaseIterable { case readersForgetTheirAge, endsBeforeWriting }

    private func run(_ seed: UInt64, _ plant: Plant? = nil) -> (right: Int, wrong: Int) {
        var random = SplitMix64(seed: seed)
        func draw(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }
        let bytesMax = [500, 4_000, 100_000, 1 << 20][Int(seed % 4)]
        var cache = RowCache(bytesMax: bytesMax, seed: seed, setsMin: 16)
        // Row n is key n / 2 of family n % 2.
        var engine = [[UInt8]?](repeating: nil, count: seed % 4 == 3 ? 500 : 24)
        var (next, phase) = (engine, 0)
        var readers: [(asOf: UInt64, snapshot: [[UInt8]?]?)] = Array(repeating: (0, nil), count: 3)
        var found = (right: 0, wrong: 0)
        for step in 0..<4_000 {
            let (row, reader) = (draw(engine.count), draw(readers.count))
            let (family, key) = (FamilyID(UInt64(row % 2)), [UInt8(row / 2)])
            switch draw(8) {
            case 0:
                if phase == 0 {
                    var batch = WriteBatch()
                    next[row] = draw(3) == 0 ? nil : Array("\(step)".utf8)
                    if let value = next[row] {
                        batch.put(family, key: key, value: value)
                    } else if draw(engine.count / 4) == 0 {
                        batch.deleteRange(family, from: key, to: key + [0])
                    } else {
                        batch.delete(family, key: key)
                    }
                    cache.beginWrite(batch, but: FamilyID(9))
                }
                if phase == 1 { engine = next }
                if phase == 2 || plant == .endsBeforeWriting { cache.endWrite() }
                phase = (phase + 1) % 3
            case 1: readers[reader] = (cache.written, nil)
            default:
                let snapshot = readers[reader].snapshot ?? engine
                readers[reader].snapshot = snapshot
                let asOf = plant == .readersForgetTheirAge ? cache.written : readers[reader].asOf
                if let known = cache.find(family, key, asOf: asOf) {
                    if known == snapshot[row] { found.right += 1 } else { found.wrong += 1 }
                } else {
                    cache.keep(family, key, snapshot[row], asOf: asOf)
                }
            }
            if cache.bytes > bytesMax { Issue.record("seed \(seed): \(cache.bytes) bytes") }
        }
        return found
    }

    @Test(arguments: UInt64(1)...12) func aReaderFindsWhatItsSnapshotShowsOrNothing(seed: UInt64) {
        let found = run(seed)
        #expect(found.wrong == 0 && found.right > 0)
    }

    @Test func aNewTableRefusesReadersFromBeforeAWriteThatItMissed() {
        var cache = RowCache(bytesMax: 4_000, seed: 1)
        var batch = WriteBatch()
        batch.put(FamilyID(1), key: [1], value: [2])
        cache.beginWrite(batch, but: FamilyID(9))
        cache.keep(FamilyID(1), [1], [1], asOf: 0)
        cache.endWrite()
        #expect(cache.find(FamilyID(1), [1], asOf: 1) == nil)
        cache.keep(FamilyID(1), [1], [2], asOf: 1)
        #expect(cache.find(FamilyID(1), [1], asOf: 0) == nil && cache.find(FamilyID(1), [1], asOf: 1) == [2])
    }

    @Test func rowsSurviveGrowthButNotClearing() {
        var cache = RowCache(bytesMax: 4 << 20, seed: 1, setsMin: 16)
        let keys = (0..<8_000).map { Array("\($0)".utf8) }
        for key in keys { cache.keep(FamilyID(1), key, key, asOf: 0) }
        #expect(keys.count { cache.find(FamilyID(1), $0, asOf: 0) == $0 } > 7_950)
        cache.removeAll()
        for key in keys.prefix(100) { cache.keep(FamilyID(1), key, [], asOf: 0) }
        #expect(keys.compactMap { cache.find(FamilyID(1), $0, asOf: 0) } == Array(repeating: [], count: 100))
    }

    @Test func aWriteInProgressBlocksFewOtherRows() {
        var (cache, batch) = (RowCache(bytesMax: 1 << 30, seed: 1), WriteBatch())
        for key in UInt8(0)..<100 {
            cache.keep(FamilyID(1), [key], [], asOf: 0)
            batch.put(FamilyID(2), key: [key], value: [])
        }
        cache.beginWrite(batch, but: FamilyID(9))
        #expect((UInt8(0)..<100).count { cache.find(FamilyID(1), [$0], asOf: 0) != nil } > 95)
    }

    @Test(arguments: Plant.allCases) func aStaleRowIsFound(plant: Plant) { #expect(run(2, plant).wrong > 0) }
}
