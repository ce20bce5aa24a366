internal import FoundationEssentials
internal import Keyspace

/// Tracks whether the bytes of JSON text are inside a string.
private struct StringTracker {
    private var isInString: Bool = false
    private var isEscaped: Bool = false

    /// Returns true for the bytes of a string, including its quotes.
    mutating func take(_ byte: UInt8) -> Bool {
        let isQuote = byte == UInt8(ascii: "\"") && !isEscaped
        isEscaped = isInString && !isEscaped && byte == UInt8(ascii: "\\")
        if isQuote { isInString.toggle() }
        return isInString || isQuote
    }
}

/// Splits a JSON array into its objects, and holds only one at a time. The whole array may be on one line.
struct JSONArraySplitter {
    private enum Position { case beforeArray, beforeFirst, beforeObject, afterObject, afterArray }

    private var position: Position = .beforeArray
    private var rest: ArraySlice<UInt8> = []
    private var previous: UInt8 = 0
    private var currentLine: Int = 1
    /// The line on which the last object or error began.
    private(set) var line: Int = 1

    /// Whether text that begins so is an array of objects. A CSV file may have a title such as `[Users]`.
    static func recognizes(_ start: ArraySlice<UInt8>) -> Bool {
        let marks = Array(start.lazy.filter { !isBlank($0) }.prefix(2))
        return marks == Array("[{".utf8) || marks == Array("[]".utf8)
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 9 || byte == 10 || byte == 13 }

    mutating func next(from text: inout TextLines) throws(ImportError) -> [UInt8]? {
        while let byte = try take(from: &text) {
            guard !Self.isBlank(byte) else { continue }
            line = currentLine
            switch (position, Unicode.Scalar(byte)) {
            case (.beforeArray, "["): position = .beforeFirst
            case (.afterObject, ","): position = .beforeObject
            case (.beforeFirst, "]"), (.afterObject, "]"): position = .afterArray
            case (.beforeFirst, "{"), (.beforeObject, "{"):
                position = .afterObject
                return try object(from: &text)
            case (.beforeObject, "]"): throw ImportError("a comma precedes the end of the array; remove it")
            case (.afterObject, _): throw ImportError("invalid JSON; separate the array's objects with commas")
            case (.afterArray, _): throw ImportError("text follows the JSON array; put all objects into one array")
            default: throw ImportError("an element of the array is not an object with the members key and value")
            }
        }
        guard position == .afterArray else { throw Self.unclosed }
        return nil
    }

    private static let unclosed: ImportError = ImportError("the JSON array is not closed; the file may be truncated")

    private mutating func object(from text: inout TextLines) throws(ImportError) -> [UInt8] {
        var (object, depth, strings) = ([UInt8(ascii: "{")], 1, StringTracker())
        while depth > 0 {
            guard var byte = try take(from: &text) else { throw Self.unclosed }
            if !strings.take(byte) {
                if byte == UInt8(ascii: "{") { depth += 1 }
                if byte == UInt8(ascii: "}") { depth -= 1 }
                if Self.isBlank(byte) { byte = 0x20 }
                if byte == 0x20, object.last == 0x20 { continue }
            }
            object.append(byte)
            guard object.count <= TextLines.bytesMax else {
                throw ImportError("the object is too long; a value has at most \(Limits.valueBytesMax) bytes")
            }
        }
        try TextLines.validate(object)
        return object
    }

    private mutating func take(from text: inout TextLines) throws(ImportError) -> UInt8? {
        if rest.isEmpty { rest = try text.nextChunk() }
        guard let byte = rest.popFirst() else { return nil }
        if byte == 13 || byte == 10 && previous != 13 { currentLine += 1 }
        previous = byte
        return byte
    }
}

extension ImportError {
    init(repeatedMember name: String) {
        self.init("the member \(String(name.prefix(40)).debugDescription) appears twice; remove one of them")
    }
}

/// Refuses an object with two members of one name, of which `JSONDecoder` would silently drop one.
func requireDistinctMembers(inJSON text: [UInt8]) throws(ImportError) {
    var (objects, strings, lastString) = ([Set<String>](), StringTracker(), [UInt8]())
    for byte in text {
        if strings.take(byte) {
            lastString.append(byte)
            continue
        }
        switch Unicode.Scalar(byte) {
        case "{": objects.append([])
        case "}": _ = objects.popLast()
        case ":" where !objects.isEmpty:
            var name = String(decoding: lastString.dropFirst().dropLast(), as: UTF8.self)
            if lastString.contains(UInt8(ascii: "\\")) {
                name = (try? JSONDecoder().decode(String.self, from: Data(lastString))) ?? name
            }
            guard objects[objects.count - 1].insert(name).inserted else { throw ImportError(repeatedMember: name) }
        case " ", "\t": continue
        default: break
        }
        lastString.removeAll(keepingCapacity: true)
    }
}
