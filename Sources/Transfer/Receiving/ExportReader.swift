internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// Reads one sender's batches in order, and resumes after a broken connection. One task uses it at a time.
final class ExportReader: @unchecked Sendable {
    /// Another sender may succeed.
    struct Failure: Error {
        var reason: String
        var code: KvError.Code?
        var isRetriable: Bool = false
    }

    /// For one batch, unless data arrives in between.
    private static let attemptsMax: Int = 20
    private static let retryDelay: Milliseconds = 250
    /// A paused process keeps its connections, so a silent sender is probed.
    private static let probeInterval: Milliseconds = 500
    private static let readTimeout: Milliseconds = 15_000
    /// A confirmation needs a scan of the whole export.
    private static let exportTimeout: Milliseconds = 600_000
    private static let spareBytesMax: Int = 4 << 20
    private static let scannedBytesPerMillisecondMin: UInt64 = 4 << 10

    private let address: String
    private let node: any TransferNode
    private let connection: any ExportConnection
    private let progress: TransferProgress
    private let isWanted: @Sendable () -> Bool
    private let activeAt: Atomic<Milliseconds> = Atomic(0)
    private var position: BatchID = .first
    /// The part of the next batch that has arrived.
    private var partial: [UInt8] = []
    /// The memory of an earlier batch.
    private var spare: [UInt8] = []
    /// Of the last batch. The next call waits for them, so that a cancellation loses no batch.
    private var unthrottledBytes: Int = 0
    private(set) var offer: ExportOffer = ExportOffer(id: 0, header: [])

    init(
        _ address: String, of party: Party, on node: any TransferNode, _ progress: TransferProgress,
        isWanted: @escaping @Sendable () -> Bool
    ) throws(Failure) {
        (self.address, self.node, self.progress, self.isWanted) = (address, node, progress, isWanted)
        do { connection = try node.peers.exportConnection(to: address, of: party) } catch {
            throw Failure(reason: reason(of: error))
        }
    }

    var isOpen: Bool { offer.id != 0 }

    func open(_ subject: ExportSubject, _ terms: ExportTerms) async throws {
        try await request(timeout: Self.exportTimeout) { [self] in offer = try await connection.open(subject, terms) }
    }

    /// Replaces the outline with the manifests that the sender's group has confirmed.
    func confirm() async throws {
        var attempts = 0
        let timeout = Self.exportTimeout + offer.size.bytes / Self.scannedBytesPerMillisecondMin
        while offer.outline != nil {
            do {
                offer = try await request(timeout: timeout) { [self] in try await connection.finish(offer.id) }
                offer.outline = nil
            } catch let failure as Failure { try await pause(after: failure, &attempts) }
        }
    }

    func rewind() {
        (position, partial) = (.first, [])
        progress.begin(offer)
    }

    /// Returns an empty batch at the end of each family, and `nil` after the last one.
    func next() async throws -> (id: BatchID, bytes: [UInt8])? {
        if unthrottledBytes > 0 { try await node.throttle.wait(after: exchange(&unthrottledBytes, with: 0)) }
        let id = position
        guard id.family < offer.familyCount else { return nil }
        // Release 0.3.0 refuses a read after the last batch.
        let isAtEnd =
            offer.outline == nil && offer.format == ChunkFormat.portable
            && id.number == offer.manifests[id.family].files.count
        var batch = isAtEnd ? [] : try await read(id)
        if FileReference.isOne(batch), offer.format == ChunkFormat.portable { batch = try await takeChunk(batch) }
        position =
            batch.isEmpty
            ? BatchID(family: id.family + 1, number: 0) : BatchID(family: id.family, number: id.number + 1)
        if !batch.isEmpty { progress.add(batch) }
        if position.family == offer.familyCount { progress.finish() }
        unthrottledBytes = ExportBatch.dataBytes(batch)
        if !batch.isEmpty { await node.runtime.failpoint("batch-fetched") }
        return (id, batch)
    }

    /// A later batch is read into the memory of this one.
    func recycle(_ batch: consuming [UInt8]) { if batch.capacity <= Self.spareBytesMax { spare = batch } }

    func close() { if isOpen { node.runtime.spawn { [connection, offer] in await connection.close(offer.id) } } }

    private func read(_ id: BatchID) async throws -> [UInt8] {
        if partial.isEmpty {
            partial = exchange(&spare, with: [])
            partial.removeAll(keepingCapacity: true)
        }
        var (attempts, furthest) = (0, partial.count)
        while true {
            do {
                try await request(timeout: Self.readTimeout) { [self] in
                    try await connection.read(offer.id, id, offset: UInt64(partial.count)) { try self.receive($0) }
                    // A cancelled response can look like a complete one.
                    try Task.checkCancellation()
                }
                let batch = exchange(&partial, with: [])
                if batch.isEmpty || ExportBatch.isIntact(batch) { return batch }
                throw Failure(reason: "a batch fails its checksum", isRetriable: true)
            } catch let failure as Failure {
                if partial.count > furthest { (attempts, furthest) = (0, partial.count) }
                try await pause(after: failure, &attempts)
            }
        }
    }

    private func takeChunk(_ reference: [UInt8]) async throws -> [UInt8] {
        try await node.runtime.offload { [node] in
            let chunk = try node.files.takeChunk(reference)
            guard ExportBatch.isIntact(chunk) else { throw EngineError.unsupported("a chunk file fails its checksum") }
            return chunk
        }
    }

    private func receive(_ piece: UnsafeRawBufferPointer) throws {
        guard partial.count + piece.count <= ExportBatch.bytesMax else { throw Failure(reason: "a batch is too large") }
        if partial.isEmpty { partial.reserveCapacity(9 * piece.count) }
        partial += piece
        progress.setPartial(partial.count)
        activeAt.store(node.runtime.now, ordering: .relaxed)
    }

    private func pause(after failure: Failure, _ attempts: inout Int) async throws {
        attempts += 1
        guard failure.isRetriable, attempts < Self.attemptsMax else { throw failure }
        try await node.runtime.sleep(Self.retryDelay)
    }

    private func request<Value: Sendable>(timeout: Milliseconds, _ body: @escaping @Sendable () async throws -> Value)
        async throws -> Value
    {
        try checkIsWanted()
        activeAt.store(node.runtime.now, ordering: .relaxed)
        do {
            return try await withThrowingTaskGroup(of: Value.self) { tasks in
                tasks.addTask(operation: body)
                tasks.addTask { throw try await self.detectFailure(timeout: timeout) }
                defer { tasks.cancelAll() }
                guard let value = try await tasks.next() else { throw CancellationError() }
                return value
            }
        } catch {
            try checkIsWanted()
            let code = refusal(in: error)?.code
            // The sender's verdict on a whole export is final.
            let isRetriable = timeout == Self.readTimeout ? code != .notFound : code == nil
            throw error as? Failure ?? Failure(reason: reason(of: error), code: code, isRetriable: isRetriable)
        }
    }

    private func detectFailure(timeout: Milliseconds) async throws -> Failure {
        var misses = 0
        while misses < 2 {
            if misses == 0 { try await node.runtime.sleep(Self.probeInterval) }
            try checkIsWanted()
            let last = activeAt.load(ordering: .relaxed)
            let silence = node.runtime.now - last
            if silence >= timeout {
                return Failure(reason: "the transfer stalled", isRetriable: timeout == Self.readTimeout)
            }
            let isAlive = silence < Self.probeInterval ? true : await node.peers.isAlive(address)
            misses = isAlive ? 0 : misses + 1
        }
        return Failure(reason: "it does not respond")
    }

    private func checkIsWanted() throws {
        try Task.checkCancellation()
        guard isWanted() else { throw TransferError("the transfer was replaced or aborted") }
    }
}
