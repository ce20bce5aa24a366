internal import Bytes
internal import Engines
internal import Glibc
internal import RaftLog
internal import Synchronization

/// What the loop's writer has of a replica. Only whoever serves its `writes` has it.
struct ReplicaWriter: @unchecked Sendable {
    let storage: HostedStorage
    let view: SnapshotOnDemand
    /// Between writes they are empty, and keep their room.
    var batch: StorageBatch?
    var outcomes: [HostedStorage.Outcome] = []
    var bound = BatchBound()
    var hasFailed = false
}

/// What the loop's writer does for this replica.
extension ReplicaHost {
    func write(_ requests: [WriteRequest]) {
        writer.withLock { writer in
            guard !writer.hasFailed else { return }
            do throws(EngineError) { try writeInBatches(requests[...], &writer) } catch {
                // An fsync that failed once may have lost anything since the last that succeeded: stop, say so.
                writer.hasFailed = true
                published.withLock { $0.condition = error }
                inbox.close()
                dismissWaiters()
                observe(.failed(error))
            }
        }
    }

    /// What has queued goes into one batch and one sync, within reason: the driver judges a disk by what it finishes, and everybody
    /// waits for the whole batch.
    private func writeInBatches(_ requests: ArraySlice<WriteRequest>, _ writer: inout ReplicaWriter) throws(EngineError)
    {
        var rest = requests
        while let first = rest.first {
            var bytes = first.bytes
            var count = 1
            while count < rest.count, bytes + rest[rest.startIndex + count].bytes <= writer.bound.bytes {
                bytes += rest[rest.startIndex + count].bytes
                count += 1
            }
            let time = try write(rest.prefix(count), &writer)
            writer.bound.wrote(bytes, in: time)
            rest.removeFirst(count)
        }
    }

    /// More answers than this take longer than to wake a thread.
    private static var quickAnswersMax: Int { 64 }

    /// - Returns: How long the disk took, and what was made for it.
    private func write(
        _ requests: ArraySlice<WriteRequest>, _ writer: inout ReplicaWriter
    ) throws(EngineError) -> Milliseconds {
        let start = HostClock.monotonic()
        var batch = writer.batch.take() ?? newBatch(over: writer.view)
        try writing.withLock { _ throws(EngineError) in try execute(requests, &writer, in: &batch) }
        let time = HostClock.monotonic() - start
        defer { writer.outcomes.recycle() }
        let outcomes = writer.outcomes
        for outcome in outcomes { if let damage = outcome.completion.damage { observe(.damaged(damage)) } }
        var late = outcomes.reduce(0) { $0 + $1.abandoned.count }
        for request in requests { late += request.commands.count { $0.token.map(WaiterTable.isEarly) == false } }
        let isLong = late > Self.quickAnswersMax
        if isLong { leave(outcomes.map { .completed($0.completion) }) }
        if late > 0 {
            for outcome in outcomes {
                for token in outcome.abandoned { takeWaiter(token)?.fail(.unknown) }
            }
            answer(outcomes, early: false)
        }
        // One round only: nobody else can write what comes of it.
        if !isLong, case .turn = inbox.post(adding: { for done in outcomes { $0.append(.completed(done.completion)) } })
        {
            takeTurn(roundsMax: 1)
        }
        if !batch.unmapped.isEmpty { chores.post(.drop(batch.unmapped)) }
        if batch.tookFamilies { chores.post(.stock) }
        batch.recycle()
        writer.batch = consume batch
        return time
    }

    /// The host keeps it, and outlives every use of it.
    private func newBatch(over view: SnapshotOnDemand) -> StorageBatch {
        var batch = StorageBatch(view: view) { [unowned self] () throws(EngineError) in
            try whenThereIsRoom { () throws(EngineError) in try families.take() }
        }
        batch.writeOut = { [unowned self] (full) throws(EngineError) in
            try writeWhenThereIsRoom(full)
            loop.noteWrite(ending: nil)
            view.close()
            return view
        }
        batch.didReachCheckpoint = { [unowned self] index in
            // Without a snapshot this replica only misses one comparison.
            guard let snapshot = try? engine.snapshot() else { return }
            checkpoints.withLock { $0.add(snapshot, at: index, now: HostClock.monotonic()) }
        }
        return batch
    }

    private func execute(
        _ requests: ArraySlice<WriteRequest>, _ writer: inout ReplicaWriter, in batch: inout StorageBatch
    ) throws(EngineError) {
        defer { writer.view.close() }
        batch.reserve(for: requests)
        for request in requests { writer.outcomes.append(try writer.storage.execute(request, &batch)) }
        writer.view.close()
        // Whoever hears that something is done needs to know that a majority has it. That it was written here matters to who reads
        // here, and reads wait for that.
        if writer.outcomes.contains(where: { $0.answer != nil }) {
            configuration.clientLoop { [self, outcomes = writer.outcomes] in answer(outcomes, early: true) }
        }
        batch.seal()
        try writeWhenThereIsRoom(batch)
        loop.noteWrite(ending: layout.gid)
    }

    private func answer(_ outcomes: [HostedStorage.Outcome], early: Bool) {
        for outcome in outcomes {
            outcome.answer? { token in
                guard WaiterTable.isEarly(token) == early,
                    case .proposal(let together, let place, _)? = takeWaiter(token)
                else { return nil }
                return (together, place)
            }
        }
    }

    private func takeWaiter(_ token: UInt64) -> Waiter? { waiters.withLock { $0.take(token) } }

    private func writeWhenThereIsRoom(_ batch: StorageBatch) throws(EngineError) {
        try whenThereIsRoom { () throws(EngineError) in
            let start = HostClock.nanoseconds()
            try reading.write(batch.batch, durability: batch.durability)
            if batch.durability != .buffered {
                observe(.synced(nanoseconds: HostClock.nanoseconds() - start))
            }
        }
    }

    /// Proposals wait for this many retries, about 10 s.
    private static var awaitedRetriesMax: Int { 50 }

    /// Retries a write that found no space, because committed entries cannot be skipped. The observer reclaims space
    /// meanwhile, and the driver gives up leadership if the others can continue.
    private func whenThereIsRoom<Result>(_ body: () throws(EngineError) -> Result) throws(EngineError) -> Result {
        var retries = 0
        defer { if retries > 0 { loop.isOutOfRoom.store(false, ordering: .relaxed) } }
        while true {
            do throws(EngineError) {
                let result = try body()
                if retries > 0 { published.withLock { $0.condition = nil } }
                return result
            } catch {
                guard !waiters.withLock({ $0.isStopped }) else { throw error }
                switch error {
                case .noSpace(let place):
                    if !loop.isOutOfRoom.exchange(true, ordering: .relaxed) { observe(.noSpace(place)) }
                // Somebody else holds the file: a backup tool, a person with a shell. Nothing was written.
                case .busy: break
                default: throw error
                }
                published.withLock { $0.condition = error }
                retries += 1
                if retries > Self.awaitedRetriesMax {
                    for proposal in waiters.withLock({ $0.takeProposals() }) { proposal.fail(.unknown) }
                }
                usleep(200_000)
            }
        }
    }
}

/// The engine as it is when its first row is read, and again after each `close`: a batch that only adds to the log takes no snapshot.
/// Nobody else changes what the writer reads.
final class SnapshotOnDemand: ReadView {
    private let engine: any StorageEngine
    private var taken: (any ReadSnapshot)?

    init(_ engine: any StorageEngine) { self.engine = engine }

    private func snapshot() throws(EngineError) -> any ReadSnapshot {
        if let taken { return taken }
        let snapshot = try engine.snapshot()
        taken = snapshot
        return snapshot
    }

    func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? { try snapshot().get(family, key: key) }

    func multiGet(_ family: FamilyID, keys: [[UInt8]]) throws(EngineError) -> [[UInt8]?] {
        try snapshot().multiGet(family, keys: keys)
    }

    func cursor(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents
    ) throws(EngineError) -> any Cursor {
        try snapshot().cursor(family, lower: lower, upper: upper, reverse: reverse, reading: reading)
    }

    func close() { taken.take()?.close() }
}
