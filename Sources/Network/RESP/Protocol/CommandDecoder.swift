internal import Keyspace

/// What a client sent can't be read; it hears why, and the connection ends.
public struct ProtocolError: Error, Equatable, Sendable {
    public var message: String
    /// The command exceeded a limit and was discarded whole, so the connection can continue.
    public var isRecoverable: Bool = false
}

/// Reads commands as Redis' clients send them, arrays of bulk strings, and as people type them, in lines
/// (https://redis.io/docs/latest/develop/reference/protocol-spec).
public struct CommandDecoder: Sendable {
    /// Of one line: a typed command, or a length.
    public static let lineBytesMax = 64 << 10
    public static let argumentsMax = 1 << 18

    private var bytes: [UInt8] = []
    /// What lies before has been read.
    private var start = 0
    /// No line ends before this.
    private var searched = 0
    /// Of a command that isn't whole yet.
    private var arguments: [[UInt8]] = []
    private var missing = 0
    private var length: Int?
    private var argumentBytes = 0
    /// The limit that the current command exceeds. Its remaining arguments are discarded as they arrive.
    private var exceededLimit: String?

    /// Anything larger is taken for a protocol error, as in Redis.
    private static let discardedBytesMax: Int = 512 << 20
    private static let discardedArgumentsMax: Int = 1 << 24
    static let valueTooLarge: String =
        "string exceeds maximum allowed size (proto-max-bulk-len) of \(Limits.valueBytesMax) bytes"

    public init() {}

    /// Words of a command, and bytes of one of them, from somebody who hasn't said the password.
    private static let strangersArgumentsMax = 10
    private static let strangersBytesMax = 16 << 10
    /// What an argument takes beside its bytes.
    private static let argumentOverhead = 48

    /// Of what has come and isn't read, or isn't whole.
    public var heldBytes: Int {
        bytes.count - start + argumentBytes + arguments.count * Self.argumentOverhead
    }

    /// What it has taken for bytes that come.
    package var capacity: Int { bytes.capacity }

    public mutating func receive(_ more: UnsafeRawBufferPointer) {
        if start == bytes.count {
            forget()
        } else if start > 0 {
            bytes.removeFirst(start)
            searched -= start
            start = 0
        }
        bytes.append(contentsOf: more)
    }

    /// All that came has been read.
    private mutating func forget() {
        // An idle connection doesn't keep the room of its largest command.
        if bytes.capacity > Self.lineBytesMax { bytes = [] } else { bytes.removeAll(keepingCapacity: true) }
        (start, searched) = (0, 0)
    }

    /// The next command with its name first; `nil`: it isn't whole yet.
    ///
    /// - Parameter isKnown: the client has said the password, if there is one. Others may say little.
    public mutating func next(isKnown: Bool = true) throws(ProtocolError) -> [[UInt8]]? {
        while true {
            if missing == 0, isKnown, let words = wholeCommand() { return words }
            if missing == 0 {
                guard let line = try line("inline request") else {
                    if start == bytes.count { forget() }
                    return nil
                }
                guard line.first == UInt8(ascii: "*") else {
                    let words = try Self.words(line)
                    if words.isEmpty { continue }
                    return words
                }
                guard let count = Self.number(line.dropFirst()), count <= Self.discardedArgumentsMax else {
                    throw ProtocolError(message: "invalid multibulk length")
                }
                guard isKnown || count <= Self.strangersArgumentsMax else {
                    throw ProtocolError(message: "unauthenticated multibulk length")
                }
                if count > Self.argumentsMax {
                    exceededLimit = "a command has at most \(Self.argumentsMax) arguments; split it"
                }
                missing = max(0, count)
                if missing == 0 { continue }
                arguments.reserveCapacity(min(missing, 64))
            }
            while missing > 0 { guard try argument(isKnown: isKnown) else { return nil } }
            defer {
                arguments = []
                argumentBytes = 0
            }
            if let message = exceededLimit.take() { throw ProtocolError(message: message, isRecoverable: true) }
            return arguments
        }
    }

    /// The keys of the `GET`s that come next, as clients write them; none, unless there are enough.
    public mutating func nextGets(_ wanted: ClosedRange<Int>) -> [[UInt8]] {
        guard missing == 0, bytes.count - start > wanted.lowerBound * Self.get.count else { return [] }
        var (keys, end): ([[UInt8]], Int) = ([], start)
        bytes.withUnsafeBufferPointer { bytes in
            while keys.count < wanted.upperBound,
                bytes[end...].starts(with: Self.get) || bytes[end...].starts(with: Self.smallGet)
            {
                var at = end + Self.get.count
                guard let key = Self.word(in: bytes, &at) else { return }
                keys.reserveCapacity(16)
                keys.append(key)
                end = at
            }
        }
        guard wanted.contains(keys.count) else { return [] }
        skip(to: end)
        return keys
    }

    private static let get = Array("*2\r\n$3\r\nGET\r\n".utf8)
    private static let smallGet = Array("*2\r\n$3\r\nget\r\n".utf8)

    private static func number(
        behind mark: Unicode.Scalar, digitsMax: Int, in bytes: UnsafeBufferPointer<UInt8>, _ at: inout Int
    ) -> Int? {
        guard at < bytes.count, bytes[at] == UInt8(ascii: mark) else { return nil }
        var (number, end) = (0, at + 1)
        while end < bytes.count, end <= at + digitsMax, (0x30...0x39).contains(bytes[end]) {
            number = number * 10 + Int(bytes[end] - 0x30)
            end += 1
        }
        guard end > at + 1, end + 2 <= bytes.count, bytes[end] == 0x0D, bytes[end + 1] == 0x0A else { return nil }
        at = end + 2
        return number
    }

    /// A short one that is whole.
    private static func word(in bytes: UnsafeBufferPointer<UInt8>, _ at: inout Int) -> [UInt8]? {
        guard let length = number(behind: "$", digitsMax: 4, in: bytes, &at), at + length + 2 <= bytes.count else {
            return nil
        }
        defer { at += length + 2 }
        return Array(UnsafeBufferPointer(rebasing: bytes[at..<at + length]))
    }

    /// A short command as clients write it, if all of it is here. Everything else is read, and judged, line by line.
    private mutating func wholeCommand() -> [[UInt8]]? {
        var at = start
        let words = bytes.withUnsafeBufferPointer { bytes -> [[UInt8]]? in
            guard let count = Self.number(behind: "*", digitsMax: 1, in: bytes, &at), count > 0 else { return nil }
            var words: [[UInt8]] = []
            words.reserveCapacity(count)
            for _ in 0..<count {
                guard let word = Self.word(in: bytes, &at) else { return nil }
                words.append(word)
            }
            return words
        }
        if words != nil { skip(to: at) }
        return words
    }

    /// False: it isn't whole yet.
    private mutating func argument(isKnown: Bool) throws(ProtocolError) -> Bool {
        let count: Int
        if let length {
            count = length
        } else {
            guard let line = try line("bulk count string") else { return false }
            guard line.first == UInt8(ascii: "$") else {
                let found = line.first.map { Character(Unicode.Scalar($0)) } ?? " "
                throw ProtocolError(message: "expected '$', got '\(found)'")
            }
            guard let announced = Self.number(line.dropFirst()), (0...Self.discardedBytesMax).contains(announced)
            else { throw ProtocolError(message: "invalid bulk length") }
            guard isKnown || announced <= Self.strangersBytesMax else {
                throw ProtocolError(message: "unauthenticated bulk length")
            }
            length = announced
            count = announced
            if announced > Limits.valueBytesMax {
                exceededLimit = Self.valueTooLarge
            } else if argumentBytes + announced > Limits.requestBytesMax {
                exceededLimit = "a command has at most \(Limits.requestBytesMax) bytes; split it"
            }
        }
        if exceededLimit != nil { return discard(count) }
        guard bytes.count - start >= count + 2 else {
            bytes.reserveCapacity(start + count + 2)
            return false
        }
        arguments.append(Array(bytes[start..<start + count]))
        argumentBytes += count
        skip(to: start + count + 2)
        length = nil
        missing -= 1
        return true
    }

    /// Drops the rest of an argument and its line end. Returns false if more of it is to come.
    private mutating func discard(_ count: Int) -> Bool {
        let available: Int = min(bytes.count - start, count + 2)
        skip(to: start + available)
        (arguments, argumentBytes) = ([], 0)
        length = available < count + 2 ? count - available : nil
        if length == nil { missing -= 1 }
        return length == nil
    }

    private mutating func skip(to position: Int) {
        start = position
        searched = position
        // Room that `heldBytes` doesn't count must not be kept for the sake of a few bytes.
        if start > Self.lineBytesMax, start > bytes.count / 2 {
            (bytes, start, searched) = (Array(bytes[start...]), 0, 0)
        }
    }

    /// Without its end, which is a line feed and perhaps a carriage return.
    private mutating func line(_ what: String) throws(ProtocolError) -> ArraySlice<UInt8>? {
        guard let end = bytes[searched...].firstIndex(of: UInt8(ascii: "\n")) else {
            searched = bytes.count
            if bytes.count - start > Self.lineBytesMax { throw ProtocolError(message: "too big \(what)") }
            return nil
        }
        let line = bytes[start..<end]
        if line.count > Self.lineBytesMax { throw ProtocolError(message: "too big \(what)") }
        skip(to: end + 1)
        return line.last == UInt8(ascii: "\r") ? line.dropLast() : line
    }

    private static func number(_ text: ArraySlice<UInt8>) -> Int? {
        // Nearly all are a few digits.
        guard (1...9).contains(text.count), text.allSatisfy({ (0x30...0x39).contains($0) }) else {
            return Int(String(decoding: text, as: UTF8.self))
        }
        return text.reduce(0) { $0 * 10 + Int($1 - 0x30) }
    }

    // MARK: - Lines

    /// Words apart by spaces; quotes hold them together, double ones with escapes as in C.
    static func words(_ line: ArraySlice<UInt8>) throws(ProtocolError) -> [[UInt8]] {
        var words: [[UInt8]] = []
        var rest = line
        while true {
            rest = rest.drop(while: isSpace)
            guard !rest.isEmpty else { return words }
            var word: [UInt8] = []
            while let byte = rest.first, !isSpace(byte) {
                rest.removeFirst()
                switch byte {
                case UInt8(ascii: "\""), UInt8(ascii: "'"):
                    guard quoted(by: byte, &rest, &word), rest.first.map(isSpace) ?? true else {
                        throw ProtocolError(message: "unbalanced quotes in request")
                    }
                default: word.append(byte)
                }
            }
            words.append(word)
        }
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }

    /// False: the quotes don't end.
    private static func quoted(by quote: UInt8, _ rest: inout ArraySlice<UInt8>, _ word: inout [UInt8]) -> Bool {
        while let byte = rest.popFirst() {
            if byte == quote { return true }
            guard byte == UInt8(ascii: "\\"), let next = rest.first else {
                word.append(byte)
                continue
            }
            if quote == UInt8(ascii: "'") {
                // Only the quote itself can be escaped.
                word.append(next == quote ? next : byte)
                if next == quote { rest.removeFirst() }
                continue
            }
            rest.removeFirst()
            let digits = rest.prefix(2).compactMap(hex)
            if next == UInt8(ascii: "x"), digits.count == 2 {
                word.append(digits[0] << 4 | digits[1])
                rest.removeFirst(2)
            } else {
                word.append(escapes[next] ?? next)
            }
        }
        return false
    }

    private static let escapes: [UInt8: UInt8] = [
        UInt8(ascii: "n"): 0x0A, UInt8(ascii: "r"): 0x0D, UInt8(ascii: "t"): 0x09, UInt8(ascii: "b"): 0x08,
        UInt8(ascii: "a"): 0x07,
    ]

    private static func hex(_ digit: UInt8) -> UInt8? {
        switch digit {
        case 0x30...0x39: digit - 0x30
        case 0x41...0x46: digit - 0x41 + 10
        case 0x61...0x66: digit - 0x61 + 10
        default: nil
        }
    }
}
