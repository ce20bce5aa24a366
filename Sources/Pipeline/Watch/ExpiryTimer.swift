internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// Removes expired keys on time in shards whose clients wait for that. Elsewhere, a sweep every 10 s suffices.
final class ExpiryTimer: Sendable {
    private struct State {
        /// With the number of ticks for which they remain.
        var shards: [ShardID: Int] = [:]
        var isRunning: Bool = false
    }

    private static let tickInterval: Milliseconds = 1_000
    /// The shortest time between two log entries.
    private static let delayMin: Milliseconds = 100

    private let state: Mutex<State> = Mutex(State())

    /// It lasts for a few seconds.
    func include(_ shards: some Sequence<ShardID>) {
        state.withLock { state in
            for shard in shards { state.shards[shard] = 3 }
        }
    }

    /// Call it every second.
    func tick(_ pipeline: RequestPipeline) {
        let starts = state.withLock { state in
            state.shards = state.shards.compactMapValues { $0 > 0 ? $0 - 1 : nil }
            return !state.shards.isEmpty && !exchange(&state.isRunning, with: true)
        }
        if starts { check(pipeline) }
    }

    private func check(_ pipeline: RequestPipeline) {
        guard let group = pipeline.group, group.isLeader else { return state.withLock { $0.isRunning = false } }
        group.read { [self] view in
            let delays = state.withLock { $0.shards.keys.sorted() }.compactMap { shard in
                // The sweep reports storage errors.
                view.flatMap { try? GroupReader(group.layout, in: $0).timeUntilExpiry(in: shard, at: group.time) }
            }
            guard let delay = delays.min(), delay < Self.tickInterval else {
                return state.withLock { $0.isRunning = false }
            }
            pipeline.host.after(milliseconds: max(delay, Self.delayMin)) {
                pipeline.logClock.pass(group) { self.check(pipeline) }
            }
        }
    }
}
