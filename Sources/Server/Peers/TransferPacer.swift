internal import Engines
internal import FlotillaSharding
internal import FlotillaTelemetry
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Shared by all that carries files of shards and snapshots through this node: carries out a `TransferPace`.
final class TransferPacer: Sendable {
    /// What others have waited for since the process began.
    struct Waits: Sendable {
        /// Clients, for their answers.
        var requests: DurationHistogram
        /// The log, for the disk.
        var syncs: DurationHistogram
        /// Requests of each shard.
        var loads: [UInt64]
    }

    /// So often without a transfer, too: what is usual must be known when one begins.
    private static let pause: Duration = .seconds(1)

    private let waits: @Sendable () -> Waits
    private let state: Mutex<State>

    /// See `NodeStatus.transferredBytes`.
    let transferredBytes: Atomic<UInt64> = Atomic(0)

    private struct State {
        var pace: TransferPace
        var lookedAt: Milliseconds = 0
    }

    /// - Parameter limit: bytes a second for all of them together.
    init(limit: UInt64?, _ waits: @escaping @Sendable () -> Waits) {
        self.waits = waits
        state = Mutex(State(pace: TransferPace(limit: limit)))
    }

    func run() async {
        while !Task.isCancelled {
            look()
            await Tick.wait(Self.pause)
        }
    }

    private func look() {
        let now = HostClock.monotonic()
        let isDue = state.withLock { state in
            guard now >= state.lookedAt + TransferPace.interval else { return false }
            state.lookedAt = now
            return true
        }
        guard isDue else { return }
        let (waits, isCrowded) = (waits(), Crowding.isFelt)
        state.withLock { state in
            state.pace.look(requests: waits.requests, syncs: waits.syncs, loads: waits.loads, now: now)
            state.pace.isCrowded = isCrowded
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

    /// The fingerprints of a family that nobody changes. On a thread that may wait.
    ///
    /// - Parameter hasTime: it rests between slices, while others use the node.
    func hashes(
        of family: FamilyID, in engine: any StorageEngine, hasTime: Bool, progress: (_ bytes: UInt64) -> Void = { _ in }
    ) throws(EngineError) -> ShardHashes {
        var scan = ShardScan(family)
        let restsUntil = hasTime ? HostClock.monotonic() + TransferPace.restingMax : 0
        while !scan.isOver {
            let (start, bytesBefore) = (SliceRest.threadTime, scan.bytesRead)
            do {
                let snapshot = try engine.snapshot()
                defer { snapshot.close() }
                try scan.readSlice(in: snapshot)
            }
            progress(scan.bytesRead)
            transferredBytes.add(scan.bytesRead - bytesBefore, ordering: .relaxed)
            let pace = pace
            guard pace.yields, HostClock.monotonic() < restsUntil else { continue }
            pace.rest.take(after: SliceRest.threadTime - start, isCrowded: pace.isCrowded)
        }
        return scan.hashes
    }

    /// So many bytes have gone through. Returns when the next ones may.
    func carry(_ bytes: Int, receivers: Int = 1) async throws {
        transferredBytes.add(UInt64(bytes), ordering: .relaxed)
        look()
        let wait = state.withLock { $0.pace.carry(UInt64(bytes), receivers: receivers, now: HostClock.monotonic()) }
        if wait > 0 { try await Task.sleep(for: .milliseconds(Int64(wait))) }
    }

    /// The same for a page of changes.
    func carry(changes bytes: Int) async throws {
        let wait = state.withLock { $0.pace.carry(changes: UInt64(bytes), now: HostClock.monotonic()) }
        if wait > 0 { try await Task.sleep(for: .milliseconds(Int64(wait))) }
    }
}
