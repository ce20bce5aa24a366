internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftLog

/// Exports and loads families, for snapshots, backups, repairs and migrations.
extension TransferNode {
    /// Writes family `n` into `directory/n`. If the files do not fit, the result is a stream, which owns the snapshot.
    /// It blocks.
    ///
    /// - Parameters:
    ///   - bytes: an estimate. It is too low if the engine compresses its rows and the format does not.
    ///   - check: is called during the scan, and ends it by throwing.
    func export(
        _ families: [FamilyID], ofAbout bytes: UInt64, from snapshot: any ReadSnapshot, header: [UInt8],
        formats: [String], to directory: String, isBackup: Bool = false,
        check: @escaping WatchedSnapshot.Check = { _, _ in }
    ) throws -> ExportStore.Contents {
        let space = transferSpace
        func watched(while fits: @escaping @Sendable () -> Bool) -> WatchedSnapshot {
            WatchedSnapshot(snapshot, sliceBytes: settings.sliceBytes) { (slice, bytes) throws(EngineError) in
                guard fits() else { throw .noSpace(place: directory) }
                try check(slice, bytes)
            }
        }
        if case (true, let promise) = space.reservations.promise({ bytes <= $0 ? (true, bytes) : (false, 0) }) {
            defer { withExtendedLifetime(promise) {} }
            let source = watched { space.hasSpaceForExport }
            do {
                let manifests = try families.enumerated().map {
                    // A small family ends before its first check.
                    guard $0 == 0 || space.hasSpaceForExport else { throw EngineError.noSpace(place: directory) }
                    return try files.export($1, from: source, formats: formats, to: "\(directory)/\($0)")
                }
                return ExportStore.Contents(header: header, manifests: manifests)
            } catch let error as EngineError where error.isForWantOfRoom { files.directories.remove(directory) }
        }
        log.info("exporting without files, because they do not fit on the disk")
        exports.removeKept()
        let refusal = KvError(
            .noSpace,
            "writes during the export would fill the disk of \(address); free disk space, or write less")
        guard let allowance = space.streamAllowance(isBackup: isBackup) else { throw refusal }
        do {
            let source = watched { !space.mustEndStream(allowance) }
            let stream = try StreamedExport(families, of: snapshot, scanning: source)
            return ExportStore.Contents(
                header: header, manifests: stream.manifests, stream: stream, allowance: allowance)
        } catch {
            guard error.isForWantOfRoom else { throw error }
            throw refusal
        }
    }

    /// Loads exported files into a new, unmapped family. It blocks.
    func load(_ manifest: FamilyManifest, from directory: String, willStart: (FamilyID) -> Void = { _ in })
        throws(EngineError) -> FamilyID
    {
        let family = try families.take()
        willStart(family)
        do throws(EngineError) { try files.ingest(manifest, from: directory, into: family) } catch {
            replica?.discard([family])
            throw error
        }
        return family
    }

    func storedBytes(of families: [FamilyID]) throws -> UInt64 {
        try families.reduce(0) { try $0.addingClamped(engine.statistics(of: $1).bytes) }
    }
}
