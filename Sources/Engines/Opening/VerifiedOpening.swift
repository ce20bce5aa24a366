internal import Glibc

/// Opening an engine for writing replays and deletes its WAL. Everything that can refuse a directory therefore runs
/// first, on a read-only engine.
extension EngineName {
    /// Bounds the page checks of LMDB and SQLite, so that a large store still starts promptly.
    static let pageCheckTime: Duration = .seconds(5)

    /// Verifies a directory that has been written before, then opens it for writing. A refusal changes no file.
    ///
    /// - Parameters:
    ///   - pageCheckBytes: how much of an LMDB or SQLite file to check at most.
    ///   - validate: the caller's own checks. It must not keep the engine or a snapshot.
    package func openVerified(
        _ directory: String, tuning: EngineTuning = EngineTuning(), pageCheckBytes: UInt64 = 32 << 20,
        validate: (any StorageEngine) throws(EngineError) -> Void = { _ in }
    ) throws(EngineError) -> any StorageEngine {
        guard self != .memory else { return try open(directory) }
        do throws(EngineError) {
            let reader: any StorageEngine = try openCheckingPages(
                directory, scratch: "\(directory)/verifying", bytesMax: pageCheckBytes)
            defer { try? reader.close() }
            try validate(reader)
            #if RocksDB
                if let recovery = (reader as? RocksDBEngine)?.recovery {
                    try reader.close()
                    return try RocksDBEngine(path: directory, readOnly: false, verified: recovery, tuning: tuning)
                }
            #endif
        } catch {
            throw error.addingRemedy
        }
        return try open(directory, tuning: tuning)
    }

    /// Opens read-only, and checks the page structure of an engine that has no page checksums.
    ///
    /// - Parameter scratch: a path for temporary hard links; by default they go to `TMPDIR`.
    package func openCheckingPages(_ directory: String, scratch: String? = nil, bytesMax: UInt64 = .max)
        throws(EngineError) -> any StorageEngine
    {
        if let open = descriptor?.openCheckingPages { return try open(directory, scratch, bytesMax) }
        var tuning: EngineTuning = EngineTuning()
        tuning.readsAhead = bytesMax == .max
        return try open(directory, readOnly: true, tuning: tuning)
    }
}

extension EngineError {
    /// For an error from opening a node's existing files.
    fileprivate var addingRemedy: EngineError {
        let remedy: String = "replace this member using an empty directory, or restore from a backup"
        // SQLite names the hard link that it was given.
        func original(_ place: String) -> String { place.replacing("/verifying/engine.db", with: "/engine.db") }
        return switch self {
        case .corruption(let place) where place.contains("; restore") || place.contains("replace this member"): self
        case .corruption(let place), .io(let place, ENOENT): .corruption(place: "\(original(place)); \(remedy)")
        case .familyMissing: .corruption(place: "\(self); \(remedy)")
        case .io(let place, 0): .io(place: "\(original(place)); if the files are damaged, \(remedy)", errno: 0)
        default: self
        }
    }
}
