/// Power series that use only correctly rounded IEEE 754 operations, so every host computes the same bits.
///
/// The results reach stored rows. Changing a term or the order of operations needs a cluster version.
package enum Trigonometry {
    private static let sineTerms: Int = 12
    private static let arcsineTermsMax: Int = 30

    /// - Parameter angle: in radians, from -π to π.
    package static func sine(_ angle: Double) -> Double {
        let reduced = min(angle.magnitude, .pi - angle.magnitude)
        var factor = 1.0
        for term in (1...sineTerms).reversed() {
            factor = 1 - factor * (reduced * reduced / Double(2 * term * (2 * term + 1)))
        }
        return angle < 0 ? -reduced * factor : reduced * factor
    }

    /// - Parameter angle: in radians, from -π to π.
    package static func cosine(_ angle: Double) -> Double { sine(.pi / 2 - angle.magnitude) }

    /// - Parameter value: not negative. A value above 1 counts as 1.
    package static func arcsine(_ value: Double) -> Double {
        // The series converges slowly near 1.
        if value > 0.5 { return .pi / 2 - 2 * arcsine((max(0, 1 - value) / 2).squareRoot()) }
        var (power, tail) = (value, 0.0)
        for term in 1...arcsineTermsMax {
            power *= value * value * Double(2 * term - 1) / Double(2 * term)
            let sum = tail + power / Double(2 * term + 1)
            if sum == tail { break }
            tail = sum
        }
        return value + tail
    }
}
