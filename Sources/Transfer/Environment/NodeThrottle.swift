internal import Engines
internal import FlotillaSharding
package import FlotillaTelemetry
package import Keyspace
internal import RaftLog
package import Synchronization

/// Applies one `CopyThrottle` to all transfers of a node, and counts their progress.
package final class NodeThrottle: Sendable {
    /// The latencies of requests and log fsyncs, and each shard's request count, since the start of the process.
    /// `isCrowded` means that no core is idle now.
    package typealias Load = (requests: DurationHistogram, syncs: DurationHistogram, loads: [UInt64], isCrowded: Bool)

    private struct State {
        var throttle: CopyThrottle
        var sampledAt: Milliseconds = 0
    }

    private let runtime: any Runtime
    private let measure: @Sendable () -> Load
    private let state: Mutex<State>

    /// See `NodeStatus.transferredBytes`.
    package let transferredBytes: Atomic<UInt64> = Atomic(0)
    private let pauses: Atomic<Int> = Atomic(0)
    let rebuild: Mutex<TransferProgress?> = Mutex(nil)

    /// How often a copy has paused for clients.
    package var pauseCount: Int { pauses.load(ordering: .relaxed) }
    package var rebuildProgress: NodeStatus.Rebuild? { rebuild.withLock { $0?.current } }

    /// - Parameter limit: bytes per second.
    package init(limit: UInt64?, _ runtime: any Runtime, _ measure: @escaping @Sendable () -> Load) {
        (self.runtime, self.measure) = (runtime, measure)
        state = Mutex(State(throttle: CopyThrottle(limit: limit)))
    }

    /// Samples without a transfer too, because the usual latency must be known when one begins.
    package func run() async { repeat { sample() } while await runtime.tick(1_000) }

    private func sample() {
        let now = runtime.now
        let isDue = state.withLock { state in
            guard now >= state.sampledAt + CopyThrottle.sampleInterval else { return false }
            state.sampledAt = now
            return true
        }
        guard isDue else { return }
        let load = measure()
        state.withLock { state in
            state.throttle.sample(requests: load.requests, syncs: load.syncs, loads: load.loads, now: now)
            state.throttle.isCrowded = load.isCrowded
        }
    }

    var current: CopyThrottle {
        sample()
        return state.withLock { $0.throttle }
    }

    func note(leaving: Set<ShardID>, priority: MovePriority) {
        state.withLock { ($0.throttle.leaving, $0.throttle.priority) = (leaving, priority) }
    }

    /// Call it before each batch of a serving shard.
    func yieldToClients() async throws {
        let pause = current.pause(atWallTime: runtime.wallTime)
        guard pause > 0 else { return }
        pauses.add(1, ordering: .relaxed)
        try await runtime.sleep(pause)
    }

    /// Returns when the next bytes may follow.
    func wait(after bytes: Int, receivers: Int = 1) async throws {
        transferredBytes.add(UInt64(bytes), ordering: .relaxed)
        sample()
        let delay = state.withLock { $0.throttle.delay(after: UInt64(bytes), receivers: receivers, now: runtime.now) }
        if delay > 0 { try await runtime.sleep(delay) }
    }

    func wait(afterChanges bytes: Int) async throws {
        let delay = state.withLock { $0.throttle.delay(afterChanges: UInt64(bytes), now: runtime.now) }
        if delay > 0 { try await runtime.sleep(delay) }
    }

    /// Continues a scan to the current end of its family.
    ///
    /// - Parameter yields: it pauses for clients between its slices.
    func advance(_ scan: inout ShardScan, in engine: any StorageEngine, at priority: MovePriority, yields: Bool)
        async throws
    {
        let pausesUntil = yields ? runtime.now + CopyThrottle.pausingMax : 0
        repeat {
            if runtime.now < pausesUntil { try await yieldToClients() }
            scan = try await runtime.offload(at: priority) { [self, before = scan] in
                let snapshot = try engine.snapshot()
                defer { snapshot.close() }
                var scan = before
                try scan.readSlice(in: snapshot)
                transferredBytes.add(scan.bytesRead - before.bytesRead, ordering: .relaxed)
                return scan
            }
        } while !scan.isOver
    }
}
