/// Reads the usual lines of a JSON Lines file several times as fast as `JSONDecoder`.
///
/// It gives up on every error and every rare form, such as `3600.0` or a Base64 element. `JSONDecoder` then decides.
struct JSONLineScanner {
    private typealias Field = TransferRecord.Field

    private static let names: [(name: [UInt8], field: Field)] = Field.allCases.map { (Array("\($0)".utf8), $0) }
    /// So many digits always fit into an `Int64`.
    private static let digitsMax: Int = 18

    private let text: UnsafeBufferPointer<UInt8>
    private var position: Int = 0

    /// - Parameter line: valid UTF-8.
    static func fields(of line: [UInt8]) -> TransferRecord.JSONFields? {
        line.withUnsafeBufferPointer { text in
            var scanner = JSONLineScanner(text: text)
            return scanner.object()
        }
    }

    private mutating func object() -> TransferRecord.JSONFields? {
        var result = TransferRecord.JSONFields()
        guard accept("{") else { return nil }
        repeat {
            guard let field = name(), accept(":") else { return nil }
            let value: [UInt8]?
            switch field {
            case .key, .keyBase64, .value, .valueBase64, .type: value = string()
            case .endMs, .ttl, .remainingMilliseconds, .shard, .version: value = digits()
            case .encoding: return nil
            case .items:
                guard result.items == nil, let items = array({ $0.array { $0.string() } }) else { return nil }
                result.items = items
                continue
            }
            guard let value, result.fields.updateValue(value, forKey: field) == nil else { return nil }
        } while accept(",")
        guard accept("}") else { return nil }
        skipBlanks()
        return position == text.count ? result : nil
    }

    private mutating func skipBlanks() {
        while position < text.count, text[position] == 0x20 || text[position] == 9 { position += 1 }
    }

    private mutating func accept(_ character: Unicode.Scalar) -> Bool {
        skipBlanks()
        guard position < text.count, text[position] == UInt8(ascii: character) else { return false }
        position += 1
        return true
    }

    private mutating func array<Element>(_ element: (inout JSONLineScanner) -> Element?) -> [Element]? {
        guard accept("[") else { return nil }
        var elements: [Element] = []
        repeat {
            guard let next = element(&self) else { return nil }
            elements.append(next)
        } while accept(",")
        return accept("]") ? elements : nil
    }

    /// A whole number without a sign or a leading zero.
    private mutating func digits() -> [UInt8]? {
        skipBlanks()
        let digits = text[position...].prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard (1...Self.digitsMax).contains(digits.count), digits.count == 1 || digits.first != UInt8(ascii: "0")
        else { return nil }
        position = digits.endIndex
        return Array(digits)
    }

    private mutating func name() -> Field? {
        guard accept("\"") else { return nil }
        let name = literal()
        guard take() == UInt8(ascii: "\"") else { return nil }
        return Self.names.first { $0.name.count == name.count && $0.name.elementsEqual(name) }?.field
    }

    private mutating func string() -> [UInt8]? {
        guard accept("\"") else { return nil }
        var bytes = Array(literal())
        while let byte = take() {
            if byte == UInt8(ascii: "\"") { return bytes }
            guard byte == UInt8(ascii: "\\"), let scalar = escaped() else { return nil }
            bytes += scalar.utf8
            bytes += literal()
        }
        return nil
    }

    /// The bytes up to the next quote, backslash or control character.
    private mutating func literal() -> UnsafeBufferPointer<UInt8> {
        let part = text[position...].prefix { $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") && $0 >= 0x20 }
        position = part.endIndex
        return UnsafeBufferPointer(rebasing: part)
    }

    private mutating func take() -> UInt8? {
        guard position < text.count else { return nil }
        position += 1
        return text[position - 1]
    }

    /// What follows a backslash. It gives up on NUL and on surrogates.
    private mutating func escaped() -> Unicode.Scalar? {
        switch take().map({ Unicode.Scalar($0) }) {
        case "\"": return "\""
        case "\\": return "\\"
        case "/": return "/"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            var code = 0
            for _ in 0..<4 {
                guard let digit = take().flatMap({ Character(Unicode.Scalar($0)).hexDigitValue }) else { return nil }
                code = code << 4 | digit
            }
            return code == 0 ? nil : Unicode.Scalar(code)
        default: return nil
        }
    }
}
