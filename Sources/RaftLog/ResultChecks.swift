/// A hash of an entry's index and result, from `ApplyContext.recordResult`.
package typealias ResultDigest = (index: LogIndex, digest: UInt64)

/// Confirms that a quorum of voters got the same results from committed entries as this replica.
///
///     check ──request──> each voter applies the entries ──sum of its digests──> confirmed, outvoted or timed out
///
/// A check needs no leadership, so it survives a transfer.
struct ResultChecks: Sendable {
    private struct Check: Sendable {
        let (id, token): (UInt64, UInt64)
        let after: LogIndex
        let through: LogPosition
        let deadline: Milliseconds
        var sendAt: Milliseconds = 0
        var responses: [ReplicaID: UInt64?] = [:]
    }

    private struct Request: Sendable {
        let (peer, id): (ReplicaID, UInt64)
        let after: LogIndex
        let through: LogPosition
        let deadline: Milliseconds
    }

    private static let historyMax: Int = 1 << 16
    private static let requestsMax: Int = 1_024
    /// In election timeouts.
    private static let timeout: Milliseconds = 3

    private var history: [ResultDigest] = []
    /// The history is complete after this index.
    private var floor: LogIndex
    private var checks: [Check] = []
    /// Requests of other replicas for entries that are not applied here yet.
    private var requests: [Request] = []
    /// Starts at a random number, so that a response to an earlier process matches no check.
    private var lastID: UInt64

    init(applied: LogIndex, seed: UInt64) { (floor, lastID) = (applied, seed) }

    var isIdle: Bool { checks.isEmpty && requests.isEmpty }

    mutating func record(_ results: [ResultDigest]) {
        history += results
        if history.count > Self.historyMax { forget(through: history[history.count / 2].index) }
    }

    mutating func forget(through index: LogIndex) {
        floor = max(floor, index)
        history.removeAll { $0.index <= index }
    }

    private func digest(after: LogIndex, through: LogIndex) -> UInt64? {
        guard after >= floor else { return nil }
        return history.reversed().prefix { $0.index > after }.reduce(0) { $1.index <= through ? $0 &+ $1.digest : $0 }
    }

    private static func deadline(_ core: borrowing RaftCore, _ now: Milliseconds) -> Milliseconds {
        now + timeout * core.configuration.electionTimeout
    }

    mutating func begin(token: UInt64, after: LogIndex, through: LogIndex, _ core: RaftCore, now: Milliseconds) {
        lastID &+= 1
        let position = LogPosition(index: through, term: core.log.term(at: through) ?? 0)
        checks.append(
            Check(id: lastID, token: token, after: after, through: position, deadline: Self.deadline(core, now)))
    }

    mutating func receive(_ message: ResultMessage, from peer: ReplicaID, _ core: RaftCore, now: Milliseconds) {
        switch message {
        case .request(let id, let after, let through):
            guard requests.count < Self.requestsMax, !requests.contains(where: { $0.id == id }) else { return }
            requests.append(
                Request(peer: peer, id: id, after: after, through: through, deadline: Self.deadline(core, now)))
        case .response(let id, let digest):
            if let index = checks.firstIndex(where: { $0.id == id }) { checks[index].responses[peer] = .some(digest) }
        }
    }

    mutating func advance(
        _ core: inout RaftCore, visible: LogIndex, now: Milliseconds, _ effects: inout ReplicaDriver.Effects
    ) {
        for request in exchange(&requests, with: []) where now < request.deadline {
            let through = request.through
            guard through.index > visible else {
                let digest = digest(after: request.after, through: through.index)
                core.send(.response(id: request.id, digest: digest), to: request.peer)
                continue
            }
            // By the Log Matching property, the entries before it are the sender's too.
            if core.role == .follower, core.log.term(at: through.index) == through.term {
                core.advanceCommit(to: through.index)
            }
            requests.append(request)
        }
        for var check in exchange(&checks, with: []) {
            if check.responses[core.id] == nil, check.through.index <= visible {
                check.responses[core.id] = .some(digest(after: check.after, through: check.through.index))
            }
            if Self.decide(check, core.membership, own: core.id, now: now, &effects) { continue }
            if now >= check.sendAt {
                check.sendAt = now + core.configuration.heartbeatInterval
                for peer in core.membership.voters where peer != core.id && check.responses[peer] == nil {
                    core.send(.request(id: check.id, after: check.after, through: check.through), to: peer)
                }
            }
            checks.append(check)
        }
    }

    /// Returns false if the check needs more responses.
    private static func decide(
        _ check: Check, _ membership: Membership, own id: ReplicaID, now: Milliseconds,
        _ effects: inout ReplicaDriver.Effects
    ) -> Bool {
        var hasFailed = now >= check.deadline
        if let own = check.responses[id] {
            let responses = membership.voters.compactMap { check.responses[$0] }
            let (equal, spare) = (
                responses.count { $0 != nil && $0 == own }, membership.voters.count - membership.quorum
            )
            guard equal < membership.quorum else {
                effects.readyReads.append(check.token)
                return true
            }
            if responses.count - equal > spare { hasFailed = true }
            if own != nil, responses.count(where: { $0 != nil && $0 != own }) > spare { effects.isOutvoted = true }
        }
        if hasFailed { effects.failedReads.append(check.token) }
        return hasFailed
    }
}

extension RaftCore {
    fileprivate mutating func send(_ attachment: ResultMessage, to peer: ReplicaID) {
        var message = envelope(.heartbeatReply(round: 0), to: peer)
        message.resultCheck = attachment
        output.messages.append(message)
    }
}
