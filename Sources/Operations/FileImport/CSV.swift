/// Parses RFC 4180 rows.
enum CSV {
    struct Cell {
        var bytes: [UInt8] = []
        var isQuoted: Bool = false
        /// A space after the delimiter was skipped.
        var followsSpace: Bool = false

        var hasUnquotedPadding: Bool {
            let noBreakSpace: [UInt8] = [0xC2, 0xA0]
            return !isQuoted
                && (bytes.first == 0x20 || bytes.last == 0x20 || bytes.starts(with: noBreakSpace)
                    || bytes.suffix(2).elementsEqual(noBreakSpace))
        }
    }

    private static let quote: UInt8 = 0x22

    /// - Parameters:
    ///   - skipsSpace: one space after a delimiter belongs to the delimiter.
    ///   - continuation: returns the last line's terminator and the next line, inside a quoted cell.
    static func cells(
        of line: [UInt8], delimiter: UInt8, skipsSpace: Bool, continuation: () throws(ImportError) -> [UInt8]?
    ) throws(ImportError) -> [Cell] {
        var (rest, cells): (ArraySlice<UInt8>, [Cell]) = (line[...], [])
        var total: Int = line.count
        repeat {
            let followsSpace = skipsSpace && !cells.isEmpty && rest.first == 0x20
            if followsSpace { rest.removeFirst() }
            var cell = Cell(isQuoted: rest.first == quote, followsSpace: followsSpace)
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
}
