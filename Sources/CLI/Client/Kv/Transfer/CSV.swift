internal import FlotillaInspect

/// RFC 4180 rows, and the cell encoding of `kv export`.
package enum CSV {
    struct Cell {
        var bytes: [UInt8] = []
        var isQuoted: Bool = false

        var hasUnquotedPadding: Bool {
            let noBreakSpace: [UInt8] = [0xC2, 0xA0]
            return !isQuoted
                && (bytes.first == 0x20 || bytes.last == 0x20 || bytes.starts(with: noBreakSpace)
                    || bytes.suffix(2).elementsEqual(noBreakSpace))
        }
    }

    /// The byte order mark makes spreadsheets read UTF-8.
    package static let header: String = "\u{feff}key,value,endMs,type,encoding\n"
    /// In the `encoding` column, it marks a row whose cells `appendCell` wrote.
    static let escaped: [UInt8] = Array("escaped".utf8)
    private static let quote: UInt8 = 0x22
    private static let apostrophe: UInt8 = 0x27
    /// Spreadsheets may convert text with these beginnings to dates or booleans.
    private static let convertible: Set<[UInt8]> = Set(
        "jan feb mar apr may jun jul aug sep oct nov dec tru fal".utf8.split(separator: 0x20).map { Array($0) })

    /// - Parameter continuation: returns the last line's terminator and the next line, inside a quoted cell.
    static func cells(of line: [UInt8], delimiter: UInt8, continuation: () throws(ImportError) -> [UInt8]?)
        throws(ImportError) -> [Cell]
    {
        var (rest, cells): (ArraySlice<UInt8>, [Cell]) = (line[...], [])
        var total: Int = line.count
        repeat {
            var cell: Cell = Cell(isQuoted: rest.first == quote)
            if cell.isQuoted { rest.removeFirst() }
            let terminator: UInt8 = cell.isQuoted ? quote : delimiter
            while true {
                let part: ArraySlice<UInt8> = rest.prefix { $0 != terminator }
                cell.bytes += part
                rest = rest[part.endIndex...]
                guard cell.isQuoted else { break }
                if rest.popFirst() == nil {
                    guard total <= TextLines.bytesMax, let more = try continuation() else {
                        throw ImportError("a quote is not closed")
                    }
                    (rest, total) = (more[...], total + more.count)
                } else if rest.first == quote {
                    cell.bytes.append(rest.removeFirst())
                } else {
                    break
                }
            }
            guard rest.isEmpty || rest.first == delimiter else {
                throw ImportError("text follows a closing quote; write a quote inside a cell as \"\"")
            }
            guard cells.count < 16_384 else { throw ImportError("the row has too many cells") }
            cells.append(cell)
        } while rest.popFirst() != nil
        return cells
    }

    package static func appendRow(
        key: [UInt8], value: [UInt8], expiry: UInt64?, type: String = "", to output: inout [UInt8]
    ) {
        for cell in [key, value, expiry.map { Array(String($0).utf8) } ?? [], Array(type.utf8)] {
            appendCell(cell, to: &output)
            output.append(UInt8(ascii: ","))
        }
        output += escaped
        output.append(10)
    }

    /// An apostrophe keeps a spreadsheet from reading a formula, number or date. Semicolons are escaped because some
    /// locales split at them.
    private static func appendCell(_ bytes: [UInt8], to output: inout [UInt8]) {
        guard let first = bytes.first else { return }
        let isText: Bool = String(validating: bytes, as: UTF8.self) != nil
        output.append(quote)
        let isLetter: Bool = (0x61...0x7A).contains(first | 0x20)
        if !isLetter || convertible.contains(bytes.prefix(3).map { $0 | 0x20 }) { output.append(apostrophe) }
        for byte in bytes {
            if byte < 0x20 || byte == 0x7F || byte == 0x5C || byte == 0x3B || byte > 0x7F && !isText {
                output += "\\x".utf8
                withUnsafeBytes(of: byte) { BytesText.hex($0, into: &output) }
            } else {
                if byte == quote { output.append(quote) }
                output.append(byte)
            }
        }
        output.append(quote)
    }

    static func unescape(_ cell: [UInt8]) -> [UInt8] {
        BytesText.parse(cell.first == apostrophe ? Array(cell.dropFirst()) : cell)
    }
}
