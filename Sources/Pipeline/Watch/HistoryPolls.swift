internal import FlotillaSharding
internal import Keyspace
internal import Synchronization

/// Holds the long polls of other nodes on a leader, until one of their shards records a change.
final class HistoryPolls: Sendable {
    private struct Poll {
        let request: Request
        let cursors: [HistoryQuery.Cursor]
        /// In nanoseconds.
        let deadline: UInt64
    }

    private struct State {
        /// By shard index: the version of the last change that this replica has signalled.
        var versions: [UInt64] = []
        var polls: [Poll] = []
        var hasTimer: Bool = false

        /// Restricts the request to its changed shards, if there are any.
        func selectChanges(for poll: Poll) -> Bool {
            let changed = poll.cursors.filter {
                $0.shard.index < versions.count && versions[$0.shard.index] >= $0.position.version
            }
            poll.request.changedCursors = changed.isEmpty ? nil : changed
            return !changed.isEmpty
        }

        mutating func take(where isReady: (State, Poll) -> Bool) -> [Request] {
            var ready: [Request] = []
            for poll in exchange(&polls, with: []) {
                if isReady(self, poll) { ready.append(poll.request) } else { polls.append(poll) }
            }
            return ready
        }
    }

    private static let pollsMax: Int = 8_192
    private static let checkInterval: UInt64 = 100

    private let state: Mutex<State> = Mutex(State())
    /// A check for history on a full disk is in flight.
    let isDiscarding: Atomic<Bool> = Atomic(false)

    /// Returns true if the request is submitted later.
    func holds(_ request: Request, for pipeline: RequestPipeline) -> Bool {
        guard case .history(let query) = request.operation, case .follow(let wait) = query.kind, wait > 0,
            pipeline.isLeader
        else { return false }
        let poll = Poll(
            request: request, cursors: query.cursors,
            deadline: request.start + min(wait, WatchLimits.pollWait) * 1_000_000)
        let (holds, startsTimer) = state.withLock { state in
            guard !state.selectChanges(for: poll), state.polls.count < Self.pollsMax else { return (false, false) }
            state.polls.append(poll)
            return (true, !exchange(&state.hasTimer, with: true))
        }
        if startsTimer { startTimer(pipeline) }
        return holds
    }

    func noteChanges(_ versions: [ShardID: UInt64], _ pipeline: RequestPipeline) {
        release(to: pipeline) { state in
            for (shard, version) in versions {
                state.versions += repeatElement(0, count: max(0, shard.index + 1 - state.versions.count))
                state.versions[shard.index] = version
            }
            return state.take { $0.selectChanges(for: $1) }
        }
    }

    private func startTimer(_ pipeline: RequestPipeline) {
        pipeline.host.after(milliseconds: Self.checkInterval) { [self] in
            let now = pipeline.isLeader && pipeline.work.admitsClients ? pipeline.host.nanoseconds : .max
            var continues = false
            release(to: pipeline) { state in
                let due = state.take { $1.deadline <= now }
                continues = !state.polls.isEmpty
                state.hasTimer = continues
                return due
            }
            if continues { startTimer(pipeline) }
        }
    }

    private func release(to pipeline: RequestPipeline, _ select: (inout State) -> [Request]) {
        let requests = state.withLock { select(&$0) }
        if !requests.isEmpty { pipeline.group?.submit([], for: [], reads: requests, to: pipeline) }
    }
}
