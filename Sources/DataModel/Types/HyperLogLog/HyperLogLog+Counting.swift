/// The hash, its seed and the estimator are those that Redis 7.0 uses, so both count a value alike.
extension HyperLogLog {
    private static let rankBits: Int = 64 - indexBits
    private static let hashSeed: UInt64 = 0xadc8_3b19
    /// 1 / (2 ln 2).
    private static let alpha: Double = 0.721_347_520_444_481_7

    /// Returns whether a register has changed.
    mutating func insert(_ element: [UInt8]) -> Bool {
        let hash = Self.hash(element)
        let zeros = min((hash >> Self.indexBits).trailingZeroBitCount, Self.rankBits)
        return raise(Int(hash % UInt64(Self.registerCount)), to: UInt8(zeros + 1))
    }

    /// Otmar Ertl's improved raw estimator (arXiv:1702.01284), which needs no logarithm.
    var estimate: Int {
        var histogram = [Int](repeating: 0, count: 64)
        forEachRegister { _, rank in histogram[Int(rank)] += 1 }
        let (registers, used) = (Double(Self.registerCount), Double(histogram.reduce(0, +)))
        guard used > 0 else { return 0 }
        let saturated = registers * Self.tau(1 - Double(histogram[Self.rankBits + 1]) / registers)
        let ranked = histogram[1...Self.rankBits].reversed().reduce(saturated) { ($0 + Double($1)) / 2 }
        let count = Self.alpha * registers * registers / (ranked + registers * Self.sigma(1 - used / registers))
        // Registers that a client has set directly can make it infinite.
        return (0..<0x1p63).contains(count) ? Int(count + 0.5) : .max
    }

    /// x + Σ x^(2^k) 2^(k-1) over k ≥ 1, for x below 1.
    private static func sigma(_ share: Double) -> Double {
        var (sum, power, weight) = (share, share * share, 1.0)
        while case let next = sum + power * weight, next != sum {
            (sum, power, weight) = (next, power * power, 2 * weight)
        }
        return sum
    }

    /// (1 - x - Σ (1 - x^(2^-k))² 2^-k) / 3 over k ≥ 1.
    private static func tau(_ share: Double) -> Double {
        guard share > 0 else { return 0 }
        var (sum, root, weight) = (1 - share, share.squareRoot(), 0.5)
        while case let next = sum - (1 - root) * (1 - root) * weight, next != sum {
            (sum, root, weight) = (next, root.squareRoot(), weight / 2)
        }
        return sum / 3
    }

    /// Austin Appleby's MurmurHash64A.
    private static func hash(_ element: [UInt8]) -> UInt64 {
        let multiplier: UInt64 = 0xc6a4_a793_5bd1_e995
        func fold(_ word: UInt64) -> UInt64 { word ^ word >> 47 }
        var state = hashSeed ^ (UInt64(element.count) &* multiplier)
        for start in stride(from: 0, to: element.count, by: 8) {
            let block = element[start..<min(start + 8, element.count)]
            let word = block.reversed().leadingNumber
            state = (state ^ (block.count == 8 ? fold(word &* multiplier) &* multiplier : word)) &* multiplier
        }
        return fold(fold(state) &* multiplier)
    }
}
