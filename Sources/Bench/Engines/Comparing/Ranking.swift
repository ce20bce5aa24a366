/// A measured value, and its lowest and highest round.
package struct Estimate: Sendable, Encodable, Equatable {
    /// Values this close tie even without any spread, as sizes have none.
    private static let tolerance: Double = 0.02

    package var value: Double
    package var min: Double
    package var max: Double

    package init(_ value: Double, rounds: [Double] = []) {
        self.value = value
        min = rounds.reduce(value, Swift.min)
        max = rounds.reduce(value, Swift.max)
    }

    /// Half of the range, as a share of the value.
    var spread: Double { value > 0 ? (max - min) / 2 / value : 0 }

    /// Whether the ranges of the rounds overlap, or the values are nearly equal.
    func ties(with other: Estimate) -> Bool {
        (min <= other.max && other.min <= max)
            || abs(value - other.value) <= Self.tolerance * Swift.max(value, other.value)
    }
}

/// Decides which engine is best by one measure.
package struct Ranking: Sendable, Encodable, Equatable {
    package struct Entry: Sendable, Encodable, Equatable {
        var engine: String
        var estimate: Estimate

        package init(_ engine: String, _ estimate: Estimate) { (self.engine, self.estimate) = (engine, estimate) }
    }

    /// Best first.
    let entries: [Entry]
    /// The leader and the next engines that tie with it. A wide spread does not lift an engine past a better one.
    package let best: [String]
    /// The best engine that does not tie with the leader.
    package let runnerUp: String?
    /// The larger of the leader's and the runner-up's values, divided by the smaller.
    package let factor: Double?

    /// Returns `nil` without entries, or if one has no positive value, as on a kernel without I/O accounting.
    package init?(_ unsorted: [Entry], higherIsBetter: Bool) {
        entries = unsorted.sorted {
            higherIsBetter ? $0.estimate.value > $1.estimate.value : $0.estimate.value < $1.estimate.value
        }
        guard let leader = entries.first?.estimate, entries.allSatisfy({ $0.estimate.value > 0 }) else { return nil }
        best = entries.prefix { $0.estimate.ties(with: leader) }.map(\.engine)
        let next = entries.first { !$0.estimate.ties(with: leader) }
        runnerUp = next?.engine
        factor = next.map { max($0.estimate.value, leader.value) / min($0.estimate.value, leader.value) }
    }
}
