/// One caller's sequence of operations. It depends only on the settings and the seed, not on the target.
package struct OperationGenerator: Sendable {
    package enum Operation: Sendable, Equatable {
        case get(Int), put(Int), readModifyWrite(Int)
        case scan(Range<Int>)
        /// A new key that sorts just after the numbered one.
        case insert(after: Int, suffix: UInt64)
    }

    /// So many consecutive keys of the data set share a hash tag, and can be loaded in one transaction.
    package static let keysPerTag: Int = 100
    private static let scanLengthMax: Int = 100
    /// Multiplying by this prime spreads the popular keys over the key space.
    private static let scatter: UInt128 = (1 << 61) - 1

    private let work: OperationMix
    private let keyCount: Int
    private let scatters: Bool
    private var draw: KeyDraw

    package init(_ work: OperationMix, keyCount: Int, skew: Double, scatters: Bool, seed: UInt64) {
        (self.work, self.keyCount, self.scatters) = (work, keyCount, scatters)
        draw = KeyDraw(count: keyCount, exponent: skew, seed: seed)
    }

    /// Keys of the data set sort by their numbers: 123456 is `bench:{00001234}56`, or `bench:(00001234)56`.
    package static func key(_ number: Int, hasTag: Bool = true) -> [UInt8] {
        let digits: [UInt8] = Array(String(number).utf8)
        var key: [UInt8] = Array((hasTag ? "bench:{" : "bench:(").utf8)
        key += repeatElement(UInt8(ascii: "0"), count: max(0, 10 - digits.count))
        key += digits
        key.insert(UInt8(ascii: hasTag ? "}" : ")"), at: key.count - 2)
        return key
    }

    package mutating func next() -> Operation {
        let rank: Int = draw.next()
        let key: Int = scatters ? Int(UInt128(rank) * Self.scatter % UInt128(keyCount)) : rank
        switch work {
        case .put, .load: return .put(key)
        case .get, .ycsbC: return .get(key)
        case .mix, .ycsbA: return draw.flip() ? .get(key) : .put(key)
        case .ycsbB: return draw.uniform() < 0.95 ? .get(key) : .put(key)
        case .ycsbF: return draw.flip() ? .get(key) : .readModifyWrite(key)
        case .ycsbE:
            guard draw.uniform() < 0.95 else {
                return .insert(after: Int(draw.uniform() * Double(keyCount)), suffix: draw.bits())
            }
            return .scan(key..<key + min(keyCount - key, 1 + Int(draw.uniform() * Double(Self.scanLengthMax))))
        }
    }

    /// Incompressible bytes.
    package mutating func value(bytes: Int) -> [UInt8] {
        let words: [UInt64] = (0..<(bytes + 7) / 8).map { _ in draw.bits() }
        return words.withUnsafeBytes { Array(UnsafeRawBufferPointer(rebasing: $0[..<bytes])) }
    }
}
