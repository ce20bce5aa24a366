internal import Bytes
public import RaftLog

/// When a try to bring a shard home came how far.
public struct MoveTimes: Sendable, Equatable, CustomStringConvertible {
    /// In this order; a try that finds a step done already passes over it.
    public enum Mark: Int, Sendable, CaseIterable {
        /// Every member that is counted has a first copy.
        case copied
        /// Little is left: the source is asked to freeze the shard.
        case freezing
        case frozen
        /// A majority has all of it.
        case staged
        /// The log has decided.
        case activated
        /// The controller knows.
        case told
        /// A majority has applied the decision.
        case applied
        /// The source's copy has gone.
        case collected
    }

    let began: Milliseconds
    private var times: [Mark: Milliseconds] = [:]

    init(began: Milliseconds) { self.began = began }

    mutating func note(_ mark: Mark, now: Milliseconds) {
        if times[mark] == nil { times[mark] = now }
    }

    /// It came to nothing, and will come again.
    mutating func forget(_ mark: Mark) { times[mark] = nil }

    /// Milliseconds since the beginning; `nil`: it was passed over, or hasn't come yet.
    public subscript(mark: Mark) -> Milliseconds? { times[mark].map { $0 - min(began, $0) } }

    /// Until its last mark.
    public var took: Milliseconds { times.values.max().map { $0 - min(began, $0) } ?? 0 }

    /// For how long nobody served, as this end knows it: from the moment the source was asked to freeze until the log had
    /// decided. `nil` if an earlier try had the shard frozen.
    public var outage: Milliseconds? {
        guard let freezing = times[.freezing], let activated = times[.activated] else { return nil }
        return activated - min(freezing, activated)
    }

    public var description: String {
        Mark.allCases.compactMap { mark in self[mark].map { "\(mark) \($0)" } }.joined(separator: ", ")
    }
}
