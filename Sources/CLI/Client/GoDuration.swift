import ArgumentParser
import FlotillaCommandSupport

/// A duration such as "5s", "1m30s" or "250ms". A bare number means seconds.
package struct GoDuration: ExpressibleByArgument, Equatable {
    package var value: Duration

    package init(_ value: Duration) { self.value = value }

    package init?(argument: String) {
        guard let seconds = try? Units.seconds(argument), (0..<1e9).contains(seconds) else { return nil }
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
