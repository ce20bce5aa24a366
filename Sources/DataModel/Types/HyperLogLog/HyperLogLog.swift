/// A HyperLogLog in the string format of Redis 7.0, which `docs/reference/formats.md` describes.
struct HyperLogLog {
    static let indexBits: Int = 14
    static let registerCount: Int = 1 << indexBits
    private static let magic: [UInt8] = Array("HYLL".utf8)
    private static let headerBytes: Int = 16
    private static let denseBytes: Int = registerCount * 6 / 8
    /// The default of Redis's `hll-sparse-max-bytes`.
    private static let sparseBytesMax: Int = 3_000
    private static let sparseRankMax: UInt8 = 32
    private static let staleFlag: UInt64 = 1 << 63

    private var cache: UInt64 = 0
    /// Six bits per register and one byte of padding. While it is empty, `sparse` holds the registers.
    private var packed: [UInt8] = []
    /// The registers other than 0, by index.
    private var sparse: [(index: UInt16, rank: UInt8)] = []
    /// A dense value never becomes sparse again.
    private(set) var isDense: Bool = false

    /// The count that Redis has left in the header of an imported value.
    var cachedCount: Int? { cache & Self.staleFlag == 0 ? Int(cache) : nil }

    /// In bytes of work. Dense registers are only copied.
    static func decodingCost(of bytes: [UInt8]) -> Int {
        bytes.dropFirst(magic.count).first == 0 ? bytes.count / 16 : 2 * bytes.count
    }

    init() {}

    init(decoding bytes: [UInt8]) throws {
        guard bytes.count >= Self.headerBytes, bytes.starts(with: Self.magic),
            bytes[4] == 1 || bytes[4] == 0 && bytes.count == Self.headerBytes + Self.denseBytes
        else { throw ReplyError("WRONGTYPE Key is not a valid HyperLogLog string value.") }
        (cache, isDense) = (bytes[8...].leadingNumber.byteSwapped, bytes[4] == 0)
        if isDense {
            packed = Array(bytes[Self.headerBytes...]) + [0]
        } else if !decodeRuns(bytes[Self.headerBytes...]) {
            throw ReplyError("INVALIDOBJ Corrupted HLL object detected")
        }
    }

    /// Returns false unless the runs cover exactly all registers.
    private mutating func decodeRuns(_ bytes: ArraySlice<UInt8>) -> Bool {
        var (input, index) = (bytes.makeIterator(), 0)
        while index <= Self.registerCount, let byte = input.next() {
            switch byte >> 6 {
            case 0: index += Int(byte) + 1
            case 1:
                guard let low = input.next() else { return false }
                index += Int(byte & 0x3f) << 8 + Int(low) + 1
            default:
                for _ in 0...byte & 3 {
                    sparse.append((UInt16(index), (byte >> 2 & 0x1f) + 1))
                    index += 1
                }
            }
        }
        return index == Self.registerCount
    }

    /// Marks the cached count as stale.
    mutating func encode() -> [UInt8] {
        let runs = isDense ? nil : encodeRuns()
        if runs == nil { pack() }
        var bytes = Self.magic + [runs == nil ? 0 : 1, 0, 0, 0]
        withUnsafeBytes(of: (cache | Self.staleFlag).littleEndian) { bytes += $0 }
        return bytes + (runs?[...] ?? packed.dropLast())
    }

    /// Returns `nil` if the registers need the dense format.
    private func encodeRuns() -> [UInt8]? {
        var (bytes, next, fits) = ([UInt8](), 0, true)
        func appendZeros(_ count: Int) {
            if count > 64 { bytes.append(0x40 | UInt8((count - 1) >> 8)) }
            if count > 0 { bytes.append(UInt8((count - 1) & 0xff)) }
        }
        forEachRegister { index, rank in
            fits = fits && rank <= Self.sparseRankMax
            let single = 0x80 | (rank - 1) << 2
            if index == next, let last = bytes.last, last & ~3 == single, last & 3 < 3 {
                bytes[bytes.count - 1] += 1
            } else {
                appendZeros(index - next)
                bytes.append(single)
            }
            next = index + 1
        }
        appendZeros(Self.registerCount - next)
        return fits && Self.headerBytes + bytes.count <= Self.sparseBytesMax ? bytes : nil
    }

    /// Visits the registers other than 0, in order. A rank is below 64.
    func forEachRegister(_ body: (_ index: Int, _ rank: UInt8) -> Void) {
        for (index, rank) in sparse { body(Int(index), rank) }
        guard !packed.isEmpty else { return }
        for index in 0..<Self.registerCount {
            if case let rank = self[packed: index], rank > 0 { body(index, rank) }
        }
    }

    /// Returns whether the register was lower.
    @discardableResult
    mutating func raise(_ index: Int, to rank: UInt8) -> Bool {
        // This bounds the cost of an insertion.
        if sparse.count > Self.sparseBytesMax { pack() }
        guard packed.isEmpty else {
            guard self[packed: index] < rank else { return false }
            self[packed: index] = rank
            return true
        }
        var (low, high) = (0, sparse.count)
        while case let middle = (low + high) / 2, low < high {
            if sparse[middle].index < index { low = middle + 1 } else { high = middle }
        }
        if low == sparse.count || sparse[low].index != index { sparse.insert((UInt16(index), 0), at: low) }
        guard sparse[low].rank < rank else { return false }
        sparse[low].rank = rank
        return true
    }

    mutating func formUnion(_ other: HyperLogLog) {
        pack()
        isDense = isDense || other.isDense
        other.forEachRegister { raise($0, to: $1) }
    }

    private mutating func pack() {
        guard packed.isEmpty else { return }
        packed = Array(repeating: 0, count: Self.denseBytes + 1)
        for (index, rank) in exchange(&sparse, with: []) { self[packed: Int(index)] = rank }
    }

    private subscript(packed index: Int) -> UInt8 {
        get {
            let (byte, bit) = (6 * index / 8, 6 * index % 8)
            return UInt8((Int(packed[byte]) | Int(packed[byte + 1]) << 8) >> bit & 0x3f)
        }
        set {
            let (byte, flipped) = (6 * index / 8, Int(newValue ^ self[packed: index]) << (6 * index % 8))
            packed[byte] ^= UInt8(flipped & 0xff)
            packed[byte + 1] ^= UInt8(flipped >> 8)
        }
    }
}
