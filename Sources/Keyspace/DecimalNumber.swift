/// A number as it is written, with all of its decimals: sums are exact, and so the same on every machine.
public struct DecimalNumber: Sendable, Equatable {
    /// What a number with an exponent may stand for: about as much as Redis' clients are used to.
    public static let exponentMax = 4_932
    /// As Redis writes them.
    private static let decimalsMax = 17
    /// Of a number's text.
    private static let textBytesMax = 5 << 10

    private var isNegative = false
    /// The last one first, without zeros behind it: none is 0.
    private var digits: [UInt8] = []
    /// How many of them are decimals.
    private var decimals = 0

    /// `nil`: it is no number, or too large a one. There may be a sign, a point, and an exponent; no spaces.
    public init?(_ text: [UInt8]) {
        guard text.count <= Self.textBytesMax else { return nil }
        var rest = text[...]
        if let sign = rest.first, sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") {
            isNegative = sign == UInt8(ascii: "-")
            rest.removeFirst()
        }
        let whole = Self.takeDigits(&rest)
        var fraction: [UInt8] = []
        if rest.first == UInt8(ascii: ".") {
            rest.removeFirst()
            fraction = Self.takeDigits(&rest)
        }
        guard !whole.isEmpty || !fraction.isEmpty else { return nil }
        var exponent = 0
        if let mark = rest.first, mark == UInt8(ascii: "e") || mark == UInt8(ascii: "E") {
            guard let number = Int(String(decoding: rest.dropFirst(), as: UTF8.self)),
                (-Self.exponentMax...Self.exponentMax).contains(number)
            else { return nil }
            exponent = number
            rest = []
        }
        guard rest.isEmpty else { return nil }
        digits = (whole + fraction).reversed()
        decimals = fraction.count - exponent
        if decimals < 0 {
            digits.insert(contentsOf: repeatElement(0, count: -decimals), at: 0)
            decimals = 0
        }
        shorten()
        guard digits.count - decimals <= Self.exponentMax + 1 else { return nil }
    }

    private static func takeDigits(_ rest: inout ArraySlice<UInt8>) -> [UInt8] {
        let digits = rest.prefix { (0x30...0x39).contains($0) }
        rest = rest[digits.endIndex...]
        return digits.map { $0 - 0x30 }
    }

    private mutating func shorten() {
        while digits.last == 0 { digits.removeLast() }
        if digits.isEmpty { (isNegative, decimals) = (false, 0) }
    }

    /// `nil`: the sum is too large.
    public func adding(_ other: DecimalNumber) -> DecimalNumber? {
        var (left, right) = (self, other)
        let decimals = max(left.decimals, right.decimals)
        left.extend(to: decimals)
        right.extend(to: decimals)
        var sum = left
        if left.isNegative == right.isNegative {
            sum.digits = Self.sum(left.digits, right.digits)
        } else {
            let isLess = Self.isLess(left.digits, right.digits)
            let (larger, smaller) = isLess ? (right, left) : (left, right)
            sum.isNegative = larger.isNegative
            sum.digits = Self.difference(larger.digits, smaller.digits)
        }
        sum.shorten()
        sum.round()
        return sum.digits.count - sum.decimals <= Self.exponentMax + 1 ? sum : nil
    }

    /// For a number exactly halfway between two possible sums, one that is slightly closer to zero; otherwise `nil`.
    ///
    /// Sums round ties away from zero, so adding such a number and subtracting it again would leave a remainder.
    package var breakingTie: DecimalNumber? {
        let surplus: Int = decimals - Self.decimalsMax
        guard surplus > 0, digits.starts(with: [UInt8](repeating: 0, count: surplus - 1) + [5]) else { return nil }
        var smaller: DecimalNumber = self
        smaller.digits.replaceSubrange(..<surplus, with: [9, 4])
        smaller.decimals = Self.decimalsMax + 2
        return smaller
    }

    private mutating func extend(to decimals: Int) {
        digits.insert(contentsOf: repeatElement(0, count: decimals - self.decimals), at: 0)
        self.decimals = decimals
    }

    private static func isLess(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        func length(_ digits: [UInt8]) -> Int { (digits.lastIndex { $0 != 0 } ?? -1) + 1 }
        let (own, other) = (length(left), length(right))
        return own != other
            ? own < other : left.prefix(own).reversed().lexicographicallyPrecedes(right.prefix(other).reversed())
    }

    private static func sum(_ left: [UInt8], _ right: [UInt8]) -> [UInt8] {
        var sum: [UInt8] = []
        sum.reserveCapacity(max(left.count, right.count) + 1)
        var carry: UInt8 = 0
        for place in 0..<max(left.count, right.count) {
            let digit = (place < left.count ? left[place] : 0) + (place < right.count ? right[place] : 0) + carry
            sum.append(digit % 10)
            carry = digit / 10
        }
        if carry > 0 { sum.append(carry) }
        return sum
    }

    /// Of a larger number and a smaller one.
    private static func difference(_ larger: [UInt8], _ smaller: [UInt8]) -> [UInt8] {
        var difference = larger
        var borrow: UInt8 = 0
        for place in larger.indices {
            let taken = (place < smaller.count ? smaller[place] : 0) + borrow
            borrow = larger[place] < taken ? 1 : 0
            difference[place] = larger[place] + 10 * borrow - taken
        }
        return difference
    }

    private mutating func round() {
        let surplus = decimals - Self.decimalsMax
        guard surplus > 0 else { return }
        let isUp = surplus <= digits.count && digits[surplus - 1] >= 5
        digits.removeFirst(min(surplus, digits.count))
        decimals = Self.decimalsMax
        if isUp { digits = Self.sum(digits, [1]) }
        shorten()
    }

    /// Without an exponent, and without zeros at the end of the decimals.
    public var text: [UInt8] {
        var digits = digits
        if digits.count <= decimals { digits += repeatElement(0, count: decimals - digits.count + 1) }
        let whole = digits[decimals...].reversed()
        let fraction = digits[..<decimals].drop { $0 == 0 }.reversed()
        var text: [UInt8] = isNegative ? [UInt8(ascii: "-")] : []
        text += whole.isEmpty ? [0x30] : whole.map { $0 + 0x30 }
        if !fraction.isEmpty { text += [UInt8(ascii: ".")] + fraction.map { $0 + 0x30 } }
        return text
    }
}
