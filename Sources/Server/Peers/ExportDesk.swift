internal import Engines
internal import FlotillaSharding
internal import FoundationEssentials
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization
internal import Wire

/// The sender's side of families in motion: writes them into files when a receiver asks, and hands the files out. An
/// `ExportTable` decides who shares them and when they go.
///
/// An export is made at disk speed and holds no snapshot of the engine afterwards, so a slow receiver costs disk space
/// and nothing else. Without space for the files, it is a `StreamedExport` instead.
final class ExportDesk: Sendable {
    typealias Subject = ExportTable.Subject
    /// Tells in which form a shared export is wanted now. If that changes its maker may give up: it is called again.
    typealias Wanted = @Sendable () -> String?
    typealias Make = @Sendable (_ directory: String, _ format: @escaping Wanted) throws -> Contents

    struct Contents: Sendable {
        let header: [UInt8]
        let manifests: [FamilyManifest]
        var stream: StreamedExport?
        /// Set for a stream.
        var allowance: StreamAllowance?
    }

    /// With its headers, a piece fits into one HTTP/2 frame of 256 KiB. Larger pieces are copied more often.
    private static let pieceBytes: Int = 240 << 10
    /// A reader that takes nothing for so long is dropped: its export is kept as long as it reads.
    private static let stallMax: Duration = .seconds(60)
    private static let missing: KvError = KvError(
        .notFound, "no such export or file; the export has expired, or was closed because the node needs disk space")

    private struct Export {
        let staging: StagingArea
        var directory: String
        var header: [UInt8]
        var manifests: [FamilyManifest]
        var stream: StreamedExport?
        var allowance: StreamAllowance?
    }

    private struct State {
        var table = ExportTable()
        var exports: [UInt64: Export] = [:]
        /// What others wait for.
        var making: [UInt64: Task<ExportOffer, any Error>] = [:]
    }

    private let pacer: TransferPacer
    private let state = Mutex(State())

    init(_ pacer: TransferPacer) { self.pacer = pacer }

    /// An export for a receiver. `make` writes into a new directory, family `n` into `n/`, on a thread that may wait.
    /// - Parameter subject: several receivers may have it: it is made once, and gone when the last of them has closed it.
    func open(_ subject: Subject? = nil, in staging: StagingArea, _ make: @escaping Make) async throws -> ExportOffer {
        removeIdle()
        if let subject { remove { $0.makeWay(for: subject) } }
        let id = UInt64.random(in: 1...UInt64.max)
        let task = try state.withLock { state -> Task<ExportOffer, any Error> in
            switch state.table.open(subject, as: id, now: HostClock.monotonic()) {
            case .full: throw KvError(.busy, "too many exports are open", retryAfterMilliseconds: 500)
            case .make:
                let task = Task { try await self.make(id, in: staging, make) }
                state.making[id] = task
                return task
            case .wait(let shared):
                if let task = state.making[shared] { return task }
            case .ready(let shared):
                if let export = state.exports[shared] {
                    let offer = ExportOffer(id: shared, header: export.header, manifests: export.manifests)
                    return Task { offer }
                }
            }
            throw KvError(.internal, "a registered export is missing")
        }
        return try await task.value
    }

    /// Takes over a directory with the files of a frozen shard, for members that are away. False: it is still the caller's.
    func keep(
        _ shard: ShardEpoch, _ fetched: ExportFetch.Fetched, at directory: String, in staging: StagingArea,
        for members: Int, free: UInt64
    ) -> Bool {
        let (id, bytes) = (UInt64.random(in: 1...UInt64.max), fetched.manifests.first?.fileBytes ?? 0)
        let export = Export(
            staging: staging, directory: directory, header: fetched.header, manifests: fetched.manifests)
        let isKept = state.withLock { state in
            guard state.table.keep(shard, as: id, for: members, bytes: bytes, free: free, now: HostClock.monotonic())
            else { return false }
            state.exports[id] = export
            return true
        }
        if isKept { expire(id) }
        return isKept
    }

    func mayKeep(_ bytes: UInt64, free: UInt64) -> Bool { state.withLock { $0.table.mayKeep(bytes, free: free) } }

    /// Room is short.
    func removeKept() { remove { $0.removeKept() } }

    /// Returns whether it closed any.
    @discardableResult
    func closeStreams(where isExceeded: (StreamAllowance) -> Bool = { _ in true }) -> Bool {
        let closing = state.withLock { $0.exports.compactMapValues(\.allowance) }.filter { isExceeded($1) }.map(\.key)
        remove { table in
            for id in closing { table.failed(id) }
            return closing
        }
        return !closing.isEmpty
    }

    private func make(_ id: UInt64, in staging: StagingArea, _ make: @escaping Make) async throws -> ExportOffer {
        let wanted: Wanted = { [self] in state.withLock { $0.table.format(of: id) } }
        // Each further round has fewer forms to choose from.
        while true {
            let format = wanted()
            var directory: String?
            let made: Result<Export, any Error>
            do {
                let place = try staging.make("out")
                directory = place
                // Only the export of a migrating shard is shared, and so has a common format.
                let priority = format == nil ? .low : pacer.pace.priority
                let contents = try await offloadLong(at: priority) { try make(place, wanted) }
                made = .success(
                    Export(
                        staging: staging, directory: place, header: contents.header, manifests: contents.manifests,
                        stream: contents.stream, allowance: contents.allowance))
            } catch { made = .failure(error) }
            let isOver = state.withLock { state in
                if (try? made.get())?.stream != nil { state.table.restrict(id, to: ChunkFormat.portable) }
                let form = (try? made.get())?.manifests.first?.format ?? format
                if let wanted = state.table.format(of: id), wanted != form { return false }
                state.making[id] = nil
                state.exports[id] = try? made.get()
                if case .success = made {
                    state.table.made(id, now: HostClock.monotonic())
                } else {
                    state.table.failed(id)
                }
                return true
            }
            if isOver, case .success(let export) = made {
                expire(id)
                return ExportOffer(
                    id: id, header: export.header, manifests: export.manifests, isStreamed: export.stream != nil)
            }
            if isOver, case .failure(let error) = made {
                if let directory { staging.removeSoon(directory) }
                throw error
            }
            // Now: the next round asks for the same room.
            if let directory { try? await offloadLong { staging.remove(directory) } }
        }
    }

    /// Has the export go once it has been idle for too long.
    private func expire(_ id: UInt64) {
        Task { [weak self] in
            while let wait = self?.idleWait(id) {
                try? await Task.sleep(for: .milliseconds(Int64(clamping: wait)))
                self?.removeIdle()
            }
        }
    }

    /// The time of what is kept becomes shorter once it has been read.
    private func idleWait(_ id: UInt64) -> Milliseconds? {
        let now = HostClock.monotonic()
        return state.withLock { $0.table.looksIdle(id, now: now) }.map { min($0 - min($0, now), ExportTable.idleMax) }
    }

    private func removeIdle() { remove { $0.removeIdle(now: HostClock.monotonic()) } }

    private func remove(_ choose: (inout ExportTable) -> [UInt64]) {
        let gone = state.withLock { state in choose(&state.table).compactMap { state.exports.removeValue(forKey: $0) } }
        for export in gone {
            export.stream?.close()
            export.staging.removeSoon(export.directory)
        }
    }

    /// A part of one file of an export.
    struct Part: Sendable {
        var id: UInt64
        var family: Int
        var file: Int
        var offset: UInt64
        /// 0: the rest of the file.
        var length: UInt64
    }

    /// Sends a part of one file, piece by piece.
    func read(_ part: Part, _ send: @escaping ExportPieceFrame.Sink) async throws {
        let found = state.withLock { state -> (String, StreamedExport?)? in
            guard let export = state.exports[part.id], export.manifests.indices.contains(part.family) else {
                return nil
            }
            let files = export.manifests[part.family].files
            guard files.indices.contains(part.file) else { return nil }
            guard state.table.beginRead(part.id) else { return nil }
            return ("\(export.directory)/\(part.family)/\(files[part.file].name)", export.stream)
        }
        guard let (path, stream) = found else { throw Self.missing }
        defer {
            state.withLock { $0.table.endRead(part.id, now: HostClock.monotonic()) }
        }
        // A write waits for the reader to make room. A reader that is slow on purpose asks for little at a time.
        try await withIdleDeadline(Self.stallMax) { [self] pulse in
            let file = stream == nil ? try FilePieces(reading: path, from: part.offset) : nil
            var chunk: ArraySlice<UInt8> = []
            if let stream {
                guard let bytes = try await offload({ try stream.chunk(part.file, ofFamily: part.family) }) else {
                    throw Self.missing
                }
                chunk = bytes.dropFirst(Int(clamping: part.offset))
            }
            var left = part.length == 0 ? UInt64.max : part.length
            while left > 0 {
                let piece = try ExportPieceFrame(capacity: Int(min(UInt64(Self.pieceBytes), left))) { buffer in
                    if let count = try file?.read(into: buffer) { return count }
                    let next = chunk.prefix(buffer.count)
                    chunk = chunk.dropFirst(next.count)
                    next.withUnsafeBytes { buffer.copyMemory(from: $0) }
                    return next.count
                }
                let count = piece.data.count
                guard count > 0 else { break }
                try await send(piece)
                left -= UInt64(count)
                pulse.beat()
                try await pacer.carry(count, receivers: state.withLock { $0.table.holders(of: part.id) })
            }
        }
    }

    func close(_ id: UInt64) { remove { $0.close(id) ? [id] : [] } }
}

/// An export that lies ready, and what its receiver needs to know of it.
struct ExportOffer: Sendable {
    /// Whose state a copy is.
    struct Source: Sendable {
        var id: UInt64
        var engine: String
        /// It led, and had confirmed that.
        var leads: Bool
    }

    /// Names the export in the calls that follow.
    var id: UInt64
    /// Of a group: a snapshot header (docs/reference/formats.md).
    var header: [UInt8]
    /// One for each family.
    var manifests: [FamilyManifest]
    /// The export has taken over the engine snapshot from which it was made.
    var isStreamed: Bool = false
    /// Of a copy only.
    var source: Source?
    /// Of a Raft snapshot: no second replica has confirmed its content.
    var isUnverified: Bool = false
    /// Of a Raft snapshot: the receiver must save its old rows first.
    var needsSetAside: Bool = false
}
