/// Patterns as in `KEYS`: `*`, `?`, `[a-z]`, `[^a]`, and `\` before what is meant as it is.
public struct Glob: Sendable {
    private let pattern: [UInt8]

    /// Of longer ones nobody has keys that match no shorter one, and each key would take long.
    package static let bytesMax = 1_024

    public init(_ pattern: [UInt8]) {
        var short: [UInt8] = []
        short.reserveCapacity(pattern.count)
        var (isMeantAsItIs, endsWithStar) = (false, false)
        for byte in pattern {
            let isStar = byte == UInt8(ascii: "*") && !isMeantAsItIs
            // Several are one.
            if isStar, endsWithStar { continue }
            endsWithStar = isStar
            isMeantAsItIs = !isMeantAsItIs && byte == UInt8(ascii: "\\")
            short.append(byte)
        }
        self.pattern = short
    }

    /// What every match begins with.
    public var prefix: [UInt8] {
        Array(pattern.prefix { !Array("*?[\\".utf8).contains($0) })
    }

    /// Takes time in the product of both lengths at most: of several stars only the last one is tried again.
    public func matches(_ text: [UInt8]) -> Bool {
        var (place, position) = (0, 0)
        var retry: (place: Int, position: Int)?
        while position < text.count {
            if place < pattern.count, pattern[place] == UInt8(ascii: "*") {
                place += 1
                retry = (place, position)
            } else if let next = step(place, text[position]) {
                place = next
                position += 1
            } else if let last = retry {
                retry = (last.place, last.position + 1)
                (place, position) = (last.place, last.position + 1)
            } else {
                return false
            }
        }
        return pattern[place...].allSatisfy { $0 == UInt8(ascii: "*") }
    }

    /// Where the pattern goes on after one byte; `nil`: that isn't what it says.
    private func step(_ place: Int, _ byte: UInt8) -> Int? {
        guard place < pattern.count else { return nil }
        switch pattern[place] {
        case UInt8(ascii: "?"): return place + 1
        case UInt8(ascii: "\\") where place + 1 < pattern.count: return pattern[place + 1] == byte ? place + 2 : nil
        case UInt8(ascii: "["): return set(place + 1, byte)
        default: return pattern[place] == byte ? place + 1 : nil
        }
    }

    private func set(_ start: Int, _ byte: UInt8) -> Int? {
        var place = start
        let isNegated = place < pattern.count && pattern[place] == UInt8(ascii: "^")
        if isNegated { place += 1 }
        var isIn = false
        while place < pattern.count, pattern[place] != UInt8(ascii: "]") {
            if pattern[place] == UInt8(ascii: "\\"), place + 1 < pattern.count {
                isIn = isIn || pattern[place + 1] == byte
                place += 2
            } else if place + 2 < pattern.count, pattern[place + 1] == UInt8(ascii: "-") {
                let (low, high) = (min(pattern[place], pattern[place + 2]), max(pattern[place], pattern[place + 2]))
                isIn = isIn || (low...high).contains(byte)
                place += 3
            } else {
                isIn = isIn || pattern[place] == byte
                place += 1
            }
        }
        // One that doesn't end is as if it did at the end.
        return isIn != isNegated ? min(place + 1, pattern.count) : nil
    }
}
