/// Recognizes a spreadsheet's totals row: the last record, if it is named like a total and sums the earlier values.
package struct TotalsRow {
    private static let names: Set<String> = ["total", "totals", "grand total", "subtotal", "sum"]
    private static let cellBytesMax: Int = 40

    private var sum: Double = 0
    private var summands: Int = 0
    /// The key of the latest record, if that is a totals row.
    package private(set) var key: String?

    package init() {}

    package mutating func add(key: [UInt8], value: [UInt8]) {
        self.key = nil
        guard value.count <= Self.cellBytesMax, let (number, unit) = Self.number(value) else { return }
        // A spreadsheet rounds each cell for display.
        if summands > 0, key.count <= Self.cellBytesMax, abs(number - sum) <= unit / 2 * Double(summands + 1) {
            let name = String(decoding: key, as: UTF8.self)
            let words = name.lowercased().split { !$0.isLetter && !$0.isNumber }.joined(separator: " ")
            if Self.names.contains(words) { self.key = name }
        }
        (sum, summands) = (sum + number, summands + 1)
    }

    /// Reads forms such as `1200`, `$1,200.50` and `-1.200,5 €`. `unit` is the last decimal place, or 0 for an integer.
    private static func number(_ cell: [UInt8]) -> (number: Double, unit: Double)? {
        var (number, digits, isNegative) = (0.0, 0, false)
        var separator: (byte: UInt8, digitsBefore: Int, isMixed: Bool)?
        for byte in cell {
            switch Unicode.Scalar(byte) {
            case "0"..."9": (number, digits) = (number * 10 + Double(byte - UInt8(ascii: "0")), digits + 1)
            case ".", ",": separator = (byte, digits, separator.map { $0.byte != byte } ?? (number == 0))
            case "-" where digits == 0: isNegative = true
            case " ", "$", "%", "'", "\u{80}"...: continue
            default: return nil
            }
        }
        guard digits > 0 else { return nil }
        var unit = 0.0
        // A separator before three digits groups thousands, unless it follows a zero or the other separator.
        if let separator, case let places = digits - separator.digitsBefore, places != 3 || separator.isMixed {
            unit = (0..<places).reduce(1.0) { unit, _ in unit / 10 }
            number *= unit
        }
        return (isNegative ? -number : number, unit)
    }
}
