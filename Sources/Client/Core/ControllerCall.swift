package import Keyspace

/// What the calls of one client of the controller share.
package struct ControllerState: Sendable {
    /// Who answered last, or was hinted at.
    fileprivate var leader: String?
    /// It has answered itself. Others may point at one that hangs, until they have elected another.
    fileprivate var isProven = false
    fileprivate var turn = 0
    fileprivate var jitter: Jitter

    /// - Parameter seed: of the pauses between attempts.
    package init(seed: UInt64) { jitter = Jitter(seed: seed) }

    /// Somebody has answered who led. Otherwise a question goes before what changes something: it may be given up early
    /// where a node hangs, and leaves nothing behind whose outcome isn't known.
    package var knowsLeader: Bool { isProven }
}

/// One call to the controller: every attempt carries the same request, whose id lets the controller execute it once.
///
/// Every input answers with the next `Step`, as in `KvCall`.
package struct ControllerCall: Sendable {
    package enum Step: Sendable, Equatable {
        /// Ask the node, and wait for so long at most.
        case ask(address: String, patience: Duration)
        case wait(until: Duration)
        case failed(CallFailure)
    }

    private let endpoints: [String]
    private let changes: Bool
    private var end: Duration
    /// Until this time, a join is retried while one of its nodes is unreachable. `nil` for other calls.
    private let joinDeadline: Duration?
    private let patience: Duration
    private var chase = LeaderChase()
    private var handshakes: HandshakeFailures = HandshakeFailures()
    private var asked = ""
    /// An attempt had no answer, and may have changed something.
    private var mayHaveRun = false
    private var last = "no controller address is known; give --endpoints HOST:PORT,… or set FLOTILLA_ENDPOINTS"
    /// What the leader said while it couldn't do it: it explains more than the silence of the others.
    private var busy: String?
    private var isCutShort = false
    /// The leader that an endpoint has named in its latest response.
    private var redirect: (from: String, to: String)?

    private static let patienceMax: Duration = .seconds(3)
    private static let patienceMin: Duration = .milliseconds(500)
    /// For a question to somebody who isn't known to lead, twice as long in each later round: a node that hangs is not to
    /// hold everybody up.
    private static let patienceFirst: Duration = .milliseconds(500)
    /// Between the nodes of the first round. Nothing has been heard of them yet.
    private static let firstPause: Duration = .milliseconds(5)
    private static let pause: Duration = .milliseconds(100)
    /// An attempt that can't last so long would only cover what was heard before with its own silence.
    private static let attemptMinUsual: Duration = .milliseconds(250)
    private let attemptMin: Duration
    /// Leaves time for another node, also with a short timeout.
    private let firstTrial: Duration

    /// - Parameters:
    ///   - endpoints: HOST:PORT of the controller's nodes.
    ///   - changes: an attempt that has no answer may have changed something that the caller must hear of.
    ///   - within: how long the call may take.
    ///   - waitsForNodes: the call is a join, which waits for nodes that are still starting. Its last retry may overrun
    ///     `within` by one attempt.
    package init(endpoints: [String], changes: Bool, now: Duration, within: Duration, waitsForNodes: Bool = false) {
        self.endpoints = endpoints
        self.changes = changes
        end = now + within
        joinDeadline = waitsForNodes ? end : nil
        attemptMin = min(Self.attemptMinUsual, within / 4)
        firstTrial = min(Self.patienceFirst, max(ClientState.mapPatience, within / 2))
        // Time for each, also when the first ones never answer.
        let share = min(Self.patienceMax, max(Self.patienceMin, within / max(1, endpoints.count)))
        // The controller probes joining nodes for up to 2.7 s before it responds.
        patience = waitsForNodes ? Self.patienceMax : share
    }

    package mutating func begin(_ state: inout ControllerState, now: Duration) -> Step { proceed(&state, now) }

    package mutating func woken(_ state: inout ControllerState, now: Duration) -> Step { proceed(&state, now) }

    /// The caller wants no result any more.
    package mutating func cancelled() -> Step {
        last = "the call was cancelled; \(last)"
        return giveUp()
    }

    /// The node has done it. The call is over.
    package func answered(_ state: inout ControllerState) { (state.leader, state.isProven) = (asked, true) }

    package mutating func refused(_ error: KvError, _ state: inout ControllerState, now: Duration) -> Step {
        let named = redirect?.to
        (last, redirect) = (error.message, nil)
        handshakes.responded(leader: error.leader)
        switch error.code {
        case .invalidArgument: return refusedForGood(.invalidArgument)
        case .notFound: return refusedForGood(.notFound)
        case .failedPrecondition:
            guard error.isJoiningNodeUnreachable, let joinDeadline, now < joinDeadline else {
                return refusedForGood(.failedPrecondition)
            }
            busy = nil
            (state.leader, state.isProven) = (asked, true)
            // Cutting the retry short would turn a definite refusal into an unknown outcome.
            end = max(end, now + Self.pause + patience)
            return .wait(until: now + Self.pause)
        case .busy:
            // The leader's word: whoever else is asked only points at it.
            busy = error.message
            (state.leader, state.isProven) = (asked, true)
            return pause(Self.pause, &state, now)
        case .notLeader:
            busy = nil
            // A hint that can't be called is none.
            let hint = error.leader != asked && Address(toCall: error.leader) != nil ? error.leader : nil
            if let hint, !endpoints.contains(hint) { redirect = (asked, hint) }
            if hint != nil, hint == named { last = silence }
            return denied(hint: hint, &state, now)
        case .outcomeUnknown, .answerForgotten, .unknown, .internal, .copyDiffers: mayHaveRun = true
        case .noLeader, .unavailable, .noSpace, .wrongGroup, .sessionExpired: break
        }
        busy = nil
        return denied(hint: nil, &state, now)
    }

    /// No answer that anybody who knows Flotilla has given.
    ///
    /// - Parameter hasLeft: the request may have reached the node.
    package mutating func silent(hasLeft: Bool, _ state: inout ControllerState, now: Duration) -> Step {
        if hasLeft { mayHaveRun = true }
        if asked == redirect?.from { redirect = nil }
        // The call's end cut it short: it says less than what a leader has said before.
        if !(isCutShort && busy != nil) {
            last = silence
            busy = nil
        }
        return denied(hint: nil, &state, now)
    }

    package mutating func rejected(_ rejection: Rejection, _ state: inout ControllerState, now: Duration) -> Step {
        (last, busy) = (rejection.message, nil)
        guard case .handshake = rejection else { return refusedForGood(.failedPrecondition) }
        handshakes.failed(at: asked, last)
        return denied(hint: nil, &state, now)
    }

    private var silence: String {
        guard let redirect else { return "no controller answers at \(endpoints.joined(separator: ", "))" }
        return "\(redirect.from) responds, but the controller's leader at \(redirect.to) does not; check that it runs, "
            + "and that its port is reachable"
    }

    // MARK: - Steps

    private mutating func proceed(_ state: inout ControllerState, _ now: Duration) -> Step {
        guard now < end, !endpoints.isEmpty else { return giveUp() }
        var found = chase.next(of: endpoints, leader: state.leader, turn: &state.turn)
        if found == nil {
            if let message: String = handshakes.endRound() {
                last = message
                return refusedForGood(.failedPrecondition)
            }
            chase.startRound()
            found = chase.next(of: endpoints, leader: state.leader, turn: &state.turn)
        }
        guard let address = found else { return giveUp() }
        guard Address(toCall: address) != nil else {
            last = "\"\(address)\" is not an address; give HOST:PORT"
            return refusedForGood(.invalidArgument)
        }
        asked = address
        let isTrial = !changes && !state.isProven && endpoints.count > 1
        let patience = isTrial ? min(patience, firstTrial * (1 << min(chase.rounds, 4))) : patience
        isCutShort = end - now < patience
        return .ask(address: address, patience: min(patience, end - now))
    }

    private mutating func denied(hint: String?, _ state: inout ControllerState, _ now: Duration) -> Step {
        chase.denies(asked)
        if let hint {
            (state.leader, state.isProven) = (hint, false)
            // Two nodes that point at each other are asked once a round.
            if chase.mayAsk(hint) { return proceed(&state, now) }
        } else if state.leader == asked {
            (state.leader, state.isProven) = (nil, false)
        }
        let isFirstRound = chase.rounds == 0 && endpoints.contains { chase.mayAsk($0) }
        return pause(isFirstRound ? Self.firstPause : Self.pause, &state, now)
    }

    private mutating func pause(_ pause: Duration, _ state: inout ControllerState, _ now: Duration) -> Step {
        let until = now + state.jitter.spread(pause)
        return until + attemptMin < end ? .wait(until: until) : giveUp()
    }

    /// Nobody else would say otherwise. After an attempt without an answer it proves nothing: that one may still be on
    /// its way.
    private func refusedForGood(_ code: CallFailure.Code) -> Step {
        changes && mayHaveRun ? giveUp() : .failed(CallFailure(code, last))
    }

    private func giveUp() -> Step {
        guard changes, mayHaveRun else { return .failed(CallFailure(.unavailable, busy ?? last)) }
        let sentence = "\(last); the outcome is unknown, check `controller query`"
        return .failed(CallFailure(.outcomeUnknown, sentence))
    }
}
