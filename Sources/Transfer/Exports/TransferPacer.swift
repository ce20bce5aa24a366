internal import Engines
internal import FlotillaSharding
package import FlotillaTelemetry
package import Keyspace
internal import RaftLog
package import Synchronization

/// Shared by all that carries files of shards and snapshots through this node: carries out a `TransferPace`.
package final class TransferPacer: Sendable {
    /// The latencies of requests and log fsyncs, and each shard's request count, since the start of the process.
    /// `isCrowded` means that no core is idle now.
    package typealias Waits = (requests: DurationHistogram, syncs: DurationHistogram, loads: [UInt64], isCrowded: Bool)

    private let runtime: any Runtime
    private let waits: @Sendable () -> Waits
    private let state: Mutex<State>

    /// See `NodeStatus.transferredBytes`.
    package let transferredBytes: Atomic<UInt64> = Atomic(0)
    private let pauses: Atomic<Int> = Atomic(0)
    let rebuild: Mutex<TransferProgress?> = Mutex(nil)

    /// How often a copy has paused for clients.
    package var pauseCount: Int { pauses.load(ordering: .relaxed) }
    package var rebuildProgress: NodeStatus.Rebuild? { rebuild.withLock { $0?.current } }

    private struct State {
        var pace: TransferPace
        var lookedAt: Milliseconds = 0
    }

    /// - Parameter limit: bytes a second for all of them together.
    package init(limit: UInt64?, _ runtime: any Runtime, _ waits: @escaping @Sendable () -> Waits) {
        (self.runtime, self.waits) = (runtime, waits)
        state = Mutex(State(pace: TransferPace(limit: limit)))
    }

    /// Samples without a transfer too, because the usual latency must be known when one begins.
    package func run() async { repeat { look() } while await runtime.tick(1_000) }

    private func look() {
        let now = runtime.now
        let isDue = state.withLock { state in
            guard now >= state.lookedAt + TransferPace.interval else { return false }
            state.lookedAt = now
            return true
        }
        guard isDue else { return }
        let waits = waits()
        state.withLock { state in
            state.pace.look(requests: waits.requests, syncs: waits.syncs, loads: waits.loads, now: now)
            state.pace.isCrowded = waits.isCrowded
        }
    }

    /// As it is now.
    var pace: TransferPace {
        look()
        return state.withLock { $0.pace }
    }

    func note(leaving: Set<ShardID>, priority: MovePriority) {
        state.withLock { ($0.pace.leaving, $0.pace.priority) = (leaving, priority) }
    }

    /// Continues a scan to the current end of its family. It blocks.
    ///
    /// - Parameter hasTime: it pauses between slices while clients use the node.
    func advance(_ scan: inout ShardScan, in engine: any StorageEngine, hasTime: Bool) throws(EngineError) {
        let restsUntil = hasTime ? runtime.now + TransferPace.restingMax : 0
        repeat {
            let (start, bytesBefore) = (SliceRest.threadTime, scan.bytesRead)
            do {
                let snapshot = try engine.snapshot()
                defer { snapshot.close() }
                try scan.readSlice(in: snapshot)
            }
            transferredBytes.add(scan.bytesRead - bytesBefore, ordering: .relaxed)
            let pace = pace
            guard pace.yields, runtime.now < restsUntil else { continue }
            pace.rest.take(after: SliceRest.threadTime - start, isCrowded: pace.isCrowded)
        } while !scan.isOver
    }

    /// Call it before each batch of a serving shard.
    func yieldToClients() async throws {
        let delay = pace.copyDelay(atWallTime: runtime.wallTime)
        guard delay > 0 else { return }
        pauses.add(1, ordering: .relaxed)
        try await runtime.sleep(delay)
    }

    /// So many bytes have gone through. Returns when the next ones may.
    func carry(_ bytes: Int, receivers: Int = 1) async throws {
        transferredBytes.add(UInt64(bytes), ordering: .relaxed)
        look()
        let wait = state.withLock { $0.pace.carry(UInt64(bytes), receivers: receivers, now: runtime.now) }
        if wait > 0 { try await runtime.sleep(wait) }
    }

    /// The same for a page of changes.
    func carry(changes bytes: Int) async throws {
        let wait = state.withLock { $0.pace.carry(changes: UInt64(bytes), now: runtime.now) }
        if wait > 0 { try await runtime.sleep(wait) }
    }
}
