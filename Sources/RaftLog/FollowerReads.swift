/// A follower's linearizable reads (dissertation, section 6.4).
///
///     queued ──request──> requested ──leader's commit index──> confirmed ──applied──> ready
///
/// One request is in flight at a time. A read never joins a request that has left, whose index might be too old for it.
struct FollowerReads: Sendable {
    private struct Request: Sendable {
        let id: UInt64
        let tokens: [UInt64]
        let term: Term
        let deadline: Milliseconds
        var sendAt: Milliseconds
    }

    private var queued: [UInt64] = []
    private var request: Request?
    private var confirmed: [(position: LogPosition, tokens: [UInt64], deadline: Milliseconds)] = []
    /// Starts at a random number, so that a response to an earlier process matches no request.
    private var lastID: UInt64
    private(set) var count: Int = 0
    /// The leader's time in its latest response.
    private(set) var leaderTime: GroupTime?

    init(seed: UInt64) { lastID = seed }

    var awaitsApply: Bool { !confirmed.isEmpty }

    mutating func add(_ token: UInt64) {
        queued.append(token)
        count += 1
    }

    mutating func confirm(_ id: UInt64, at position: LogPosition, time: GroupTime?, now: Milliseconds) {
        guard let request, request.id == id else { return }
        confirmed.append((position, request.tokens, request.deadline))
        (self.request, leaderTime) = (nil, time)
        leaderTime?.monotonic = now
    }

    /// Sends the next request, and reports the reads that are ready or have failed.
    mutating func advance(
        _ core: inout RaftCore, visible: LogIndex, now: Milliseconds, _ effects: inout ReplicaDriver.Effects
    ) {
        var (ready, failed): ([UInt64], [UInt64]) = ([], [])
        confirmed.removeAll { position, tokens, deadline in
            // By the Log Matching property, the entries before it are the leader's too.
            if core.role == .follower, core.log.term(at: position.index) == position.term {
                core.advanceCommit(to: position.index)
            }
            if position.index <= visible {
                ready += tokens
            } else if now >= deadline || core.isBlocked {
                failed += tokens
            } else {
                return false
            }
            return true
        }
        let leader: ReplicaID? = core.role == .follower ? core.leader : nil
        if leader == nil || request.map({ $0.term != core.term || now >= $0.deadline }) == true {
            failed += (request.take()?.tokens ?? []) + exchange(&queued, with: [])
        }
        if request == nil, !queued.isEmpty {
            lastID &+= 1
            request = Request(
                id: lastID, tokens: exchange(&queued, with: []), term: core.term,
                deadline: now + core.configuration.electionTimeout, sendAt: now)
        }
        if let leader, let due = request, now >= due.sendAt {
            request?.sendAt = now + core.configuration.heartbeatInterval
            var message: Message = core.envelope(.heartbeatReply(round: 0), to: leader)
            message.readIndex = .request(id: due.id)
            core.output.messages.append(message)
        }
        count -= ready.count + failed.count
        effects.readyReads += ready
        effects.failedReads += failed
    }
}

extension ReplicaDriver {
    /// Like `read`, but a follower serves it too. Every member must be able to decode version-3 messages.
    package mutating func readOnAnyReplica(token: UInt64) -> Bool {
        guard core.role == .follower else { return read(token: token) }
        guard core.leader != nil, followerReads.count < configuration.core.pendingReadsMax else { return false }
        followerReads.add(token)
        return true
    }

    /// The time by which confirmed reads judge expiry. A follower uses its leader's clocks, never its own.
    package mutating func readTime(now: Milliseconds) -> GroupTime? {
        core.isLeader ? time(now: now) : followerReads.leaderTime?.advanced(to: now)
    }
}
