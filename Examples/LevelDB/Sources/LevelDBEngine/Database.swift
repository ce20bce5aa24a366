import CLevelDB
import Engines
import FoundationEssentials
import Glibc

/// An open LevelDB, which is thread-safe. It closes when the engine and all snapshots have released it.
final class Database: @unchecked Sendable {
    static let blockSize: EngineOption = EngineOption("block_size", 1_024...(1 << 20), unitBytes: 1)

    private(set) var raw: OpaquePointer?
    private let cache: OpaquePointer
    private let filter: OpaquePointer = leveldb_filterpolicy_create_bloom(10)
    private let scratch: String?

    init(path: String, readOnly: Bool, tuning: EngineTuning) throws(EngineError) {
        cache = leveldb_cache_create_lru(tuning.blockCacheBytes)
        scratch = readOnly ? "\(FileManager.default.temporaryDirectory.path)/flotilla-leveldb-\(UUID())" : nil
        if let scratch {
            do { try Self.mirror(path, to: scratch) } catch { throw EngineError("copying \(path): \(error)") }
        }
        do { try trimTornRecords(in: scratch ?? path) } catch { throw EngineError("recovering \(path): \(error)") }
        let options = leveldb_options_create()
        defer { leveldb_options_destroy(options) }
        leveldb_options_set_create_if_missing(options, readOnly ? 0 : 1)
        leveldb_options_set_paranoid_checks(options, 1)
        leveldb_options_set_cache(options, cache)
        leveldb_options_set_filter_policy(options, filter)
        leveldb_options_set_write_buffer_size(options, tuning.writeBufferBytes / 2)
        leveldb_options_set_max_open_files(options, Int32(tuning.openFiles))
        leveldb_options_set_block_size(options, tuning.overrides[Self.blockSize] ?? 4_096)
        raw = try call { leveldb_open(options, scratch ?? path, $0) }
        if !readOnly { for directory in [path, "\(path)/.."] { try syncDirectory(directory) } }
    }

    deinit {
        if let raw { leveldb_close(raw) }
        leveldb_cache_destroy(cache)
        leveldb_filterpolicy_destroy(filter)
        if let scratch { try? FileManager.default.removeItem(atPath: scratch) }
    }

    /// LevelDB has no read-only mode, so readers open a copy. Tables older than the manifest are only linked, because
    /// recovery cannot reuse their names.
    private static func mirror(_ path: String, to scratch: String) throws {
        let files = FileManager.default
        func modified(_ name: String) throws -> Date {
            try files.attributesOfItem(atPath: "\(path)/\(name)")[.modificationDate] as? Date ?? .distantPast
        }
        try files.createDirectory(
            atPath: scratch, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        let names = try files.contentsOfDirectory(atPath: path)
        let manifest = try names.filter { $0.hasPrefix("MANIFEST") }.map(modified).min() ?? .distantPast
        for name in names where name != "LOCK" {
            let source = URL(filePath: "\(path)/\(name)").absoluteURL.path
            if name.hasSuffix(".ldb"), try modified(name) < manifest {
                try files.createSymbolicLink(atPath: "\(scratch)/\(name)", withDestinationPath: source)
            } else {
                try files.copyItem(atPath: source, toPath: "\(scratch)/\(name)")
            }
        }
    }

    /// Always syncs. LevelDB starts a new log without syncing the old one, so a power cut could otherwise lose an
    /// earlier batch and keep a later one.
    func write(_ changes: [Change]) throws(EngineError) {
        let (batch, options) = (leveldb_writebatch_create(), leveldb_writeoptions_create())
        defer {
            leveldb_writebatch_destroy(batch)
            leveldb_writeoptions_destroy(options)
        }
        for (key, value) in changes {
            if let value {
                leveldb_writebatch_put(batch, key, key.count, value, value.count)
            } else {
                leveldb_writebatch_delete(batch, key, key.count)
            }
        }
        leveldb_writeoptions_set_sync(options, 1)
        try call { leveldb_write(raw, options, batch, $0) }
    }
}

/// A put, or a delete if `value` is `nil`.
typealias Change = (key: [UInt8], value: [UInt8]?)

/// Calls a function that returns its error through a pointer.
func call<Result>(_ body: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Result) throws(EngineError) -> Result
{
    var message: UnsafeMutablePointer<CChar>?
    let result = body(&message)
    guard let message else { return result }
    defer { leveldb_free(message) }
    throw EngineError(String(cString: message))
}

extension EngineError {
    /// Never `noSpace`, which promises that the engine stays usable.
    fileprivate init(_ text: String) {
        let code = text.contains("No space left") ? ENOSPC : 0
        self = text.hasPrefix("Corruption") ? .corruption(place: text) : .io(place: text, errno: code)
    }
}
