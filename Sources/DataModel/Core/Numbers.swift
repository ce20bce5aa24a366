extension Int64 {
    /// Parses an integer as Redis does: without a plus sign, leading zeros or spaces.
    public init?(decimal text: [UInt8]) {
        let digits: ArraySlice<UInt8> = text.first == UInt8(ascii: "-") ? text.dropFirst() : text[...]
        guard let first = digits.first, digits.count <= 19, digits.allSatisfy({ (0x30...0x39).contains($0) }),
            first != 0x30 || text.count == 1
        else { return nil }
        self.init(String(decoding: text, as: UTF8.self))
    }
}

extension Double {
    /// Parses a score. Infinity is allowed, but NaN and overflow are not.
    init?(score text: some Collection<UInt8>) {
        // Up to 15 digits are exact, and need no general parser.
        if (1...15).contains(text.count), text.allSatisfy({ (0x30...0x39).contains($0) }) {
            self = Double(text.reduce(0) { 10 * $0 + Int($1 - 0x30) })
            return
        }
        guard text.count <= 5_120, !text.contains(0), let value = Double(String(decoding: text, as: UTF8.self)),
            !value.isNaN,
            value.isFinite || text.contains(where: { $0 | 0x20 == UInt8(ascii: "n") })
        else { return nil }
        self = value
    }

    /// The shortest text that parses back to the same value. Whole numbers have no decimal point.
    public var replyText: String {
        if magnitude < 1e17, let whole = Int64(exactly: self) { return String(whole) }
        return description
    }
}

/// A 128-bit FNV-1a hash with mixed output. It is part of the storage format, and is not cryptographic.
func digest(_ bytes: [UInt8]) -> [UInt8] { withDigest(of: bytes) { Array($0) } }

/// Lends the `digest` without allocating.
func withDigest<Result>(of bytes: [UInt8], _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    var state: UInt128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d
    for byte in bytes { state = (state ^ UInt128(byte)) &* 0x100_0000_0000_0000_0000_013b }
    let low: UInt64 = UInt64(truncatingIfNeeded: state)
    let high: UInt64 = mix(UInt64(truncatingIfNeeded: state >> 64) ^ mix(low))
    return withUnsafeBytes(of: (high.bigEndian, low.bigEndian), body)
}

/// The output function of SplitMix64.
private func mix(_ input: UInt64) -> UInt64 {
    let first: UInt64 = (input ^ input >> 30) &* 0xbf58_476d_1ce4_e5b9
    let second: UInt64 = (first ^ first >> 27) &* 0x94d0_49bb_1331_11eb
    return second ^ second >> 31
}

/// Random numbers that are the same on every replica. The standard library's sampling may change between releases.
struct SeededRandom {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return mix(state)
    }

    mutating func next(below bound: Int) -> Int { Int(next() % UInt64(bound)) }
}

extension Collection<UInt8> {
    /// The first eight bytes as a big-endian number.
    var leadingNumber: UInt64 { prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}

/// Converts Redis's inclusive indexes, which count from the end if negative.
func indexRange(_ start: Int, _ stop: Int, count: Int) -> Range<Int> {
    let lower: Int = max(0, start < 0 ? start + count : start)
    let upper: Int = min(count - 1, stop < 0 ? stop + count : stop)
    return lower > upper ? 0..<0 : lower..<upper + 1
}
