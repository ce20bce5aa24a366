#if RocksDB
    internal import FlotillaCMemtable
#endif
#if LMDB
    internal import FlotillaCLMDB
#endif
#if SQLite
    internal import FlotillaCSQLite
#endif

extension EngineKind {
    /// The version of the engine's library as loaded at run time. `nil` for `memory` and for engines left out of the build.
    public var libraryVersion: String? {
        #if RocksDB
            if self == .rocksdb { return String(cString: flotilla_rocksdb_version()) }
        #endif
        #if LMDB
            if self == .lmdb {
                var (major, minor, patch): (Int32, Int32, Int32) = (0, 0, 0)
                mdb_version(&major, &minor, &patch)
                return "\(major).\(minor).\(patch)"
            }
        #endif
        #if SQLite
            if self == .sqlite { return String(cString: sqlite3_libversion()) }
        #endif
        return nil
    }
}
