public import Keyspace

/// What the operations of one client share: where keys live, the sessions of its writes, and when a map was asked for.
///
/// Times are since any moment that stays the same, except for `wall`, which is Unix milliseconds: sessions end by it.
package struct ClientState: Sendable {
    package var routes = RoutingTable()
    package var watch = MapWatch()
    package var sessions: SessionTable
    /// One attempt is given up, and another node tried, after this long.
    let attemptPatience: Duration
    var jitter: Jitter
    /// `nil`: never.
    private var mapAskedAt: Duration?
    /// When the question for a map ends that is under way; `nil`: nobody asks.
    private var questionEnds: Duration?

    /// Concurrent operations that learn of the same change ask once.
    private static let mapInterval: Duration = .milliseconds(20)
    /// How long somebody who has a map waits for a newer one: it can do without the controller, and must not spend an
    /// operation's time on waiting for it.
    package static let mapPatience: Duration = .milliseconds(300)

    /// - Parameters:
    ///   - sessionLifetime: at most 25 hours, or the servers refuse.
    ///   - seed: of the pauses between attempts.
    package init(attemptPatience: Duration, sessionLifetime: Duration, seed: UInt64) {
        self.attemptPatience = attemptPatience
        sessions = SessionTable(lifetime: sessionLifetime.wholeMilliseconds)
        jitter = Jitter(seed: seed)
        routes.firstReplica = Int(seed >> 48)
    }

    package enum MapWish: Sendable, Equatable {
        /// Ask the controller. It counts as having asked, and whatever comes of it must be told by `questionIsOver`.
        case ask
        /// Somebody asks already: what he hears is for all. Hundreds of operations that begin at once would otherwise ask
        /// hundreds of times, and a slow controller would answer none of them before they ask again.
        case wait
        /// There is a newer one, or it was asked for just now.
        case goOn
    }

    /// What to do for a map above `number` (`nil`: the newest), which is waited for until `end`.
    package mutating func wishForMap(beyond number: UInt64?, until end: Duration, now: Duration) -> MapWish {
        if let number, routes.number > number { return .goOn }
        if !routes.isEmpty, let mapAskedAt, now - mapAskedAt < Self.mapInterval { return .goOn }
        if let questionEnds, now < questionEnds, questionEnds <= end { return .wait }
        (mapAskedAt, questionEnds) = (now, end)
        return .ask
    }

    /// Whether somebody asks who will tell those who wait, and by then.
    package func isAskingForMap(until end: Duration) -> Bool { questionEnds.map { $0 <= end } ?? false }

    package mutating func questionIsOver() { questionEnds = nil }
}

/// What became of a request that was to be sent to a node.
@usableFromInline
package enum AskOutcome: Sendable, Equatable {
    case answered(KvResponse)
    /// It never left this process.
    case notSent
    /// It left, or may have left; no answer came. It may be executed, now or later.
    case lost
    case rejected(Rejection)
}

/// How long an answer is waited for.
@usableFromInline
package struct Patience: Sendable, Equatable {
    /// A node that says nothing for so long, to anybody who waits for it, is given up.
    @usableFromInline package var silence: Duration
    /// The answer is of no use any more.
    @usableFromInline package var end: Duration

    package init(silence: Duration, end: Duration) {
        self.silence = silence
        self.end = end
    }
}
