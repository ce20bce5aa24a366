internal import Bytes
package import Engines
package import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog
internal import Synchronization

/// The destination of one export's batches.
protocol BatchSink: Sendable {
    /// It can use the free pages in the engine's files, which a discarded copy leaves behind.
    static var loadsIntoEngine: Bool { get }

    /// An empty batch ends its family.
    func add(_ batch: [UInt8], _ id: BatchID) async throws
    /// Throws unless the stored data matches the confirmed manifests.
    func verify(_ manifests: [FamilyManifest]) async throws
    func discard()
}

struct ExportSender: Sendable {
    var party: Party
    var address: String
    var terms: ExportTerms
    /// It is on this host, and does not lead. The leader's export can serve all receivers instead.
    var isSkippedIfDiskIsTight: Bool = false
}

extension SourceGroup {
    /// For a receiver that shares no export.
    func senders(of formats: [String]) -> [ExportSender] {
        addresses.map { ExportSender(party: party, address: $0, terms: ExportTerms(formats: formats, receivers: 1)) }
    }
}

/// The receiver of one transfer. It stores each batch while the next one arrives. One task uses it at a time.
///
///     open ─> read and store … ─> finish ─> close ─> verify
///       └── the next sender <── a sender fails
final class ExportFetch<Sink: BatchSink>: @unchecked Sendable {
    private let node: any TransferNode
    private let subject: ExportSubject
    private let isWanted: @Sendable () -> Bool
    private let makeSink: @Sendable (ExportOffer) async throws -> Sink
    let progress: TransferProgress
    /// The first one is the current sender.
    private(set) var senders: [ExportSender]

    private var reader: ExportReader?
    private var sink: Sink?
    /// Of the export that the sink receives.
    private var header: [UInt8] = []
    private var reservation: DiskRoom.Promise?
    private var storedBytes: UInt64 = 0
    private var reusableBytes: UInt64 = 0
    /// A batch that has arrived, and is not stored yet.
    private var pending: (id: BatchID, bytes: [UInt8])?

    /// - Parameter isWanted: is polled, and ends the transfer by returning false.
    init(
        _ subject: ExportSubject, from senders: [ExportSender], on node: any TransferNode,
        isWanted: @escaping @Sendable () -> Bool = { true },
        into makeSink: @escaping @Sendable (ExportOffer) async throws -> Sink
    ) {
        (self.node, self.subject, self.senders) = (node, subject, senders)
        (self.isWanted, self.makeSink, progress) = (isWanted, makeSink, TransferProgress(node.runtime))
    }

    private var space: TransferSpace { node.transferSpace }

    /// Returns the confirmed export and its verified copy, or throws a `TransferError` if no sender delivers one.
    ///
    /// After a `CancellationError`, call it again to resume, or call `discard`.
    func run() async throws -> (offer: ExportOffer, sink: Sink) {
        if reader == nil, let reason = space.obstacle(to: subject) { throw lackOfSpace(reason) }
        let available = space.availableBytes
        var (failure, isBusy) = (String?.none, false)
        while let sender = senders.first {
            do { return try await fetch(from: sender) } catch let error as CancellationError {
                throw error
            } catch let error as ExportReader.Failure where error.code == .noSpace && sender.terms.takesFiles {
                retryWithoutFiles(error.reason)
            } catch let error as ExportReader.Failure {
                discard()
                failure = failure ?? "group \(sender.party.gid)'s node at \(sender.address): \(error.reason)"
                isBusy = isBusy || error.code == .busy
                senders.removeFirst()
                // A busy group has the data, and is worth waiting for.
                if isBusy, senders.first?.party != sender.party { break }
            } catch EngineError.unsupported(let reason) where sender.terms.takesFiles {
                // For example, the replicas' directories are on different file systems.
                retryWithoutFiles(reason)
            } catch {
                discard()
                guard (error as? EngineError)?.isForWantOfRoom == true else { throw error }
                // The real need is unknown.
                space.noteShortage(of: subject, taking: available.addingClamped(available / 2))
                throw lackOfSpace("its rows do not fit into the \(available >> 20) MiB that were free; free disk space")
            }
        }
        throw TransferError(failure ?? "no node has the data", isBusy: isBusy)
    }

    private func retryWithoutFiles(_ reason: String) {
        node.log.warning("continuing the transfer without shared files: \(reason)")
        discard()
        senders[0].terms.takesFiles = false
    }

    func discard() {
        reader.take()?.close()
        discardCopy()
    }

    private func discardCopy() {
        sink.take()?.discard()
        (pending, reservation) = (nil, nil)
    }

    private func fetch(from sender: ExportSender) async throws -> (ExportOffer, Sink) {
        let reader =
            try reader ?? ExportReader(sender.address, of: sender.party, on: node, progress, isWanted: isWanted)
        self.reader = reader
        if !reader.isOpen { try await reader.open(subject, sender.terms) }
        while true {
            let sink = if let sink { sink } else { try await begin(reader) }
            self.sink = sink
            var isComplete = true
            do { try await copy(from: reader, to: sink) } catch let error as ExportReader.Failure
                where error.code == .notFound && reader.offer.outline != nil
            {
                // The confirmation has the reason, or another export.
                isComplete = false
            }
            try await reader.confirm()
            guard isComplete, reader.offer.header == header else {
                discardCopy()
                continue
            }
            self.reader.take()?.close()
            try await sink.verify(reader.offer.manifests)
            (self.sink, reservation) = (nil, nil)
            return (reader.offer, sink)
        }
    }

    private func begin(_ reader: ExportReader) async throws -> Sink {
        storedBytes = 0
        if Sink.loadsIntoEngine {
            reusableBytes = try await node.runtime.offload { [node] in
                (try? node.engine.statistics().reusableBytes) ?? 0
            }
        }
        try await reserve(reader.offer.size.bytes, reader)
        space.forgetShortage(of: subject)
        header = reader.offer.header
        reader.rewind()
        return try await makeSink(reader.offer)
    }

    /// Unless the estimated total fits easily, it asks for the exact one.
    private func reserve(_ estimate: UInt64, _ reader: ExportReader) async throws {
        func remainder(of total: UInt64) -> UInt64 { total - min(total, max(storedBytes, reusableBytes)) }
        reservation = nil
        if !space.hasAmpleSpace(for: remainder(of: estimate)) {
            // The sender would now write its whole export to this disk.
            if senders[0].isSkippedIfDiskIsTight, storedBytes == 0 {
                throw ExportReader.Failure(reason: "its export and the copy may not both fit on this host's disk")
            }
            try await reader.confirm()
        }
        let total = reader.offer.outline == nil ? reader.offer.size.bytes : estimate
        reservation = space.reserve(remainder(of: total))
        guard reservation == nil else { return }
        space.noteShortage(of: subject, taking: total - min(total, reusableBytes))
        throw lackOfSpace(
            "a transfer needs \(remainder(of: total) >> 20) MiB of disk space, and \(space.availableBytes >> 20) MiB are free"
        )
    }

    private func copy(from reader: ExportReader, to sink: Sink) async throws {
        if pending == nil, reader.offer.header == header { pending = try await reader.next() }
        while let (id, batch) = pending {
            // The estimate of compressed rows can be far too low.
            if reader.offer.outline != nil, storedBytes > reader.offer.size.bytes {
                try await reserve(progress.current.totalBytes, reader)
            }
            guard reader.offer.header == header else { return }
            let bytes = ExportBatch.dataBytes(batch)
            (pending, storedBytes) = (nil, storedBytes + UInt64(bytes))
            guard storedBytes <= reusableBytes || space.canStore(batch.count) else {
                throw EngineError.noSpace(place: "a transfer")
            }
            // A cancellation does not interrupt it, so the transfer can resume after this batch.
            let storing = node.runtime.spawn { try await sink.add(batch, id) }
            do { pending = try await reader.next() } catch {
                try await storing.value
                throw error
            }
            try await storing.value
            if storedBytes > reusableBytes { reservation?.used(UInt64(bytes)) }
            reader.recycle(batch)
        }
    }

    private func lackOfSpace(_ reason: String) -> TransferError {
        // Frees space for the next attempt.
        node.exports.removeKept()
        return TransferError(reason, lacksSpace: true)
    }
}

extension TransferNode {
    /// Loads a Raft snapshot or a repair into unmapped families, which the caller maps or discards.
    package func fetchFamilies(
        _ subject: ExportSubject, from source: SourceGroup, isWanted: @escaping @Sendable () -> Bool = { true }
    ) async throws -> (offer: ExportOffer, header: SnapshotHeader, families: [FamilyID]) {
        let senders = source.senders(of: engine.batchFormats)
        let fetch = ExportFetch(subject, from: senders, on: self, isWanted: isWanted) { [self] offer in
            let header = try SnapshotHeader(encoded: offer.header)
            guard header.families.count == offer.familyCount else {
                throw EngineError.corruption(place: "snapshot header")
            }
            if case .snapshot = subject { try await prepare(for: ClusterVersion(of: header)) }
            return FamilyImport(format: offer.format, .rebuild, on: self)
        }
        throttle.rebuild.withLock { $0 = fetch.progress }
        defer {
            fetch.discard()
            throttle.rebuild.withLock { if $0 === fetch.progress { $0 = nil } }
        }
        let (offer, copy) = try await fetch.run()
        return (offer, try SnapshotHeader(encoded: offer.header), copy.families)
    }
}
