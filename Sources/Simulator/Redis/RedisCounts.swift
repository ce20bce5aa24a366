/// The paths that the Redis clients of a run have reached.
package struct RedisCounts: Sendable, Codable {
    package enum Event: String, CaseIterable {
        case replies, refusals, batches, scripts
        case unknown = "unknown outcomes"
        case forwarded = "forwarded requests"
        case retries = "deduplicated retries"
        case cutBatches = "cut batches"
        case followerReads = "follower reads"
        case conflicts = "script conflicts"
        case wakeups = "served after blocking"
        case tooNew = "commands newer than the cluster"
        case closes = "closed connections"
        /// Known limit: the element of a blocking pop is lost if its client or node is gone before the reply.
        case undelivered = "undelivered elements"
        /// Known limit: a session does not keep the large result of a string command.
        case forgotten = "forgotten results"
    }

    private var counts: [String: Int] = [:]

    package subscript(event: Event) -> Int {
        get { counts[event.rawValue] ?? 0 }
        set { counts[event.rawValue] = newValue }
    }

    mutating func add(_ other: RedisCounts) { counts.merge(other.counts, uniquingKeysWith: +) }

    var summary: String {
        counts.isEmpty ? "" : "; Redis: " + Event.allCases.map { "\(self[$0]) \($0.rawValue)" }.joined(separator: ", ")
    }
}
