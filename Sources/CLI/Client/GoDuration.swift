import ArgumentParser

/// A duration as Go writes it: numbers with units one after another, as in "5s", "1m30s", "250ms".
package struct GoDuration: ExpressibleByArgument, Equatable {
    package var value: Duration

    package init(_ value: Duration) { self.value = value }

    package init?(argument: String) {
        // Longer units first: "ms" is no "m".
        let units: [(String, Double)] = [
            ("ms", 1e-3), ("us", 1e-6), ("µs", 1e-6), ("ns", 1e-9), ("h", 3600), ("m", 60), ("s", 1),
        ]
        var rest = argument[...]
        var seconds = 0.0
        while !rest.isEmpty {
            let number = rest.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
            rest = rest.dropFirst(number.count)
            guard let amount = Double(number), let (unit, factor) = units.first(where: { rest.hasPrefix($0.0) }) else {
                return nil
            }
            seconds += amount * factor
            rest = rest.dropFirst(unit.count)
        }
        guard !argument.isEmpty, seconds.isFinite, seconds < 1e9 else { return nil }
        value = .seconds(seconds)
    }

    package var defaultValueDescription: String {
        let (seconds, attoseconds) = value.components
        return attoseconds == 0 ? "\(seconds)s" : "\(Int(value / .milliseconds(1)))ms"
    }
}

extension Duration {
    /// Rounded down; what is negative is none.
    package var milliseconds: UInt64 { UInt64(max(0, self / .milliseconds(1))) }
}
