internal import FlotillaSystem

/// Numbers as people read them.
package enum Numbers {
    /// Three digits at least, no more than one after the point.
    package static func count(_ value: Double) -> String {
        if value < 10 { return decimal(value, 2) }
        return value < 100 ? decimal(value, 1) : grouped(value)
    }

    package static func microseconds(_ value: Double) -> String {
        value < 100 ? decimal(value, 1) : grouped(value)
    }

    static func mebibytes(_ bytes: UInt64) -> String { decimal(Double(bytes) / Double(1 << 20), 1) }

    package static func percent(_ share: Double) -> String { "\(decimal(share * 100, 1)) %" }

    private static func grouped(_ value: Double) -> String {
        let digits = String(Int(value.rounded()))
        var text = ""
        for (place, digit) in digits.enumerated() {
            if place > 0, (digits.count - place) % 3 == 0 { text += "," }
            text.append(digit)
        }
        return text
    }
}
