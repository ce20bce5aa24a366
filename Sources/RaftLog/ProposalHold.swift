/// Briefly keeps client proposals out of the log, so that a chain of urgent writes does not queue behind their fsyncs.
/// Holds take at most a fifth of the time, however often they are requested.
package struct ProposalHold: Sendable {
    package static let durationMax: Milliseconds = 250
    /// The longest time from the start of a hold until the next one may start.
    package static let periodMax: Milliseconds = (1 + restFactor) * durationMax
    private static let restFactor: Milliseconds = 4

    private var last: Range<Milliseconds> = 0..<0

    package init() {}

    package func isActive(now: Milliseconds) -> Bool { now < last.upperBound }

    /// Does nothing during another hold or soon after it.
    package mutating func begin(for duration: Milliseconds, now: Milliseconds) {
        guard now >= last.upperBound + Self.restFactor * Milliseconds(last.count) else { return }
        last = now..<now + min(duration, Self.durationMax)
    }

    package mutating func end(now: Milliseconds) { last = last.clamped(to: 0..<now) }
}
