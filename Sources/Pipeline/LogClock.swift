internal import FlotillaSharding
internal import Synchronization

/// Has the time of an idle log pass, for those who have found something that should have ended by now. However many they are,
/// one entry at a time serves them.
final class LogClock: Sendable {
    private struct State {
        var isPassing = false
        /// Since the last entry was proposed.
        var waiting: [@Sendable () -> Void] = []
    }

    private let state = Mutex(State())

    /// Calls `done` after an entry that was proposed from now on, or could not be.
    func pass(_ group: any GroupReplica, then done: @escaping @Sendable () -> Void) {
        let isFirst = state.withLock { state in
            state.waiting.append(done)
            defer { state.isPassing = true }
            return !state.isPassing
        }
        if isFirst { propose(group) }
    }

    private func propose(_ group: any GroupReplica) {
        let served = state.withLock { state in
            defer { state.waiting = [] }
            return state.waiting
        }
        group.propose([GroupCommand.passTime.encoded], isUrgent: true) { [self] _, _ in
            let hasMore = state.withLock { state in
                state.isPassing = !state.waiting.isEmpty
                return state.isPassing
            }
            for done in served { done() }
            if hasMore { propose(group) }
        }
    }
}
