internal import Keyspace

/// A problem in an imported file.
package struct ImportError: Error, Equatable {
    package let cause: String

    init(_ cause: String) { self.cause = cause }
}

/// Reads UTF-8 or UTF-16 text as UTF-8 lines that end with LF, CR LF or CR.
package struct TextLines {
    /// JSON can take six bytes for each byte of a value.
    static let bytesMax: Int = 6 * (Limits.valueBytesMax + Limits.keyBytesMax) + 1_024
    private static let previewBytes: Int = 1_024

    private enum Encoding { case unknown, utf8, utf16(isBigEndian: Bool) }

    private let read: () throws(ImportError) -> [UInt8]
    private var encoding: Encoding = .unknown
    private var undecoded: [UInt8] = []
    private var buffer: ArraySlice<UInt8> = []
    /// The number of the last line, from 1.
    private(set) var number: Int = 0
    /// The last line's terminator.
    private(set) var ending: [UInt8] = []

    /// - Parameter read: returns the next bytes, or none at the end.
    package init(read: @escaping () throws(ImportError) -> [UInt8]) { self.read = read }

    mutating func next() throws(ImportError) -> [UInt8]? {
        number += 1
        var line: [UInt8] = []
        ending = []
        while ending.isEmpty, try fill() {
            let part: ArraySlice<UInt8> = buffer.prefix { $0 != 10 && $0 != 13 }
            line += part
            buffer = buffer[part.endIndex...]
            guard line.count <= Self.bytesMax else {
                throw ImportError("the line is too long; a value has at most \(Limits.valueBytesMax) bytes")
            }
            if let terminator = buffer.popFirst() { ending = [terminator] }
        }
        if ending == [13], try fill(), buffer.first == 10 { ending.append(buffer.removeFirst()) }
        guard !line.isEmpty || !ending.isEmpty else { return nil }
        try Self.validate(line)
        return line
    }

    static func validate(_ text: [UInt8]) throws(ImportError) {
        guard !text.contains(0), String(validating: text, as: UTF8.self) != nil else {
            throw ImportError("the text is neither UTF-8 nor UTF-16; save the file as UTF-8")
        }
    }

    /// Drops a byte order mark, and returns the beginning of the text without consuming it. Call it first.
    mutating func begin() throws(ImportError) -> ArraySlice<UInt8> {
        var start: ArraySlice<UInt8> = []
        while start.count < Self.previewBytes, case let chunk = try nextChunk(), !chunk.isEmpty { start += chunk }
        buffer = start.dropFirst(start.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0)
        return buffer
    }

    /// The next bytes, regardless of lines. Empty at the end.
    mutating func nextChunk() throws(ImportError) -> ArraySlice<UInt8> { try fill() ? exchange(&buffer, with: []) : [] }

    /// Returns false at the end of the input.
    private mutating func fill() throws(ImportError) -> Bool {
        while buffer.isEmpty {
            let chunk: [UInt8] = try read()
            guard !chunk.isEmpty else {
                guard undecoded.isEmpty else {
                    throw ImportError("the file ends inside a UTF-16 character; save it again")
                }
                return false
            }
            if case .unknown = encoding { encoding = Self.encoding(of: chunk) }
            if case .utf16(let isBigEndian) = encoding {
                try transcode(chunk, isBigEndian: isBigEndian)
            } else {
                buffer = chunk[...]
            }
        }
        return true
    }

    private static func encoding(of start: [UInt8]) -> Encoding {
        switch (start[0], start.dropFirst().first) {
        case (0xFF, 0xFE), (_, 0): .utf16(isBigEndian: false)
        case (0xFE, 0xFF), (0, _): .utf16(isBigEndian: true)
        default: .utf8
        }
    }

    private mutating func transcode(_ chunk: [UInt8], isBigEndian: Bool) throws(ImportError) {
        let bytes: [UInt8] = undecoded + chunk
        var units: [UInt16] = stride(from: 0, to: bytes.count - 1, by: 2).map { index in
            let unit: UInt16 = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
            return isBigEndian ? unit : unit.byteSwapped
        }
        if let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
        undecoded = Array(bytes[(2 * units.count)...])
        guard let text = String(validating: units, as: UTF16.self) else {
            throw ImportError("invalid UTF-16 at or after this line; save the file as UTF-8")
        }
        buffer = ArraySlice(text.utf8)
    }
}
