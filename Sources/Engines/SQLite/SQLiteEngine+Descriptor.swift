#if SQLite
    internal import FlotillaCSQLite

    extension SQLiteEngine {
        static var descriptor: EngineDescriptor {
            var descriptor = EngineDescriptor(
                name: .sqlite, libraryVersion: String(cString: sqlite3_libversion()),
                open: { (directory, readOnly, tuning) throws(EngineError) in
                    try SQLiteEngine(
                        path: directory, readOnly: readOnly, busyTimeout: SQLiteConnection.busyTimeout,
                        journal: journalShape.sized(by: tuning), tuning: tuning)
                }, detect: { fileExists("\($0)/engine.db") })
            (descriptor.dataFileName, descriptor.countsByScanning) = ("engine.db", true)
            descriptor.openCheckingPages = { (directory, scratch, bytesMax) throws(EngineError) in
                let engine = try SQLiteEngine(
                    path: directory, readOnly: true, busyTimeout: SQLiteConnection.busyTimeout, scratchPath: scratch)
                try SQLiteIntegrity.check(engine.file, until: .now + EngineName.pageCheckTime, bytesMax: bytesMax)
                return engine
            }
            return descriptor
        }
    }
#endif
