internal import Bytes
package import RaftLog

/// Requests of one kind that wait for those before them: callers are then served in few large batches, each with its messages
/// and syncs, instead of many small ones (decision 0033).
///
/// Proposals wait for entries of the log, reads for rounds in which the leader is confirmed.
package struct Gathering<Request: Sendable>: Sendable {
    /// In milliseconds. Where an answer takes longer, nobody waits: a member may be an ocean away.
    package static var timeMax: Milliseconds { 5 }
    package static var countMax: Int { 96 }

    private var requests: [Request] = []
    private var lastTaken: Milliseconds = 0
    /// An entry or a round that shows how long one takes, and when it was begun.
    private var watched: (number: UInt64, since: Milliseconds)?
    private var isFar = false

    package init() {}

    package mutating func add(_ request: Request) { requests.append(request) }

    /// Appends those whose turn has come.
    ///
    /// - Parameters:
    ///   - done: the entries that are committed, or the rounds that are confirmed, end with this one; `nil`: this replica
    ///     doesn't lead, and refuses requests at once.
    ///   - begun: the last one that there is.
    package mutating func take(done: UInt64?, begun: UInt64, now: Milliseconds, into taken: inout [Request]) {
        if let (number, since) = watched, done.map({ $0 >= number }) ?? true {
            if done != nil { isFar = now > since + Self.timeMax }
            watched = nil
        }
        guard !requests.isEmpty else { return }
        let isUnderWay = done.map { $0 < begun } ?? false
        if isUnderWay, !isFar, requests.count < Self.countMax, now < lastTaken + Self.timeMax { return }
        lastTaken = now
        if watched == nil { watched = (begun + 1, now) }
        taken += requests
        requests.recycle()
    }
}
