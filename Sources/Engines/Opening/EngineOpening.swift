extension EngineKind {
    /// Opens an engine of this kind in an existing directory.
    public func open(_ directory: String, readOnly: Bool = false) throws(EngineError) -> any StorageEngine {
        var tuning: EngineTuning = EngineTuning()
        tuning.readsAhead = readOnly
        return try open(directory, readOnly: readOnly, tuning: tuning)
    }

    package func open(_ directory: String, readOnly: Bool = false, tuning: EngineTuning) throws(EngineError)
        -> any StorageEngine
    {
        switch self {
        case .memory: return MemoryEngine()
        case .rocksdb:
            #if RocksDB
                return try RocksDBEngine(path: directory, readOnly: readOnly, verified: nil, tuning: tuning)
            #else
                throw .unsupported("this program was built without RocksDB")
            #endif
        case .lmdb:
            #if LMDB
                return try LMDBEngine(
                    path: directory, readOnly: readOnly, mapBytes: LMDBEnvironment.mapBytes,
                    journal: LMDBEngine.journalShape.sized(by: tuning), readsAhead: tuning.readsAhead)
            #else
                throw .unsupported("this program was built without LMDB")
            #endif
        case .sqlite:
            #if SQLite
                return try SQLiteEngine(
                    path: directory, readOnly: readOnly, busyTimeout: SQLiteConnection.busyTimeout,
                    journal: SQLiteEngine.journalShape.sized(by: tuning), tuning: tuning)
            #else
                throw .unsupported("this program was built without SQLite")
            #endif
        }
    }

    /// The engine whose files lie in a directory, told by the one that each of them always has; `nil` if none does.
    public static func found(in directory: String) -> EngineKind? {
        [.rocksdb, .lmdb, .sqlite].first { fileExists("\(directory)/\($0.dataFileName ?? "CURRENT")") }
    }

    /// The file that holds all rows, or `nil` if there are many.
    package var dataFileName: String? { self == .lmdb ? "data.mdb" : self == .sqlite ? "engine.db" : nil }
}
