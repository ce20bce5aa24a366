import ArgumentParser
internal import Bytes

/// Parses the durations and sizes of options: `@Option(transform: Units.seconds)`. A bare number has the unit that the
/// function names. The caller checks the range.
package enum Units {
    /// "ms" precedes "m", because the first match wins.
    private static let secondsPerUnit: KeyValuePairs<String, Double> = [
        "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9, "d": 86_400, "h": 3_600, "m": 60, "s": 1,
    ]

    @Sendable package static func seconds(_ text: String) throws -> Double {
        if let number = Double(text) { return number }
        var rest = text[...]
        var total = 0.0
        repeat {
            guard let amount = takeNumber(from: &rest),
                let (unit, factor) = secondsPerUnit.first(where: { rest.hasPrefix($0.key) })
            else { throw ValidationError("write a duration such as 500ms, 5s, 10m, 1h30m or 7d") }
            total += amount * factor
            rest = rest.dropFirst(unit.count)
        } while !rest.isEmpty
        return total
    }

    @Sendable package static func wholeSeconds(_ text: String) throws -> Int {
        try Int(text) ?? whole(seconds(text), of: "seconds")
    }

    @Sendable package static func milliseconds(_ text: String) throws -> Int {
        try Int(text) ?? whole(Double(text) ?? seconds(text) * 1_000, of: "milliseconds")
    }

    @Sendable package static func bytes(_ text: String) throws -> Int {
        try Int(text) ?? whole(Double(text) ?? size(text), of: "bytes")
    }

    @Sendable package static func mebibytes(_ text: String) throws -> Int {
        try Int(text) ?? whole(Double(text) ?? size(text) / 0x1p20, of: "MiB")
    }

    private static func size(_ text: String) throws -> Double {
        guard let bytes = byteSize(text) else {
            throw ValidationError("write a size in B, KiB, MiB, GiB or TiB, such as 512MiB or 1GiB")
        }
        return bytes
    }

    private static func takeNumber(from text: inout Substring) -> Double? {
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        text = text.dropFirst(digits.count)
        return Double(digits)
    }

    /// Tolerates the rounding error of a product such as 1.1 × 1,000.
    private static func whole(_ value: Double, of unit: String) throws -> Int {
        guard let number = Int(exactly: value.rounded()) else { throw ValidationError("it is out of range") }
        guard abs(value - value.rounded()) <= abs(value) * 1e-12 else {
            throw ValidationError("it must be a whole number of \(unit)")
        }
        return number
    }
}
