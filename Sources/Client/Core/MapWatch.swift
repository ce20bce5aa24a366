/// Whether a client waits at the controller for the next map, so that it knows a shard's new place before it asks the old one.
///
/// A command that does one thing doesn't, nor a client that nobody uses: they hear of it from whomever they ask.
package struct MapWatch: Sendable {
    /// How long one question waits for news.
    package static let wait: Duration = .seconds(2)

    /// Before the next question. After news only so that a join of hundreds of shards isn't hundreds of maps for each client; long
    /// where the controller has too many waiting, or can't be had.
    package static func rest(afterNews isNews: Bool, waited: Duration) -> Duration {
        isNews || waited >= .milliseconds(250) ? .milliseconds(50) : .seconds(10)
    }

    private static let lifeMin: Duration = .seconds(1)
    private static let idleMax: Duration = .seconds(60)

    private var firstUse: Duration?
    private var lastUse = Duration.zero
    private var isOn = false

    package init() {}

    /// An operation begins. True: so does the watch.
    package mutating func used(now: Duration) -> Bool {
        lastUse = now
        guard !isOn else { return false }
        let first = firstUse ?? now
        (firstUse, isOn) = (first, now - first >= Self.lifeMin)
        return isOn
    }

    /// Before each question.
    package mutating func goesOn(now: Duration) -> Bool {
        if now - lastUse >= Self.idleMax { self = MapWatch() }
        return isOn
    }
}
