package import FlotillaSharding
package import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Client requests that wait at a migration's source: throttled writes, and requests for a frozen shard.
package final class WaitingRequests: Sendable {
    package typealias Write = @Sendable (_ isAdmitted: Bool) -> Void
    package typealias Waiter = @Sendable (MoveFate) -> Void

    /// Shared with `SourceHandler`, whose steps set the throttle. Lock it after `writes`.
    let source: Mutex<SourceState>
    private let node: any ShardNode
    private let writes: Mutex<WriteThrottle.Queue<Write>> = Mutex(WriteThrottle.Queue())
    private let waiters: Mutex<HandOvers<Waiter>> = Mutex(HandOvers())

    init(node: any ShardNode) {
        var state = SourceState()
        state.throttle.minimums = node.settings.throttleLimits
        self.node = node
        source = Mutex(state)
    }

    func adopt(_ map: ShardMap) {
        source.withLock { $0.throttle.leaving = map.leaving(node.layout.gid) }
        admitWrites()
        for (decided, fate) in waiters.withLock({ $0.heard(map, in: node.layout.gid) }) {
            for waiter in decided { waiter(fate) }
        }
    }

    // MARK: - Throttled writes

    package var throttle: WriteThrottle { source.withLock { $0.throttle } }
    package var mayThrottle: Bool { source.withLock { $0.throttle.isOn } }

    /// If it returns false, `write` receives the decision, possibly at once.
    package func admits(_ bytes: Int, to shard: ShardID, orLater write: @escaping Write) -> Bool {
        // A follower redirects without a wait.
        guard mayThrottle, node.replica?.status.role == .leader else { return true }
        let now = node.runtime.now
        let (verdict, next) = writes.withLock { writes in
            source.withLock { source in
                let verdict = writes.submit(write, of: bytes, to: shard, &source.throttle, now: now)
                return (verdict, verdict == .waits ? writes.nextTimer(source.throttle, now: now) : nil)
            }
        }
        node.runtime.timer(at: next) { [weak self] in self?.admitWrites(timer: next) }
        if verdict == .busy { write(false) }
        return verdict == .taken
    }

    /// Call it after the throttle has changed.
    func admitWrites(timer: Milliseconds? = nil) {
        let now = node.runtime.now
        let (turn, next) = writes.withLock { writes in
            source.withLock {
                (writes.advance(to: now, &$0.throttle, timer: timer), writes.nextTimer($0.throttle, now: now))
            }
        }
        for write in turn.taken { write(true) }
        for write in turn.late { write(false) }
        node.runtime.timer(at: next) { [weak self] in self?.admitWrites(timer: next) }
    }

    // MARK: - Frozen shards

    /// `waiter` receives the migration's outcome, or `.open` after a short timeout.
    package func whenDecided(_ shard: ShardEpoch, _ waiter: @escaping Waiter) {
        let (fate, next) = waiters.withLock { waiters in
            let hasTimer = waiters.wakeAt != nil
            return (waiters.asked(for: shard, waiter, now: node.runtime.now), hasTimer ? nil : waiters.wakeAt)
        }
        if let fate { waiter(fate) }
        node.runtime.timer(at: next) { [weak self] in self?.expireWaiters() }
    }

    private func expireWaiters() {
        let (late, next) = waiters.withLock { ($0.time(node.runtime.now), $0.wakeAt) }
        for waiter in late { waiter(.open) }
        node.runtime.timer(at: next) { [weak self] in self?.expireWaiters() }
    }

    package func decide(_ shard: ShardEpoch, _ fate: MoveFate) {
        for waiter in waiters.withLock({ $0.heard(fate, of: shard) }) { waiter(fate) }
    }

    package func owner(of shard: ShardID) -> ShardOwner? { waiters.withLock { $0.owner(of: shard) } }
}
