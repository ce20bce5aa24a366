import FlotillaBench
import Foundation
import Testing

/// Which keys `flotilla bench cluster` draws.
@Suite struct KeyDrawTests {
    private func counts(of count: Int, exponent: Double, draws: Int = 400_000) -> [Int: Int] {
        var draw = KeyDraw(count: count, exponent: exponent, seed: 7)
        var found: [Int: Int] = [:]
        for _ in 0..<draws { found[draw.next(), default: 0] += 1 }
        return found
    }

    @Test(arguments: [0.5, 0.99, 1.0, 2.0])
    func keysComeAsOftenAsZipfSays(_ exponent: Double) {
        let found = counts(of: 1_000, exponent: exponent)
        #expect(found.keys.allSatisfy { (0..<1_000).contains($0) })
        var sum = 0.0
        for number in 1...1_000 { sum += pow(Double(number), -exponent) }
        for number in [0, 1, 2, 9] {
            let expected = 400_000 * pow(Double(number + 1), -exponent) / sum
            let difference = abs(Double(found[number] ?? 0) - expected)
            #expect(difference < 5 * expected.squareRoot() + 1, "\(number): \(found[number] ?? 0), not \(expected)")
        }
    }

    /// Else all callers would use the same few keys, one after the other.
    @Test func callersDrawDifferentKeys() {
        var keys: Set<Int> = []
        for seed: UInt64 in 0..<100 {
            var draw = KeyDraw(count: 1_000_000_000, exponent: 0, seed: seed)
            for _ in 0..<100 { keys.insert(draw.next()) }
        }
        #expect(keys.count > 9_990)
    }

    @Test func withoutAnExponentAllKeysAreAlike() {
        let found = counts(of: 10, exponent: 0)
        #expect(found.count == 10)
        #expect(found.values.allSatisfy { abs($0 - 40_000) < 1_000 }, "\(found)")
    }

    @Test func oneKeyAndVeryManyAreDrawnAsWell() {
        #expect(counts(of: 1, exponent: 0.99, draws: 100) == [0: 100])
        #expect(
            counts(of: 1_000_000_000, exponent: 0.99, draws: 1_000).keys.allSatisfy { (0..<1_000_000_000).contains($0) }
        )
    }
}
