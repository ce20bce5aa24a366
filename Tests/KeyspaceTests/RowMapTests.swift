import Bytes
import Testing

@Suite struct RowMapTests {
    /// Few distinct bytes give repeated keys, keys that are prefixes of others, and trailing zeros.
    @Test(arguments: [0, 7, 70]) func agreesWithADictionary(commonBytes: Int) {
        var state = UInt64(commonBytes)
        func draw(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            return Int(state >> 33) % bound
        }
        func key() -> [UInt8] {
            [UInt8](repeating: 7, count: commonBytes) + (0..<draw(12)).map { _ in [0, 1, 255][draw(3)] }
        }
        var (map, model) = (RowMap<Int?>(), [[UInt8]: Int?]())
        for writes in [1, 7, 1, 16, 17, 600, 3, 40, 600] {
            if writes % 2 == 1 { map.reserve(3 * writes) }
            for value in 0..<writes {
                let (written, read) = (key(), key())
                #expect(map.set(written, value) == model.updateValue(value, forKey: written))
                #expect(map[read] == model[read])
            }
            var copy = map
            #expect(Dictionary(uniqueKeysWithValues: copy.takeRows().map { ($0.key, $0.value) }) == model)
            let (sorted, lower) = (model.keys.sorted { $0.lexicographicallyPrecedes($1) }, key())
            if writes == 16 || writes == 40 { #expect(map.positions(from: [], to: nil).map(map.key) == sorted) }
            #expect(Array(map.keys(from: [], to: nil)) == sorted)
            #expect(Array(map.keys(from: [], to: lower) + map.keys(from: lower, to: nil)) == sorted)
            #expect(map.keys(from: lower, to: nil).allSatisfy { !$0.lexicographicallyPrecedes(lower) })
        }
    }
}
