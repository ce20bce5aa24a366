internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Streams one engine snapshot to its receivers.
///
///     scan ─> memory ─┬─> discarded, once every receiver has the batch
///                     ├─> a file, for a slow receiver
///                     └─> scanned again on request, if the disk has no space ("pinned")
///
/// For a sole receiver on this host, each batch goes to a file at once, and a `FileReference` takes its place.
final class ExportStream: Sendable {
    static let missing: KvError = KvError(
        .notFound, "no such export or file; the export has expired, or was closed because the node needs disk space")
    /// So few log entries make no engine's files grow much behind an open snapshot.
    private static let cheapEntriesMax: LogIndex = 100

    private struct State {
        var window: BatchWindow
        /// The formats that all receivers support. Only one is left once the scan has started.
        var formats: [String]
        var sendsFiles: Bool = false
        /// The references that have left the window unread.
        var references: [BatchID: [UInt8]] = [:]
        var offer: ExportOffer?
        /// The batches of each family so far.
        var counts: [Int] = []
        var directory: String?
        var reservation: DiskRoom.Promise?
        /// Set while it is pinned.
        var allowance: StreamAllowance?
        /// Set once it is closed.
        var failure: (any Error)?

        var isComplete: Bool { offer != nil && offer?.outline == nil }
    }

    private let node: any TransferNode
    private let kind: ExportStore.Kind
    private let state: Monitor<State>
    private let scan: Mutex<ExportScan?> = Mutex(nil)

    init(_ window: BatchWindow, kind: ExportStore.Kind, on node: any TransferNode) {
        (self.node, self.kind) = (node, kind)
        state = Monitor(State(window: window, formats: node.engine.batchFormats))
    }

    /// A complete portable export, which takes over a directory with its batches.
    convenience init(_ offer: ExportOffer, in directory: String, on node: any TransferNode) {
        self.init(BatchWindow(bytesMax: 0, receivers: 0, now: 0), kind: .kept, on: node)
        state.withLock {
            ($0.offer, $0.counts, $0.directory) = (offer, offer.manifests.map(\.files.count), directory)
            $0.formats = [ChunkFormat.portable]
        }
    }

    var allowance: StreamAllowance? { state.withLock { $0.failure == nil ? $0.allowance : nil } }
    var receiverCount: Int { state.withLock { $0.window.receiverCount } }
    var memoryBytes: Int { state.withLock { $0.window.bytesMax } }
    private var priority: MovePriority { kind.isMigration ? node.throttle.current.priority : .low }

    var diskWouldFill: KvError {
        KvError(
            .noSpace, "writes during the export would fill the disk of \(node.address); free disk space, or write less")
    }

    // MARK: - Receivers

    /// Returns false if the receiver needs another export.
    func join(_ ticket: ExportTicket) -> Bool {
        state.update { state in
            let common = state.formats.filter { $0 == ChunkFormat.portable || ticket.terms.formats.contains($0) }
            guard state.failure == nil, state.window.isJoinable, !common.isEmpty else { return false }
            if state.sendsFiles, state.offer != nil { return false }
            state.formats = common
            state.sendsFiles = state.offer == nil && state.window.receiverCount == 0 && ticket.terms.takesFiles
            state.window.join(ticket.id)
            return true
        }
    }

    func leave(_ receiver: UInt64) { state.update { $0.window.leave(receiver) } }
    func stopWaiting() { state.update { $0.window.stopWaiting() } }

    /// Waits until the scan has started. The result has an outline, because no replica has confirmed the export yet.
    func outline() async throws -> ExportOffer {
        let offer = try await state.wait { state in
            if let failure = state.failure { throw failure }
            return state.offer
        }
        let outline = ExportOffer.Outline(format: offer.format, familyCount: offer.familyCount, estimate: offer.size)
        return ExportOffer(id: 0, header: offer.header, outline: outline)
    }

    /// Waits until the batch is produced. The result is empty after a family's last batch.
    func batch(_ id: BatchID, for receiver: UInt64) async throws -> [UInt8] {
        state.update { $0.window.request(id, by: receiver) }
        let (cached, directory) = try await state.wait { state -> ([UInt8]?, String?)? in
            guard state.failure == nil, id.family < state.offer?.familyCount ?? 0 else { throw Self.missing }
            if id.number < state.counts.dropFirst(id.family).first ?? 0 {
                return (state.window[id] ?? state.references[id], state.directory)
            }
            return state.isComplete || id.family < state.counts.count - 1 ? ([], nil) : nil
        }
        if let cached { return cached }
        return try await node.runtime.offload { [self] in
            if let directory { return try node.files.read(id.path(in: directory)) }
            guard let bytes = try withScan({ try $0.rebuild(id) }) else { throw Self.missing }
            return bytes
        }
    }

    /// It does not wait for a batch that is being produced.
    func close(_ reason: any Error = missing) {
        let directory = state.update { state in
            (state.failure, state.reservation) = (state.failure ?? reason, nil)
            return state.directory.take()
        }
        if let directory { node.files.directories.removeSoon(directory) }
        scan.withLockIfAvailable { $0.take()?.close() }
    }

    // MARK: - Producing

    /// Returns the manifests. If it throws, it has stopped using the snapshot.
    func run(_ open: @escaping @Sendable () throws -> ExportSource) async throws -> ExportOffer {
        do {
            let (source, offer) = try await node.runtime.offload { try self.begin(open) }
            let sendsTables = state.withLock(\.sendsFiles) && offer.format != ChunkFormat.portable
            let tables = sendsTables ? TableFiles(in: try await node.runtime.offload { try self.directory() }) : nil
            let cheapUntil = (node.replica?.status.applied ?? 0) + Self.cheapEntriesMax
            while true {
                let manifests = try await node.runtime.offload(at: priority) {
                    try self.produce(source, tables, ofAbout: offer.size.bytes, cheapUntil: cheapUntil)
                }
                if let manifests {
                    let complete = ExportOffer(id: 0, header: offer.header, manifests: manifests)
                    state.update { ($0.offer, $0.reservation) = (complete, nil) }
                    return complete
                }
                try await waitForReceivers()
            }
        } catch {
            close(error)
            try? await node.runtime.offload { self.releaseSnapshot() }
            throw state.withLock { $0.failure } ?? error
        }
    }

    private func begin(_ open: () throws -> ExportSource) throws -> (ExportSource, ExportOffer) {
        let source = try node.noticingDamage(open)
        let estimate = FamilyStatistics(sum: source.families.compactMap { try? node.engine.statistics(of: $0) })
        // A receiver on this host needs as much space again. Without it, the export stays open to other receivers.
        if !node.transferSpace.hasAmpleSpace(for: estimate.bytes) { state.withLock { $0.sendsFiles = false } }
        // Only portable chunks can be scanned again, so other batches need space for files from the start.
        let needsFiles = state.withLock { $0.formats[0] != ChunkFormat.portable || $0.sendsFiles }
        let reservation = needsFiles ? node.transferSpace.reserveWithMargin(estimate.bytes) : nil
        let offer = state.update { state in
            (state.formats, state.reservation) = (
                [reservation == nil ? ChunkFormat.portable : state.formats[0]], reservation
            )
            if reservation == nil { state.sendsFiles = false }
            let offer = ExportOffer(
                id: 0, header: source.header,
                outline: .init(format: state.formats[0], familyCount: source.families.count, estimate: estimate))
            state.offer = offer
            return offer
        }
        let batchBytes = min(node.settings.batchBytes, kind == .backup ? ExportBatch.targetBytes : .max)
        let started = ExportScan(source, format: offer.format, batchBytes: batchBytes, on: node)
        scan.withLock { $0 = started }
        return (source, offer)
    }

    /// Returns the manifests at the end, or `nil` if it must wait for the receivers. It blocks.
    private func produce(_ source: ExportSource, _ tables: TableFiles?, ofAbout bytes: UInt64, cheapUntil: LogIndex)
        throws
        -> [FamilyManifest]?
    {
        while true {
            if let failure = state.withLock({ $0.failure }) { throw failure }
            if state.withLock({ $0.window.isFull }) { try checkSpace(for: bytes) }
            switch state.withLock({ $0.window.next(now: node.runtime.now) }) {
            case .wait: return nil
            case .spill(let id, let batch):
                do { if allowance == nil { try spill(id, batch, of: bytes) } } catch let error as EngineError
                    where error.isForWantOfRoom
                { try pin() }
                state.withLock { $0.window.didSpill() }
            case .produce:
                guard let (id, batch) = try withScan({ try $0.next() }) else {
                    defer { if allowance == nil { releaseSnapshot() } }
                    return try withScan(\.manifests)
                }
                let sent = try state.withLock(\.sendsFiles) ? handOver(id, batch, tables, of: bytes) : batch
                let isCheap =
                    node.engine.capabilities.snapshotsMayLinger || node.replica?.status.applied ?? 0 < cheapUntil
                state.update { state in
                    state.counts += repeatElement(0, count: id.family + 1 - state.counts.count)
                    state.counts[id.family] += 1
                    state.window.append(id, sent, isSnapshotCheap: isCheap)
                }
                try source.didProduce()
            }
        }
    }

    private func waitForReceivers() async throws {
        let step = state.withLock { $0.window.next(now: node.runtime.now) }
        guard case .wait(let deadline) = step else { return }
        let timer = node.runtime.timer(at: deadline + 1) { [state] in state.update { _ in } }
        defer { timer?.cancel() }
        try await state.wait { $0.failure == nil && $0.window.next(now: node.runtime.now) == step ? nil : () }
    }

    private func withScan<Value: Sendable>(_ body: (ExportScan) throws -> Value) throws -> Value {
        defer { if state.withLock({ $0.failure != nil }) { releaseSnapshot() } }
        return try scan.withLock { scan in
            guard let scan else { throw Self.missing }
            return try node.noticingDamage { try body(scan) }
        }
    }

    private func releaseSnapshot() { scan.withLock { $0.take()?.close() } }

    // MARK: - Disk space

    /// An export that exceeds its memory reserves space for files, or is pinned.
    private func checkSpace(for bytes: UInt64) throws {
        let space = node.transferSpace
        if let allowance {
            if space.mustEndStream(allowance) { throw diskWouldFill }
        } else if space.hasSpaceForExport, let reservation = state.withLock(\.reservation) ?? space.reserve(bytes) {
            state.withLock { $0.reservation = reservation }
        } else {
            try pin()
        }
    }

    private func directory() throws -> String {
        let directory = try state.withLock(\.directory) ?? node.files.directories.make("out")
        state.withLock { $0.directory = directory }
        return directory
    }

    /// Writes the batch to a file, and returns its reference.
    private func handOver(_ id: BatchID, _ batch: [UInt8], _ tables: TableFiles?, of bytes: UInt64) throws -> [UInt8] {
        defer { state.withLock(\.reservation)?.used(UInt64(batch.count)) }
        if let tables { return FileReference.make(for: batch, in: try tables.append(batch)) }
        // A receiver that keeps up deletes the chunk before it reaches the disk.
        let (path, isBehind) = (id.path(in: try directory()) + ".chunk", state.withLock { !$0.references.isEmpty })
        try node.files.write(batch, to: path, sync: isBehind && needsSync(bytes))
        return FileReference.make(for: batch, in: path)
    }

    private func spill(_ id: BatchID, _ batch: [UInt8], of bytes: UInt64) throws {
        if FileReference.isOne(batch) { return state.withLock { $0.references[id] = batch } }
        try node.files.write(batch, to: id.path(in: directory()), sync: needsSync(bytes))
        state.withLock(\.reservation)?.used(UInt64(batch.count))
    }

    private func needsSync(_ exportBytes: UInt64) -> Bool {
        exportBytes <= pacedBytesMax && (exportBytes > passingBytesMax || node.throttle.current.isShared)
    }

    private func pin() throws {
        guard state.withLock({ $0.formats == [ChunkFormat.portable] && !$0.sendsFiles }) else { throw diskWouldFill }
        node.log.info("exporting without files, because they do not fit on the disk")
        if let directory = state.withLock({ $0.directory.take() }) { node.files.directories.remove(directory) }
        node.exports.removeKept()
        guard let allowance = node.transferSpace.streamAllowance(for: kind) else { throw diskWouldFill }
        state.withLock { ($0.allowance, $0.reservation) = (allowance, nil) }
    }
}
