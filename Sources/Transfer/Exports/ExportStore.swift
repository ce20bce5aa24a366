internal import Engines
package import FlotillaSharding
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// The sender of transfers: it creates exports and serves their files. An `ExportTable` decides on sharing and expiry.
///
/// An export is written at disk speed and then releases its engine snapshot, so a slow receiver costs only disk space.
/// Without space for the files, it is a `StreamedExport` instead.
package final class ExportStore: Sendable {
    /// Writes the files, and may block. It may throw once a shared export's `format` changes, and is then called again.
    typealias Make = @Sendable (_ directory: String, _ format: @escaping @Sendable () -> String?) throws -> Contents
    /// Fills a buffer of `capacity` bytes, sends it unless it is empty, and returns the result of `fill`.
    package typealias Send = (_ capacity: Int, _ fill: (UnsafeMutableRawBufferPointer) throws -> Int) async throws ->
        Int

    struct Contents: Sendable {
        let header: [UInt8]
        let manifests: [FamilyManifest]
        var stream: StreamedExport?
        /// Set for a stream.
        var allowance: StreamAllowance?
    }

    private struct State {
        var table: ExportTable = ExportTable()
        var exports: [UInt64: (directory: String, contents: Contents)] = [:]
        var making: [UInt64: Task<ExportOffer, any Error>] = [:]
    }

    /// With its headers, a piece fits into one HTTP/2 frame of 256 KiB. Larger pieces are copied more often.
    private static let pieceBytes: UInt64 = 240 << 10
    private static let missing: KvError = KvError(
        .notFound, "no such export or file; the export has expired, or was closed because the node needs disk space")

    private let runtime: any Runtime
    private let files: any TransferFiles
    private let pacer: TransferPacer
    private let state: Mutex<State> = Mutex(State())

    package init(_ runtime: any Runtime, _ files: any TransferFiles, _ pacer: TransferPacer) {
        (self.runtime, self.files, self.pacer) = (runtime, files, pacer)
    }

    // MARK: - Creating

    /// - Parameter subject: lets receivers share the export. It is deleted when the last one closes it.
    func open(_ subject: ExportTable.Subject? = nil, _ make: @escaping Make) async throws -> ExportOffer {
        removeIdle()
        if let subject { remove { $0.makeWay(for: subject) } }
        let id = runtime.random()
        let task = try state.withLock { state -> Task<ExportOffer, any Error> in
            switch state.table.open(subject, as: id, now: runtime.now) {
            case .full: throw KvError(.busy, "too many exports are open", retryAfterMilliseconds: 500)
            case .make:
                let task = runtime.spawn { try await self.make(id, make) }
                state.making[id] = task
                return task
            case .wait(let shared):
                if let task = state.making[shared] { return task }
            case .ready(let shared):
                if let ready = state.exports[shared]?.contents {
                    return runtime.spawn { ExportOffer(id: shared, header: ready.header, manifests: ready.manifests) }
                }
            }
            throw KvError(.internal, "a registered export is missing")
        }
        return try await task.value
    }

    private func make(_ id: UInt64, _ make: @escaping Make) async throws -> ExportOffer {
        let wanted: @Sendable () -> String? = { [self] in state.withLock { $0.table.format(of: id) } }
        // Each further round has fewer formats to choose from.
        while true {
            let format = wanted()
            var directory: String?
            let result: Result<Contents, any Error>
            do {
                let path = try files.directories.make("out")
                directory = path
                // Only the export of a migrating shard is shared, and so has a common format.
                let priority = format == nil ? .low : pacer.pace.priority
                result = .success(try await runtime.offload(at: priority) { try make(path, wanted) })
            } catch { result = .failure(error) }
            guard register(try? result.get(), as: id, in: directory, requested: format) else {
                // The next round needs the space.
                if let directory { try? await runtime.offload(at: .low) { self.files.directories.remove(directory) } }
                continue
            }
            if case .failure = result, let directory { files.directories.removeSoon(directory) }
            let contents = try result.get()
            expire(id)
            var offer = ExportOffer(id: id, header: contents.header, manifests: contents.manifests)
            offer.isStreamed = contents.stream != nil
            return offer
        }
    }

    /// Records an export or its failure. Returns false if the receivers need another format by now.
    private func register(_ contents: Contents?, as id: UInt64, in directory: String?, requested: String?) -> Bool {
        state.withLock { state in
            if contents?.stream != nil { state.table.restrict(id, to: ChunkFormat.portable) }
            let format = contents?.manifests.first?.format ?? requested
            if let wanted = state.table.format(of: id), wanted != format { return false }
            state.making[id] = nil
            if let contents, let directory {
                state.exports[id] = (directory, contents)
                state.table.made(id, now: runtime.now)
            } else {
                state.table.failed(id)
            }
            return true
        }
    }

    /// Keeps the files of a frozen shard for unreachable members. If it returns true, it owns the directory.
    func keep(_ shard: ShardEpoch, _ fetched: ExportFetch.Fetched, at directory: String, for members: Int, free: UInt64)
        -> Bool
    {
        let (id, bytes) = (runtime.random(), fetched.manifests.first?.fileBytes ?? 0)
        let isKept = state.withLock { state in
            guard state.table.keep(shard, as: id, for: members, bytes: bytes, free: free, now: runtime.now) else {
                return false
            }
            state.exports[id] = (directory, Contents(header: fetched.header, manifests: fetched.manifests))
            return true
        }
        if isKept { expire(id) }
        return isKept
    }

    func mayKeep(_ bytes: UInt64, free: UInt64) -> Bool { state.withLock { $0.table.mayKeep(bytes, free: free) } }

    // MARK: - Reading

    /// - Parameter length: 0 for the rest of the file.
    package func read(_ id: UInt64, family: Int, file: Int, offset: UInt64, length: UInt64, send: Send) async throws {
        let (path, stream) = try state.withLock { state in
            guard let (directory, contents) = state.exports[id], contents.manifests.indices.contains(family),
                contents.manifests[family].files.indices.contains(file), state.table.beginRead(id)
            else { throw Self.missing }
            return ("\(directory)/\(family)/\(contents.manifests[family].files[file].name)", contents.stream)
        }
        defer { state.withLock { $0.table.endRead(id, now: runtime.now) } }
        let fill: (UnsafeMutableRawBufferPointer) throws -> Int
        if let stream {
            guard let chunk = try await runtime.offload({ try stream.chunk(file, ofFamily: family) }) else {
                throw Self.missing
            }
            fill = Self.reader(of: chunk.dropFirst(Int(clamping: offset)))
        } else {
            fill = try files.reader(path, from: offset)
        }
        var left = length == 0 ? .max : length
        while left > 0, case let count = try await send(Int(min(Self.pieceBytes, left)), fill), count > 0 {
            left -= UInt64(count)
            try await pacer.carry(count, receivers: state.withLock { $0.table.holders(of: id) })
        }
    }

    package static func reader(of bytes: ArraySlice<UInt8>) -> (UnsafeMutableRawBufferPointer) -> Int {
        var rest = bytes
        return { buffer in
            let next = rest.prefix(buffer.count)
            rest = rest.dropFirst(next.count)
            next.withUnsafeBytes { buffer.copyMemory(from: $0) }
            return next.count
        }
    }

    // MARK: - Deleting

    package func close(_ id: UInt64) { remove { $0.close(id) ? [id] : [] } }

    package func removeKept() { remove { $0.removeKept() } }

    /// Returns whether it closed any.
    @discardableResult
    package func closeStreams(where isExceeded: (StreamAllowance) -> Bool = { _ in true }) -> Bool {
        let streams = state.withLock { $0.exports.compactMapValues { $0.contents.allowance } }
        let closing = streams.sorted { $0.key < $1.key }.filter { isExceeded($1) }.map(\.key)
        remove { table in
            for id in closing { table.failed(id) }
            return closing
        }
        return !closing.isEmpty
    }

    private func expire(_ id: UInt64) {
        runtime.spawn { [weak self, runtime] in
            while let time = self?.state.withLock({ $0.table.looksIdle(id, now: runtime.now) }) {
                // A kept export expires sooner once it has been read.
                try await runtime.sleep(min(time - min(time, runtime.now), ExportTable.idleMax))
                self?.removeIdle()
            }
        }
    }

    private func removeIdle() { remove { $0.removeIdle(now: runtime.now) } }

    private func remove(_ choose: (inout ExportTable) -> [UInt64]) {
        let gone = state.withLock { state in choose(&state.table).compactMap { state.exports.removeValue(forKey: $0) } }
        for export in gone {
            export.contents.stream?.close()
            files.directories.removeSoon(export.directory)
        }
    }
}
