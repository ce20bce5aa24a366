/// Reads a command's arguments in order. Its methods throw `ReplyError`.
public class ArgumentReader {
    public final let spec: CommandSpec
    private let words: [[UInt8]]
    private var position: Int

    init(_ spec: CommandSpec, _ words: [[UInt8]], from position: Int) {
        (self.spec, self.words, self.position) = (spec, words, position)
    }

    public final var remaining: Int { words.count - position }
    public final var wrongArity: ReplyError { ReplyError("ERR \(spec.arityError)") }

    public final func next() throws -> [UInt8] {
        guard remaining > 0 else { throw ReplyError.syntax }
        position += 1
        return words[position - 1]
    }

    public final func take(_ count: Int) throws -> [[UInt8]] {
        guard (0...remaining).contains(count) else { throw ReplyError.syntax }
        position += count
        return Array(words[position - count..<position])
    }

    public final func rest() throws -> [[UInt8]] { try take(remaining) }
    public final func peek() -> [UInt8]? { remaining > 0 ? words[position] : nil }

    /// Consumes the next argument if it is this keyword.
    public final func accept(_ keyword: StaticString) -> Bool {
        guard peek()?.isKeyword(keyword) == true else { return false }
        position += 1
        return true
    }

    /// Consumes one of two keywords, and returns true for the first.
    public final func choose(_ first: StaticString, or second: StaticString) throws -> Bool {
        if accept(first) { return true }
        guard accept(second) else { throw ReplyError.syntax }
        return false
    }

    public final func finish() throws { if remaining > 0 { throw ReplyError.syntax } }

    public final func integer(atLeast minimum: Int = .min, or error: ReplyError = .notAnInteger) throws -> Int {
        guard let number = Int64(decimal: try next()), number >= minimum else { throw error }
        return Int(number)
    }

    final func double(or error: ReplyError = .notAFloat) throws -> Double {
        guard let number = Double(score: try next()) else { throw error }
        return number
    }

    public final func text() throws -> String { String(decoding: try next(), as: UTF8.self) }

    /// The next argument in upper case.
    public final func keyword() throws -> String { try next().uppercasedText }

    /// The source of a `Glob`.
    public final func pattern() throws -> [UInt8] {
        guard case let pattern = try next(), pattern.count <= Glob.bytesMax else {
            throw ReplyError("ERR a pattern has at most \(Glob.bytesMax) bytes")
        }
        return pattern
    }
}

extension [UInt8] {
    /// These two convert only ASCII letters.
    public var uppercasedText: String { String(decoding: map { 0x61...0x7a ~= $0 ? $0 - 0x20 : $0 }, as: UTF8.self) }
    public var lowercasedText: String { String(decoding: map { 0x41...0x5a ~= $0 ? $0 + 0x20 : $0 }, as: UTF8.self) }
}

extension Collection<UInt8> {
    /// Compares with an upper-case keyword, ignoring case.
    func isKeyword(_ keyword: StaticString) -> Bool {
        count == keyword.utf8CodeUnitCount
            && keyword.withUTF8Buffer { elementsEqual($0) { (0x61...0x7a).contains($0) ? $0 - 0x20 == $1 : $0 == $1 } }
    }

    var excerpt: String { String(decoding: prefix(128), as: UTF8.self) }
}
