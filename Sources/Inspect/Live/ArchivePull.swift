internal import Bytes
public import Engines
internal import FlotillaSharding
public import Keyspace
internal import RaftLog
internal import Synchronization

/// Brings exported groups into an archive: asks for their files at a rate, verifies each, and takes up again where a
/// connection broke.
///
/// Copies of it share the rate limit, and may add different groups concurrently.
public struct ArchivePull: Sendable {
    /// How often one file is taken up again without a byte of progress between.
    package static let attemptsMax = 20
    static let pause: Duration = .milliseconds(250)
    /// Without a byte of progress for so long, the node has forgotten the export.
    static let silenceMax: Duration = .seconds(60)
    static let fileBytesMax: UInt64 = UInt64(ExportBatch.bytesMax)
    /// With less free space, the exact size is checked first.
    private static let streamingFreeBytesMin: UInt64 = 1 << 30

    /// What the pull needs of the world.
    public struct Surroundings: Sendable {
        /// Since any moment that stays the same.
        public var now: @Sendable () -> Duration
        public var sleep: @Sendable (Duration) async throws -> Void
        /// Bytes that the archive's disk has left; `nil` if nobody knows.
        public var freeBytes: @Sendable (_ path: String) -> UInt64?

        public init(
            now: @escaping @Sendable () -> Duration, sleep: @escaping @Sendable (Duration) async throws -> Void,
            freeBytes: @escaping @Sendable (String) -> UInt64?
        ) {
            self.now = now
            self.sleep = sleep
            self.freeBytes = freeBytes
        }

        public static var real: Surroundings {
            let start = ContinuousClock.now
            return Surroundings(
                now: { ContinuousClock.now - start }, sleep: { try await Task.sleep(for: $0) },
                freeBytes: { diskFreeBytes($0) })
        }
    }

    private final class SharedRate: Sendable {
        let value: Mutex<TransferRate>

        init(_ rate: TransferRate) { value = Mutex(rate) }
    }

    private let writer: ArchiveWriter
    private let earlier: EarlierArchive?
    private let upload: (any ArchiveUpload)?
    private let surroundings: Surroundings
    private let rate: SharedRate
    public var report: @Sendable (PullProgress) -> Void = { _ in }
    public private(set) var progress = PullProgress()
    /// The controller's shard map, once the controller has been added.
    public private(set) var map: ShardMap?

    public init(
        into writer: ArchiveWriter, rate: TransferRate = TransferRate(), since earlier: EarlierArchive? = nil,
        upload: (any ArchiveUpload)? = nil, surroundings: Surroundings = .real
    ) {
        (self.writer, self.earlier, self.upload) = (writer, earlier, upload)
        (self.surroundings, self.rate) = (surroundings, SharedRate(rate))
    }

    /// Adds one group. After an error, it may be added again. An upload needs `discard` first.
    public mutating func add(_ export: some GroupExport) async throws {
        guard !writer.manifest.groups.contains(where: { $0.role == export.role && $0.gid == export.gid }) else {
            throw EngineError.mismatch("\(export.role) \(export.gid) is in \(writer.destination) already")
        }
        do { try await bring(export) } catch {
            if upload == nil { writer.discardGroup(role: export.role, gid: export.gid) }
            throw error
        }
    }

    public func discard(role: String, gid: GroupID) async throws {
        try await upload?.discard(ArchiveManifest.Group.path(role: role, gid: gid))
        writer.discardGroup(role: role, gid: gid)
    }

    private mutating func bring(_ export: some GroupExport) async throws {
        let title = export.role == "controller" ? "the controller" : "group \(export.gid)"
        progress.bytes = 0
        let compresses = try FamilyWriter.compresses(SnapshotHeader(sentIn: export, title))
        let streamed = try await stream(export, compresses: compresses)
        let export = export.outline == nil ? export : try await export.finished()
        let header = try SnapshotHeader(of: export, title)
        let known = export.manifests.map { earlier?.match($0, role: export.role, gid: export.gid) }
        let needed = zip(export.manifests, known).reduce(UInt64(0)) {
            $0.addingClamped($1.1 == nil ? $1.0.fileBytes : 0)
        }
        if let free = freeBytes(compresses: compresses), needed > free.addingClamped(progress.bytes) {
            throw EngineError.noSpace(
                place: "\(title) needs \(needed) bytes, but \(writer.destination) has only \(free) free")
        }
        progress.bytesTotal = needed
        report(progress)
        var manifests: [FamilyManifest] = []
        for (number, manifest) in export.manifests.enumerated() {
            let family = try streamed.dropFirst(number).first ?? makeFamily(number, of: export, compresses: compresses)
            guard manifest.files.starts(with: family.received) else {
                throw EngineError.corruption(
                    place: "\(family.directory): the received data does not match the manifest")
            }
            progress.families += 1
            if let match = known[number], try match.link(into: family.directory) {
                progress.familiesReused += 1
                progress.bytesReused += manifest.fileBytes
                manifests.append(match.manifest)
                report(progress)
                continue
            }
            for file in manifest.files.indices.dropFirst(family.received.count) {
                let chunk = try await pull(export, family: number, file: file, for: family.directory)
                try await store(chunk, named: manifest.files[file].name, in: family)
            }
            manifests.append(try family.finish(manifest))
            if ShardRecord.shard(ofFamily: header.families[number]) != nil { progress.userKeys += family.userKeys }
        }
        if export.role == "controller", let map = try ControllerMachine.map(in: header) {
            self.map = map
            writer.set(configNumber: map.number)
        }
        try writer.add(
            role: export.role, gid: export.gid, nodeId: export.nodeId, engine: export.engine, header: header,
            families: manifests, servedAs: export.servedAs)
        report(progress)
    }

    /// Returns `nil` if an export's size says nothing about the space that it takes here.
    private func freeBytes(compresses: Bool) -> UInt64? {
        compresses || upload != nil ? nil : surroundings.freeBytes(writer.path)
    }

    private func makeFamily(_ number: Int, of export: some GroupExport, compresses: Bool) throws -> FamilyWriter {
        FamilyWriter(
            try writer.makeFamily(role: export.role, gid: export.gid, number: number), compresses: compresses,
            checksRows: upload != nil)
    }

    private func store(_ chunk: [UInt8], named name: String? = nil, in family: FamilyWriter) async throws {
        try await upload?.reserve(chunk.count)
        let (path, bytes) = try family.add(chunk, named: name)
        await upload?.add(
            String(path.dropFirst(writer.path.count + 1)), in: writer.path, bytes: bytes, reserved: chunk.count)
    }

    /// Stores files while the node produces them. It stops at the first problem, and leaves the rest to `pull`.
    private mutating func stream(_ export: some GroupExport, compresses: Bool) async throws -> [FamilyWriter] {
        guard let outline = export.outline, earlier == nil, rate.value.withLock({ $0.bytesPerSecond }) == nil else {
            return []
        }
        var families: [FamilyWriter] = []
        for family in 0..<outline.families {
            families.append(try makeFamily(family, of: export, compresses: compresses))
            for number in 0... {
                let needed = outline.estimatedBytes - min(outline.estimatedBytes, progress.bytes)
                guard freeBytes(compresses: compresses) ?? .max >= needed.addingClamped(Self.streamingFreeBytesMin)
                else { return families }
                let chunk = try? await export.read(family: family, file: number, offset: 0, length: Self.fileBytesMax)
                if chunk == [] { break }
                guard let chunk, ExportBatch.isIntact(chunk) else {
                    try Task.checkCancellation()
                    progress.resumed += 1
                    return families
                }
                try await store(chunk, in: families[family])
                progress.bytes += UInt64(chunk.count)
                progress.bytesPulled += UInt64(chunk.count)
                progress.bytesTotal = max(outline.estimatedBytes, progress.bytes)
                report(progress)
            }
        }
        return families
    }

    /// Returns the verified contents of one file.
    private mutating func pull(
        _ export: some GroupExport, family: Int, file number: Int, for directory: String
    ) async throws -> [UInt8] {
        let file = export.manifests[family].files[number]
        let path = try ExportFile.path(file, in: directory)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(file.bytes))
        var attempts = 0
        var heardAt = surroundings.now()
        while UInt64(bytes.count) < file.bytes {
            let (length, wait) = rate.value.withLock { [now = surroundings.now()] rate in
                let length = min(rate.slice, file.bytes - UInt64(bytes.count))
                return (length, rate.take(length, at: now))
            }
            if wait > .zero { try await surroundings.sleep(wait) }
            do {
                let piece = try await export.read(
                    family: family, file: number, offset: UInt64(bytes.count), length: length)
                guard piece.count <= Int(length) else {
                    throw EngineError.corruption(place: "\(path): received more bytes than requested")
                }
                guard !piece.isEmpty else { throw NothingCame() }
                bytes += piece
                attempts = 0
                heardAt = surroundings.now()
                // What came before the break isn't asked for again.
                if piece.count < Int(length) { progress.resumed += 1 }
                progress.bytes += UInt64(piece.count)
                progress.bytesPulled += UInt64(piece.count)
                report(progress)
            } catch let error as EngineError {
                throw error
            } catch let error as ExportLost {
                throw error
            } catch let error as CancellationError {
                throw error
            } catch {
                attempts += 1
                guard attempts < Self.attemptsMax, surroundings.now() - heardAt < Self.silenceMax else { throw error }
                progress.resumed += 1
                try await surroundings.sleep(Self.pause)
            }
        }
        // Nothing is written that isn't what the sender announced.
        guard crc32c(bytes) == file.crc32c else {
            throw EngineError.corruption(place: "\(path): the received data does not match the manifest")
        }
        return bytes
    }

    private struct NothingCame: Error, CustomStringConvertible {
        var description: String { "the node sent nothing" }
    }
}

extension SnapshotHeader {
    fileprivate init(sentIn export: some GroupExport, _ title: String) throws(EngineError) {
        do throws(CodingError) { try self.init(encoded: export.header) } catch {
            throw .corruption(place: "node \(export.nodeId)'s export of \(title): \(error.place)")
        }
    }

    /// The header of an export, which must fit its manifests. A node may send anything.
    fileprivate init(of export: some GroupExport, _ title: String) throws(EngineError) {
        try self.init(sentIn: export, title)
        guard families.count == export.manifests.count else {
            throw .corruption(
                place: "node \(export.nodeId) sent \(export.manifests.count) families of \(title), and named "
                    + "\(families.count)")
        }
        for manifest in export.manifests {
            try manifest.verifySeal("node \(export.nodeId)'s export of \(title)")
            guard manifest.format == ChunkFormat.portable else {
                throw .mismatch(
                    """
                    node \(export.nodeId) sent a family in unsupported format \(manifest.format); use the same \
                    build as the node
                    """)
            }
            if let file = manifest.files.first(where: { $0.bytes > ArchivePull.fileBytesMax }) {
                throw .tooLarge(
                    what: "\(file.name) of \(title)", bytes: Int(clamping: file.bytes),
                    limit: Int(clamping: ArchivePull.fileBytesMax))
            }
        }
    }
}
