/// A key with `*` in place of each ID: a number, a UUID, a hexadecimal hash or a long token with digits.
struct KeyPattern {
    static let wildcard: UInt8 = UInt8(ascii: "*")
    /// Ends a pattern that is a whole key, so that it is no prefix of another. UTF-8 never contains it.
    static let terminator: UInt8 = 0xff

    private static let (hexBytesMin, tokenBytesMin, uuidBytes): (Int, Int, Int) = (8, 20, 36)
    private static let dash: UInt8 = UInt8(ascii: "-")

    private(set) var bytes: [UInt8] = []

    /// Leaves the first `start` bytes unchanged. Returns whether the key has an ID.
    mutating func fold(_ key: UnsafeRawBufferPointer, from start: Int) -> Bool {
        bytes.removeAll(keepingCapacity: true)
        bytes += key.prefix(start)
        var (rest, hasID) = (key.dropFirst(start), false)
        while !rest.isEmpty {
            let word = rest.prefix(while: Self.isAlphanumeric)
            let isUUID = word.count == 8 && Self.isUUID(rest.prefix(Self.uuidBytes))
            let length = isUUID ? Self.uuidBytes : max(1, word.count)
            if isUUID || Self.isID(word) {
                bytes.append(Self.wildcard)
                hasID = true
            } else {
                bytes += rest.prefix(length)
            }
            rest = rest.dropFirst(length)
        }
        bytes.append(Self.terminator)
        return hasID
    }

    /// Whether a part of a pattern consists of wildcards and punctuation, such as `{*}`.
    static func hasOnlyIDs(_ part: Slice<UnsafeRawBufferPointer>) -> Bool {
        part.contains(wildcard) && !part.contains { isAlphanumeric($0) || $0 >= 0x80 }
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool { isDigit(byte) || (0x61...0x7a).contains(byte | 0x20) }
    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
    private static func isHex(_ byte: UInt8) -> Bool { isDigit(byte) || (0x61...0x66).contains(byte | 0x20) }

    private static func isID(_ word: Slice<UnsafeRawBufferPointer>) -> Bool {
        if word.count >= hexBytesMin, word.allSatisfy(isHex) { return true }
        return word.contains(where: isDigit) && (word.count >= tokenBytesMin || word.allSatisfy(isDigit))
    }

    private static func isUUID(_ text: Slice<UnsafeRawBufferPointer>) -> Bool {
        text.count == uuidBytes
            && text.enumerated().allSatisfy { (8...23).contains($0) && $0 % 5 == 3 ? $1 == dash : isHex($1) }
    }
}
