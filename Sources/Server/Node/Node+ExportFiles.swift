internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost

/// Chooses between files and a stream, for snapshots, backups, repairs and migrations.
extension Node {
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
    ) throws -> ExportDesk.Contents {
        guard let host else { throw unavailable() }
        func watched(while fits: @escaping @Sendable () -> Bool) -> WatchedSnapshot {
            WatchedSnapshot(snapshot) { (slice, bytes) throws(EngineError) in
                guard fits() else { throw .noSpace(place: directory) }
                try check(slice, bytes)
            }
        }
        if case (true, let promise) = space.room.promise({ bytes <= $0 ? (true, bytes) : (false, 0) }) {
            defer { withExtendedLifetime(promise) {} }
            let source = watched { [space] in space.hasSpaceForExport }
            do {
                let manifests = try families.enumerated().map {
                    // A small family ends before its first check.
                    guard $0 == 0 || space.hasSpaceForExport else { throw EngineError.noSpace(place: directory) }
                    return try host.export($1, from: source, formats: formats, to: "\(directory)/\($0)")
                }
                return ExportDesk.Contents(header: header, manifests: manifests)
            } catch let error as EngineError where error.isForWantOfRoom { removeTree(directory, itself: false) }
        }
        log.info("exporting without files, because they do not fit on the disk")
        exports.removeKept()
        let refusal = KvError(
            .noSpace,
            "writes during the export would fill the disk of \(options.address); free disk space, or write less")
        guard let allowance = space.streamAllowance(isBackup: isBackup) else { throw refusal }
        do {
            let source = watched { [space] in !space.mustEndStream(allowance) }
            let stream = try StreamedExport(families, of: snapshot, scanning: source)
            return ExportDesk.Contents(
                header: header, manifests: stream.manifests, stream: stream, allowance: allowance)
        } catch {
            guard error.isForWantOfRoom else { throw error }
            throw refusal
        }
    }

    func storedBytes(of families: [FamilyID]) throws -> UInt64 {
        try families.reduce(0) { try $0.addingClamped(engine.statistics(of: $1).bytes) }
    }
}
