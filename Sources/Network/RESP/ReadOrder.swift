/// Keeps the concurrent reads of one connection in order.
///
/// A replica evaluates reads in the order of submission, but one may be postponed: it waits for a key to expire, or is
/// forwarded. The reads behind it have then seen an older state. Their results are discarded and they run again. The
/// oldest read is never discarded for this reason, so each round makes progress.
package struct ReadOrder: Sendable {
    /// Command numbers of the current round, in ascending order.
    private var round: ArraySlice<Int> = []
    private var inFlight: Int = 0
    /// A read was postponed, so the later results of this round may be stale.
    private var isOvertaken: Bool = false
    /// A result was discarded or will be. No new read may start before `takeRepeats` has returned the old ones.
    package private(set) var isBlocked: Bool = false

    package init() {}

    package mutating func start(_ number: Int) {
        round.append(number)
        inFlight += 1
    }

    /// Returns whether the result may be sent. If not, `takeRepeats` returns the read later.
    ///
    /// - Parameters:
    ///   - wasOvertaken: the evaluation of a later read began before this one finished.
    ///   - isUsable: false if the caller wants to repeat this read in any case.
    package mutating func finish(_ number: Int, wasOvertaken: Bool, isUsable: Bool = true) -> Bool {
        inFlight -= 1
        guard isUsable, !isOvertaken, round.first == number else {
            isBlocked = true
            return false
        }
        round.removeFirst()
        if round.isEmpty {
            round = []
        } else if wasOvertaken {
            (isOvertaken, isBlocked) = (true, true)
        }
        return true
    }

    /// The reads to start again, in order. Empty until every read of the round has finished.
    package mutating func takeRepeats() -> ArraySlice<Int> {
        guard isBlocked, inFlight == 0 else { return [] }
        defer { self = ReadOrder() }
        return round
    }
}
