internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaSystem

/// The line grammar of `kv batch` and `kv txn`: an operation name in any case, then its arguments.
///
/// Without quoting, one space separates arguments and a value is the rest of the line. Input that looks as if it were
/// meant differently is refused.
package struct InputLine {
    package enum Failure: Error, Equatable {
        /// An unknown operation, or wrong arguments.
        case malformed
        /// The cause and the remedy.
        case ambiguous(String)
    }

    static let quotingHelp: String =
        #"Split arguments at spaces and tabs, and allow "double quotes" with \n, \r, \t, \", \\ and \xNN, or 'single quotes'."#

    private static let space: UInt8 = 0x20
    private static let quotes: [[UInt8]] = ["\"", "'", "“", "‘", "„"].map { (quote: String) in Array(quote.utf8) }
    private static let hiddenLines: [[UInt8]] = [
        "get ", "put ", "put-for ", "append ", "delete", "cas ", "add ", "if ", "if-", "rename ", "copy ", "keep",
        "list ",
    ].map { (name: String) in [13] + name.utf8 }

    /// In lower case.
    let name: String
    /// The beginning of the line, for error messages.
    var excerpt: String { String(decoding: TerminalText.escape(Array(line.prefix(60))), as: UTF8.self) }

    private let line: ArraySlice<UInt8>
    /// Empty, or it begins with a separator.
    private var rest: ArraySlice<UInt8>
    private let isQuoted: Bool
    private let database: RedisDatabase

    /// Returns `nil` for a blank line or a comment.
    init?(_ bytes: [UInt8], isQuoted: Bool, database: RedisDatabase) {
        line = bytes.dropFirst(bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0).drop(while: Self.isBlank)
        guard let first = line.first, first != UInt8(ascii: "#") || line.contains(13) else { return nil }
        let word: ArraySlice<UInt8> = line.prefix { !Self.isBlank($0) }
        name = String(decoding: word.prefix(32), as: UTF8.self).lowercased()
        rest = line[word.endIndex...]
        (self.isQuoted, self.database) = (isQuoted, database)
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == space || byte == 9 }

    /// Runs `parse`, which must consume all arguments.
    mutating func parse<Value>(_ parse: (inout InputLine) throws(Failure) -> Value) throws(Failure) -> Value {
        if name.utf8.contains(0) { throw .ambiguous("the input looks like UTF-16; save it as UTF-8") }
        for index in line.indices
        where line[index] == 13 && Self.hiddenLines.contains(where: { line[index...].starts(with: $0) }) {
            throw .ambiguous("the lines end with CR alone; save them with LF or CR LF")
        }
        let value: Value = try parse(&self)
        guard rest.allSatisfy(Self.isBlank) else { throw .malformed }
        guard isQuoted || rest.isEmpty else {
            throw .ambiguous("the line ends with a space; remove it, or use --quoted")
        }
        return value
    }

    /// Returns the stored key.
    ///
    /// - Parameter takesRest: without quoting, the key is the rest of the line.
    mutating func key(takesRest: Bool = false) throws(Failure) -> [UInt8] {
        if isQuoted { return database.storedKey(try quotedArgument()) }
        let key: [UInt8] = try plainArgument(takesRest: takesRest)
        if Self.quotes.contains(where: { key.starts(with: $0) }) {
            throw .ambiguous("the key begins with a quote; use --quoted")
        }
        if key.contains(9) || zip(key, key.dropFirst()).contains(where: { $0 == 0xC2 && $1 == 0xA0 }) {
            throw .ambiguous("the key contains a tab or a no-break space; separate with one space, or use --quoted")
        }
        if key.isEmpty || key.first == Self.space || key.last == Self.space {
            throw .ambiguous("there is an extra space; separate with one space, or use --quoted")
        }
        return database.storedKey(key)
    }

    /// An argument that is neither a key nor the last value.
    mutating func word() throws(Failure) -> [UInt8] {
        if isQuoted { return try quotedArgument() }
        let word: [UInt8] = try plainArgument(takesRest: false)
        if word.contains(9)
            || Self.quotes.contains(where: {
                word.starts(with: $0) && !word.dropFirst().reversed().starts(with: $0.reversed())
            })
        {
            throw .ambiguous("an argument contains a tab or an unclosed quote; use --quoted")
        }
        return word
    }

    mutating func text() throws(Failure) -> String { String(decoding: try word(), as: UTF8.self) }

    /// The last argument.
    mutating func value() throws(Failure) -> [UInt8] {
        isQuoted ? try quotedArgument() : try plainArgument(takesRest: true)
    }

    private mutating func plainArgument(takesRest: Bool) throws(Failure) -> [UInt8] {
        guard let separator = rest.popFirst() else { throw .malformed }
        guard separator == Self.space else {
            throw .ambiguous("a tab follows the operation; separate with one space, or use --quoted")
        }
        let argument: ArraySlice<UInt8> = takesRest ? rest : rest.prefix { $0 != Self.space }
        rest = rest[argument.endIndex...]
        return Array(argument)
    }

    private mutating func quotedArgument() throws(Failure) -> [UInt8] {
        rest = rest.drop(while: Self.isBlank)
        guard let quote = rest.first else { throw .malformed }
        guard quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") else {
            if Self.quotes.contains(where: { rest.starts(with: $0) }) { throw .ambiguous("use straight quotes") }
            let word: ArraySlice<UInt8> = rest.prefix { !Self.isBlank($0) }
            rest = rest[word.endIndex...]
            return Array(word)
        }
        rest.removeFirst()
        var argument: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte == quote {
                guard rest.first.map(Self.isBlank) != false else {
                    throw .ambiguous("a blank must follow a closing quote")
                }
                return argument
            }
            argument.append(byte == UInt8(ascii: "\\") && quote == UInt8(ascii: "\"") ? try escapedByte() : byte)
        }
        throw .ambiguous("a quote is not closed")
    }

    private mutating func escapedByte() throws(Failure) -> UInt8 {
        switch rest.popFirst().map({ Unicode.Scalar($0) }) {
        case "n": return 10
        case "r": return 13
        case "t": return 9
        case "\"": return 0x22
        case "\\": return 0x5C
        case "x":
            let digits: [Int] = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            guard digits.count == 2 else { fallthrough }
            rest.removeFirst(2)
            return UInt8(digits[0] * 16 + digits[1])
        default: throw .ambiguous(#"unknown escape; write a backslash as \\"#)
        }
    }
}

extension InputLine.Failure {
    func message(usage: String) -> String { if case .ambiguous(let cause) = self { cause } else { usage } }
}
