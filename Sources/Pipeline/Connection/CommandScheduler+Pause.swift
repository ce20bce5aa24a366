internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace

/// Keeps the commands of a client that has given up from executing after a pause of this process.
///
/// The close arrives behind the commands, so they are held while the `PauseDetector` is settling. If the client has closed
/// by then, they are refused. Otherwise they execute, and their age counts from the start of the pause.
extension CommandScheduler {
    struct PauseState {
        /// Commands that were waiting at `time`.
        struct Backlog {
            let time: UInt64
            /// Later input is not part of it. In `CommandInput.receivedBytes`.
            let inputEnd: Int
        }

        /// What an earlier turn has left. The next turn may follow the settling.
        var left: Backlog?
        var held: Backlog?
        var hasTimer: Bool = false
        /// The time of EOF, in `PipelineHost.nanoseconds`.
        var closedAt: UInt64 = 0
        /// For how long the commands of the next round may have waited.
        var heldNanoseconds: UInt64 = 0
        /// The input before this offset is older than a command's deadline.
        var overdueInputEnd: Int?
        /// So are the commands below this number. One that is running may return to the queue.
        var overdueEnd: Int = 0

        var isHolding: Bool { held != nil }
        var isOverdue: Bool { overdueInputEnd != nil }
    }

    private static let pollMilliseconds: UInt64 = 50
    static let pausedReply: RESPValue = .error("TRYAGAIN \(KvError.paused.message)")

    /// Returns true if no command may start yet.
    func holdsCommands(now: UInt64) -> Bool {
        let pauses = pipeline.pauses
        if let left = pause.left.take(), pauses.mayPrecedePause(left.time, now: now) {
            let held = pause.held ?? left
            pause.held = PauseState.Backlog(time: held.time, inputEnd: max(held.inputEnd, left.inputEnd))
        }
        guard presence == .open else {
            if pause.held.take() != nil || pauses.mayPrecedePause(pause.closedAt, now: now) {
                refuseUnstarted(with: Self.pausedReply)
            }
            return false
        }
        guard pauses.isSettling(now: now) else {
            if let held = pause.held.take() { release(held) }
            if replies.firstNumber < pause.overdueEnd { refuseOverdueWrites() }
            return false
        }
        pause.held = PauseState.Backlog(time: pause.held?.time ?? now, inputEnd: settlingInputEnd)
        if let mailbox, !exchange(&pause.hasTimer, with: true) {
            pipeline.host.after(milliseconds: Self.pollMilliseconds) { mailbox.add(.pauseTimer) }
        }
        return true
    }

    /// The rest of a large pipeline may still be in the socket when the settling ends.
    private var settlingInputEnd: Int { input.backlogBytes > 0 ? .max : input.receivedBytes }

    private func release(_ held: PauseState.Backlog) {
        guard caller.isKnownToWait else { return refuseUnstarted(with: Self.pausedReply) }
        guard pipeline.pauses.precedesLongPause(held.time) else {
            return pause.heldNanoseconds = pipeline.pauses.latestNanoseconds
        }
        (pause.overdueInputEnd, pause.overdueEnd) = (held.inputEnd, replies.nextNumber)
        for number in publications.removeWaiting() { replies.finish(number, Self.pausedReply) }
    }

    private func refuseOverdueWrites() {
        let writes = queue.removeWaiting {
            $0 < pause.overdueEnd && !replies[$0].onlyReads && replies[$0].watched == nil
        }
        for number in writes { replies.finish(number, Self.pausedReply) }
    }

    /// Call it in each turn, after `startCommands`. A node that has stopped reading would not see in time that the client
    /// has closed.
    package func noteReading(_ isReading: Bool) {
        let isBusy = queue.count + publications.count > 0 || parked != nil || !input.isEmpty || !isReading
        if isBusy { noteBacklog(now: pipeline.host.nanoseconds) } else { pause.left = nil }
        caller.isKnownToWait = isReading && presence == .open
        if !isReading, pause.isHolding { refuseUnstarted(with: Self.pausedReply) }
    }

    /// While its client reads no replies, a connection has turns without `holdsCommands`.
    private func noteBacklog(now: UInt64) {
        let pauses = pipeline.pauses
        let isSettling = pauses.isSettling(now: now)
        if let left = pause.left, pauses.mayPrecedePause(left.time, now: now), !isSettling { return }
        pause.left = PauseState.Backlog(
            time: pause.left?.time ?? now, inputEnd: isSettling ? settlingInputEnd : input.receivedBytes)
    }

    /// Refuses the commands behind a slow one, which could undo what their client has written since it gave up.
    func noteResult() {
        let now = pipeline.host.nanoseconds
        resultAt = now
        guard caller.hasGivenUp(onCommandFrom: startedAt, now: now) else { return }
        refuseUnstarted(with: .error("TRYAGAIN \(KvError.dropped.message)"))
    }

    /// Ends the connection. Input that is not decoded yet gets one reply.
    func refuseUnstarted(with error: RESPValue) {
        for number in queue.removeWaiting(where: { _ in true }) + publications.removeWaiting() {
            replies.finish(number, error)
        }
        let hasInput = parked.take() != nil || input.heldBytes > 0
        end(with: hasInput && !isEnding ? error : nil)
    }
}

extension Conversation.Turn {
    /// It may change keys, or publish a message.
    var mayWrite: Bool {
        switch self {
        case .take(let transaction, _, _): !transaction.hasNoEffect
        case .scatter, .ask(.flush), .ask(.publish): !onlyReads
        default: false
        }
    }
}
