internal import Glibc

/// Draws keys by number: all equally often, or few of them most of the time, as users do.
///
/// The second is Zipf's distribution: number `k` comes in proportion to `1 / (k + 1)^exponent`. It is drawn by
/// rejection-inversion (Hörmann and Derflinger 1996), which needs no table, however many keys there are.
package struct KeyDraw: Sendable {
    private let count: Double
    /// 0: all equally often.
    private let exponent: Double
    private let first: Double
    private let last: Double
    /// Draws that are so near below their number are taken without a further look.
    private let near: Double
    private var state: UInt64

    /// - Parameters:
    ///   - count: numbers below it are drawn; at least 1.
    ///   - exponent: 0 to 10. YCSB uses 0.99.
    package init(count: Int, exponent: Double, seed: UInt64) {
        self.count = Double(max(1, count))
        self.exponent = exponent
        // Mixed, since seeds that follow each other would draw the same sequence, one place on.
        state = Self.mix(seed &+ 1)
        first = Self.area(1.5, exponent) - 1
        last = Self.area(self.count + 0.5, exponent)
        near = 2 - Self.inverse(Self.area(2.5, exponent) - pow(2, -exponent), exponent)
    }

    package mutating func next() -> Int {
        guard exponent > 0 else { return Int(uniform() * count) }
        while true {
            let drawn = last + uniform() * (first - last)
            let place = Self.inverse(drawn, exponent)
            let number = min(count, max(1, place.rounded()))
            if number - place <= near
                || drawn >= Self.area(number + 0.5, exponent) - pow(number, -exponent)
            {
                return Int(number) - 1
            }
        }
    }

    /// One or the other, equally often.
    mutating func flip() -> Bool { uniform() < 0.5 }

    /// 0 to below 1 (Steele and others 2014, SplitMix64).
    mutating func uniform() -> Double { Double(bits() >> 11) * 0x1p-53 }

    mutating func bits() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return Self.mix(state)
    }

    private static func mix(_ number: UInt64) -> UInt64 {
        var mixed = number
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    /// The area under `x^-exponent` from 1 to `x`.
    private static func area(_ x: Double, _ exponent: Double) -> Double {
        let rest = 1 - exponent
        return abs(rest) < 1e-9 ? log(x) : (pow(x, rest) - 1) / rest
    }

    private static func inverse(_ area: Double, _ exponent: Double) -> Double {
        let rest = 1 - exponent
        return abs(rest) < 1e-9 ? exp(area) : pow(max(0, 1 + area * rest), 1 / rest)
    }
}
