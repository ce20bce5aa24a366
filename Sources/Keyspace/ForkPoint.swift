/// A committed log entry at which a second history of its group may have begun.
package struct ForkPoint: Sendable, Equatable, Codable, LosslessStringConvertible {
    package let index: UInt64
    package let term: UInt64

    package init(index: UInt64, term: UInt64) { (self.index, self.term) = (index, term) }

    package init?(_ description: String) {
        let parts = description.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let index = UInt64(parts[0]), let term = UInt64(parts[1]) else { return nil }
        self.init(index: index, term: term)
    }

    package var description: String { "\(index):\(term)" }

    /// Whether one log can have both entries, with this one first.
    package func precedes(_ other: ForkPoint) -> Bool { index < other.index && term < other.term }
}
