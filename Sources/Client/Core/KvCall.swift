internal import Bytes
package import Keyspace

/// One operation on keys, from the moment it was asked for until it has a result or no more time, in as many attempts as
/// it takes: whom to ask, when to ask the controller for a newer map, how long to wait in between, and what can be said
/// at the end.
///
/// Every input answers with the next `Step`. The caller carries it out, and says what came of it:
///
///     begin ──> ask ──> heard     askMap, awaitMap ──> mapArrived, mapMissing
///               openSession ──> opened     wait ──> woken           done, failed: over
///
/// A write may be executed as soon as one of its attempts was lost: no refusal after that proves that it wasn't, since
/// the lost one may still be on its way. It then ends with an answer of its session, or as `outcomeUnknown`.
package struct KvCall: Sendable {
    package enum Subject: Sendable {
        case key([UInt8])
        case shard(ShardID)
    }

    /// What to send to whom.
    package struct Ask: Sendable, Equatable {
        package var address: String
        package var group: GroupID
        /// The number of the map by which the group was chosen.
        package var config: UInt64
        /// The map's cluster, as requests say it.
        package var cluster: UInt64 = 0
        /// Of a write.
        package var stamp: SessionStamp?
        package var patience: Patience
        package var isFollowerRead: Bool = false
    }

    package enum Step: Sendable, Equatable {
        case ask(Ask)
        /// The controller's newest map.
        case askMap(until: Duration)
        /// What another operation hears, which has been told `askMap`.
        case awaitMap(until: Duration)
        /// 16 random bytes, for a session.
        case openSession
        case wait(until: Duration)
        case done(KvResponse.Result)
        case failed(CallFailure)
    }

    private enum Phase {
        case new, asking(Ask), opening, waiting, over
        /// - Parameters:
        ///   - pause: what follows; `nil`: it's the first map, without which nothing can be asked.
        ///   - isAsker: otherwise it waits for what another one hears.
        case askingForMap(pause: Duration?, isAsker: Bool)
    }

    /// `KvResponse.version`, once the call is done.
    package private(set) var version: UInt64 = 0
    /// For a forwarded request: returns true once its original caller is gone, or may have given up.
    package var isAbandoned: (@Sendable () -> Bool)?
    /// While it returns true, `isAbandoned` may change its answer, so the call waits instead of ending.
    package var isUndecided: (@Sendable () -> Bool)?
    /// The session belongs to the original caller, so errors about it are results.
    package var relaysSessionErrors: Bool = false
    /// The original caller of a forwarded request.
    package var onBehalfOf: String?
    /// Whose session a forwarded write has.
    package var sessionOrigin: UInt32?
    /// The first attempt of a read may go to any replica. Retries go to the leader.
    package var allowsFollower: Bool = false
    /// The request scans several shards. If a group cannot serve them together, its error is the result.
    package var hasShardList: Bool = false

    private let subject: Subject
    private let isWrite: Bool
    /// An attempt without an answer may have done something.
    private let changes: Bool
    private let deadline: Duration
    /// Replaces the deadline once an attempt may have been executed.
    package var resolutionDeadline: Duration?
    /// An attempt may outlast the deadline by this time while its node keeps responding.
    var attemptExtension: Duration = .zero
    private var end: Duration { mayHaveRun ? resolutionDeadline ?? deadline : deadline }
    private var mustResolve: Bool { mayHaveRun && resolutionDeadline != nil }
    private var phase = Phase.new
    /// This machine's time, in Unix milliseconds, when the operation began.
    private var wallAtStart: UInt64 = 0
    private var start: Duration = .zero
    private var chase = LeaderChase()
    private var handshakes: HandshakeFailures = HandshakeFailures()
    private var write: SessionTable.Write?
    private var renewals = 0
    /// Attempts without a result, in this session.
    private var failures = 0
    private var promptHints = 0
    /// An attempt was lost, or its fate is unknown to the server that had it.
    private var mayHaveRun = false
    /// Since when somebody was asked and nobody has answered, or a map was asked for because of that.
    private var silentSince: Duration?
    private var reason = "the request timed out"

    private static let renewalsMax = 3
    /// So many hints are followed at once; later ones after a pause, since two nodes may point at each other.
    private static let promptHintsMax = 3
    /// After so many failures a map is asked for: a group may have moved as a whole while its nodes can't be reached.
    private static let failuresPerMap = 8
    /// And after so long without any answer: where each attempt takes its time, the deadline may come before the eighth.
    private static let silencePerMap: Duration = .seconds(3)
    /// Longer wishes of servers are cut: who waits must not depend on what anybody says.
    private static let retryAfterMax: Duration = .seconds(1)
    /// An attempt that can't last so long would only leave its outcome unknown.
    private static let attemptMinUsual: Duration = .milliseconds(250)
    private static let withoutGroup: Duration = .milliseconds(50)
    private static let undecidedPause: Duration = .milliseconds(50)
    private static let noMap = "the controller has no shard map yet"

    /// - Parameters:
    ///   - isWrite: it has a stamp of its session, so that a retry executes once.
    ///   - changes: an attempt without an answer may have done something all the same; `nil`: as a write does.
    ///   - end: when the operation fails at the latest.
    package init(_ subject: Subject, isWrite: Bool, changes: Bool? = nil, end: Duration) {
        self.subject = subject
        self.isWrite = isWrite
        self.changes = changes ?? isWrite
        deadline = end
    }

    // MARK: - Inputs

    /// - Parameter wall: this machine's time, in Unix milliseconds.
    package mutating func begin(_ state: inout ClientState, now: Duration, wall: UInt64) -> Step {
        invariant(isNew, "an operation begins twice")
        (start, wallAtStart) = (now, wall)
        return proceed(&state, now)
    }

    /// What came of an `ask`.
    package mutating func heard(_ outcome: AskOutcome, _ state: inout ClientState, now: Duration) -> Step {
        guard case .asking(let ask) = phase else {
            invariantFailure("unexpected response with no pending request: \(outcome)")
        }
        if ask.isFollowerRead { state.routes.noteFollowerRead(outcome, at: ask.address, now: now) }
        switch outcome {
        case .answered(let response):
            silentSince = nil
            if case .failed(let error) = response.result { return refused(error, by: ask, &state, now) }
            if !ask.isFollowerRead { state.routes.leads(ask.address, in: ask.group) }
            version = response.version
            return finish(.done(response.result), &state)
        case .lost:
            mayHaveRun = true
            reason = "\(ask.address) doesn't answer"
        case .notSent: reason = "\(ask.address) can't be reached"
        case .rejected(.denied(let message, let wasAccepted)):
            if wasAccepted { mayHaveRun = true }
            return refusedForGood(.failedPrecondition, message, &state)
        case .rejected(.handshake(let message)):
            reason = message
            handshakes.failed(at: ask.address, message)
        }
        denies(ask, hint: "", &state)
        let isLong = silentSince.map { now >= $0 + Self.silencePerMap } ?? false
        if isLong { silentSince = now }
        return again(after: backoff, mapBeyond: isLong ? .some(nil) : nil, &state, now)
    }

    /// What came of `askMap` or `awaitMap`.
    package mutating func mapArrived(_ map: ShardMap, _ state: inout ClientState, now: Duration) -> Step {
        if case .askingForMap(_, isAsker: true) = phase { state.questionIsOver() }
        state.routes.adopt(map)
        if case .askingForMap(nil, _) = phase, state.routes.isEmpty {
            reason = Self.noMap
            return pause(Self.withoutGroup, &state, now)
        }
        return afterMap(&state, now)
    }

    /// The controller has not answered `askMap`, or whoever was waited for has not heard anything.
    package mutating func mapMissing(_ failure: CallFailure, _ state: inout ClientState, now: Duration) -> Step {
        guard case .askingForMap(let pause, let isAsker) = phase else { return afterMap(&state, now) }
        if isAsker { state.questionIsOver() }
        guard pause == nil, state.routes.isEmpty else { return afterMap(&state, now) }
        // The other one's time was over, or he was cancelled.
        if !isAsker, failure.code == .unavailable, now < end { return proceed(&state, now) }
        return finish(.failed(failure), &state)
    }

    /// What came of `openSession`.
    package mutating func opened(_ token: [UInt8], _ state: inout ClientState, now: Duration) -> Step {
        guard case .opening = phase else { invariantFailure("unexpected session token") }
        guard let shard = shard(state.routes) else { return proceed(&state, now) }
        write = state.sessions.open(token, in: shard, wall: wall(now))
        return proceed(&state, now)
    }

    /// The time of a `wait` has come.
    package mutating func woken(_ state: inout ClientState, now: Duration) -> Step {
        guard case .waiting = phase else { invariantFailure("unexpected retry timer") }
        return proceed(&state, now)
    }

    /// The caller wants no result any more. To be said instead of `woken`, or of what came of `awaitMap`: a request that has
    /// left is waited for.
    package mutating func cancelled(_ state: inout ClientState) -> Step {
        reason = "the operation was cancelled; \(reason)"
        return giveUp(&state)
    }

    // MARK: - Steps

    private mutating func proceed(_ state: inout ClientState, _ now: Duration) -> Step {
        guard now < end else { return giveUp(&state) }
        if !mustResolve, isAbandoned?() == true {
            reason = "retries have ended, because this host was paused or the client has given up"
            let isFinal = isUndecided?() != true && isAbandoned?() == true
            return isFinal ? giveUp(&state) : pause(Self.undecidedPause, &state, now)
        }
        guard let shard = shard(state.routes) else {
            return wantMap(beyond: nil, until: end, pause: nil, &state, now) ?? pause(Self.withoutGroup, &state, now)
        }
        if isWrite, write == nil {
            write = state.sessions.begin(in: shard, wall: wall(now))
            guard write != nil else {
                phase = .opening
                return .openSession
            }
        }
        let round: Int = chase.rounds
        let replica: String? =
            exchange(&allowsFollower, with: false) && !changes ? state.routes.replica(of: shard, now: now) : nil
        guard let group = state.routes.group(of: shard), let address = replica ?? node(of: group, &state) else {
            reason = "no group serves the key's shard yet; join one with `controller join`"
            return again(after: Self.withoutGroup, mapBeyond: .some(nil), &state, now)
        }
        if chase.rounds > round, let message: String = handshakes.endRound() {
            return refusedForGood(.failedPrecondition, message, &state)
        }
        let ask = Ask(
            address: address, group: group, config: state.routes.number, cluster: state.routes.cluster,
            stamp: write.map { state.sessions.stamp($0) },
            patience: Patience(silence: state.attemptPatience, end: end + attemptExtension),
            isFollowerRead: replica != nil)
        phase = .asking(ask)
        silentSince = silentSince ?? now
        return .ask(ask)
    }

    /// The next of the round, or the first of another one; `nil`: the map knows no node of the group.
    private mutating func node(of group: GroupID, _ state: inout ClientState) -> String? {
        if let address = state.routes.node(of: group, chase) { return address }
        chase.startRound()
        return state.routes.node(of: group, chase)
    }

    private mutating func refused(
        _ error: KvError, by ask: Ask, _ state: inout ClientState, _ now: Duration
    ) -> Step {
        if hasShardList, error.refusesShardList { return finish(.done(.failed(error)), &state) }
        reason = error.message
        handshakes.responded(leader: error.leader)
        let wish = min(Self.retryAfterMax, .milliseconds(Int64(error.retryAfterMilliseconds)))
        switch error.code {
        case .invalidArgument: return refusedForGood(.invalidArgument, error.message, &state)
        case .failedPrecondition where error.denial != nil:
            return refusedForGood(.failedPrecondition, error.message, &state)
        case .noSpace where mustResolve: return again(after: backoff, &state, now)
        case .noSpace: return refusedForGood(.noSpace, error.message, &state)
        case .internal: return refusedForGood(.internal, error.message, &state)
        case .sessionExpired where relaysSessionErrors && !mayHaveRun, .answerForgotten where relaysSessionErrors:
            return finish(.done(.failed(error)), &state)
        case .sessionExpired: return sessionExpired(error, &state, now)
        case .notLeader:
            denies(ask, hint: error.leader, &state)
            let isPrompt = !error.leader.isEmpty && promptHints < Self.promptHintsMax
            if isPrompt { promptHints += 1 }
            return again(after: isPrompt ? .zero : backoff, &state, now)
        case .wrongGroup:
            if let shard = shard(state.routes) {
                if let owner = error.owner, state.routes.movedTo(owner, shard) {
                    // Epochs only grow, so this doesn't go on for ever.
                    (failures, promptHints) = (0, 0)
                    return proceed(&state, now)
                }
                state.routes.deniesToServe(ask.group, shard)
            }
            return again(after: max(backoff, wish), mapBeyond: .some(ask.config), &state, now)
        case .busy:
            let isOutdated = error.config > ask.config
            return again(after: max(backoff, wish), mapBeyond: isOutdated ? .some(ask.config) : nil, &state, now)
        case .answerForgotten: return finish(.failed(CallFailure(.outcomeUnknown, error.message)), &state)
        case .outcomeUnknown:
            mayHaveRun = true
            return again(after: backoff, &state, now)
        case .unknown, .copyDiffers:
            // Whoever says what this program doesn't know may have executed it.
            mayHaveRun = true
            denies(ask, hint: "", &state)
            return again(after: backoff, &state, now)
        case .noLeader, .unavailable, .notFound, .failedPrecondition:
            denies(ask, hint: "", &state)
            return again(after: backoff, &state, now)
        }
    }

    /// Nobody else would say otherwise, so it isn't tried again.
    private mutating func refusedForGood(
        _ code: CallFailure.Code, _ message: String, _ state: inout ClientState
    ) -> Step {
        guard changes, mayHaveRun else { return finish(.failed(CallFailure(code, message)), &state) }
        let sentence = "the write may or may not have been executed; last error: \(message)"
        return finish(.failed(CallFailure(.outcomeUnknown, sentence)), &state)
    }

    /// The session doesn't fit the shard's time. If no attempt was lost, nothing was done in it, and another session is
    /// no second execution.
    private mutating func sessionExpired(_ error: KvError, _ state: inout ClientState, _ now: Duration) -> Step {
        // Whoever numbers writes by themselves may have sent this one before.
        if changes, mayHaveRun || !isWrite {
            let sentence = "the session expired before the write was acknowledged"
            return finish(.failed(CallFailure(.outcomeUnknown, sentence)), &state)
        }
        guard let write, error.logTime > 0 else {
            let sentence =
                """
                the session has expired by the group's clock, and nothing was done; check the clocks of this \
                machine and the group
                """
            return finish(.failed(CallFailure(.unavailable, sentence)), &state)
        }
        guard renewals < Self.renewalsMax else {
            return finish(.failed(CallFailure(.unavailable, error.message)), &state)
        }
        invariant(
            !(changes && mayHaveRun),
            "a write that may have been executed gets another session, after \(renewals) others")
        renewals += 1
        failures = 0
        state.sessions.follow(error.logTime, refusing: write, wall: wall(now))
        state.sessions.finish(write)
        self.write = nil
        return proceed(&state, now)
    }

    /// Counts a failure, asks for a map if one may help, and pauses.
    ///
    /// - Parameter number: a map above this one is wanted, or any newer one (`.some(nil)`).
    private mutating func again(
        after pause: Duration, mapBeyond number: UInt64?? = nil, _ state: inout ClientState, _ now: Duration
    ) -> Step {
        failures += 1
        var wanted = number
        if failures % Self.failuresPerMap == 0 { wanted = .some(nil) }
        if let wanted, now < end,
            let step = wantMap(
                beyond: wanted, until: min(end, now + ClientState.mapPatience), pause: pause, &state, now)
        {
            return step
        }
        return self.pause(pause, &state, now)
    }

    /// `nil`: there is no need to ask.
    private mutating func wantMap(
        beyond number: UInt64?, until: Duration, pause: Duration?, _ state: inout ClientState, _ now: Duration
    ) -> Step? {
        let wish = state.wishForMap(beyond: number, until: until, now: now)
        guard wish != .goOn else { return nil }
        phase = .askingForMap(pause: pause, isAsker: wish == .ask)
        return wish == .ask ? .askMap(until: until) : .awaitMap(until: until)
    }

    private mutating func afterMap(_ state: inout ClientState, _ now: Duration) -> Step {
        guard case .askingForMap(let pause, _) = phase else { invariantFailure("unexpected shard map") }
        guard let pause else { return proceed(&state, now) }
        return self.pause(pause, &state, now)
    }

    /// A pause that would outlast the operation ends it now.
    private mutating func pause(_ pause: Duration, _ state: inout ClientState, _ now: Duration) -> Step {
        guard pause > .zero else { return proceed(&state, now) }
        let until = now + state.jitter.spread(pause)
        guard until + min(Self.attemptMinUsual, (end - start) / 4) < end else { return giveUp(&state) }
        phase = .waiting
        return .wait(until: until)
    }

    /// 2 ms after the first failure, then twice as long each time up to 128 ms.
    private var backoff: Duration { .milliseconds(2 << min(failures, 6)) }

    private mutating func denies(_ ask: Ask, hint: String, _ state: inout ClientState) {
        chase.denies(ask.address)
        state.routes.doesNotLead(ask.address, in: ask.group, hint: hint)
    }

    private mutating func giveUp(_ state: inout ClientState) -> Step {
        guard changes, mayHaveRun else { return finish(.failed(CallFailure(.unavailable, reason)), &state) }
        let sentence = "the write may or may not have been executed: \(reason)"
        return finish(.failed(CallFailure(.outcomeUnknown, sentence)), &state)
    }

    private mutating func finish(_ step: Step, _ state: inout ClientState) -> Step {
        if case .failed(let failure) = step, changes, mayHaveRun {
            invariant(
                failure.code == .outcomeUnknown,
                "a write that may have been executed would be reported as \(failure.code): \(failure.message)")
        }
        phase = .over
        if let write { state.sessions.finish(write) }
        write = nil
        return step
    }

    // MARK: - Questions

    private var isNew: Bool {
        if case .new = phase { return true }
        return false
    }

    /// A write stays with the shard in whose session it was begun.
    private func shard(_ routes: RoutingTable) -> ShardID? {
        if let write { return write.shard }
        switch subject {
        case .key(let key): return routes.shard(of: key)
        case .shard(let shard): return routes.isEmpty ? nil : shard
        }
    }

    private func wall(_ now: Duration) -> UInt64 { wallAtStart &+ (now - start).wholeMilliseconds }
}

extension KvCall {
    /// `isAbandoned`, if the leader may stop the request halfway.
    package var cancelsRead: (@Sendable () -> Bool)? { changes ? nil : isAbandoned }

    /// `isAbandoned`, if an attempt that is still queued must not be sent.
    package var withdrawsWrite: (@Sendable () -> Bool)? { changes && !mustResolve ? isAbandoned : nil }

    /// The request of one attempt. The stream assigns its ID.
    package func request(_ ask: Ask, _ body: KvRequest.Body) -> KvRequest {
        var request: KvRequest = KvRequest(id: 0, config: ask.config, cluster: ask.cluster, body: body)
        // The forwarding node has authorized the write, and needs its result even if the user is revoked meanwhile.
        request.onBehalfOf = mustResolve ? nil : onBehalfOf
        (request.sessionOrigin, request.followerRead) = (sessionOrigin, ask.isFollowerRead)
        return request
    }
}
