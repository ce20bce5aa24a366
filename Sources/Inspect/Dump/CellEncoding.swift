/// How keys and values are written in CSV cells. A spreadsheet reads none of them as a formula.
package enum CellEncoding: Sendable {
    /// Quoted UTF-8. A leading apostrophe also keeps a spreadsheet from converting numbers and dates.
    case spreadsheet
    /// ASCII, quoted only where necessary. Replacing each `\xNN` gives the original bytes.
    case ascii
    case hex

    private static let quote: UInt8 = 0x22
    private static let apostrophe: UInt8 = 0x27
    /// Spreadsheets may convert text with these beginnings to dates or booleans.
    private static let convertible: Set<[UInt8]> = Set(
        "jan feb mar apr may jun jul aug sep oct nov dec tru fal".utf8.split(separator: 0x20).map { Array($0) })

    /// The content of the `encoding` column.
    package var label: String { self == .hex ? "hex" : "escaped" }

    /// Decodes a cell of an `escaped` row.
    package static func unescape(_ cell: [UInt8]) -> [UInt8] {
        BytesText.parse(cell.first == apostrophe ? Array(cell.dropFirst()) : cell)
    }

    func append(_ bytes: UnsafeRawBufferPointer, to output: inout [UInt8]) {
        guard self != .hex else { return BytesText.hex(bytes, into: &output) }
        guard let first = bytes.first else { return }
        let keepsUTF8 = self == .spreadsheet && String(validating: bytes, as: UTF8.self) != nil
        let isQuoted = self == .spreadsheet || bytes.contains { $0 == UInt8(ascii: ",") || $0 == Self.quote }
        var rest = bytes[...]
        if isQuoted { output.append(Self.quote) }
        if self == .spreadsheet {
            let isLetter = (0x61...0x7A).contains(first | 0x20)
            if !isLetter || Self.convertible.contains(bytes.prefix(3).map { $0 | 0x20 }) {
                output.append(Self.apostrophe)
            }
        } else if Self.isSpecialAtStart(first), !Self.isNegativeNumber(bytes) {
            Self.escape(rest.removeFirst(), to: &output)
        }
        for byte in UnsafeRawBufferPointer(rebasing: rest) {
            // Semicolons are escaped because some locales split at them.
            if byte < 0x20 || byte == 0x7F || byte == 0x5C || byte == 0x3B || byte > 0x7F && !keepsUTF8 {
                Self.escape(byte, to: &output)
            } else {
                if byte == Self.quote { output.append(byte) }
                output.append(byte)
            }
        }
        if isQuoted { output.append(Self.quote) }
    }

    /// A formula may follow spaces, and `unescape` drops a leading apostrophe.
    private static func isSpecialAtStart(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "=", "+", "-", "@", " ", "'": true
        default: false
        }
    }

    private static func isNegativeNumber(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.first == UInt8(ascii: "-") && bytes.dropFirst().allSatisfy { "0123456789.".utf8.contains($0) }
    }

    @inline(__always)
    private static func escape(_ byte: UInt8, to output: inout [UInt8]) {
        output.append(UInt8(ascii: "\\"))
        output.append(UInt8(ascii: "x"))
        withUnsafeBytes(of: byte) { BytesText.hex($0, into: &output) }
    }
}
