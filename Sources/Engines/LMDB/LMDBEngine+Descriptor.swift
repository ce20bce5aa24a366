#if LMDB
    internal import FlotillaCLMDB

    extension LMDBEngine {
        static var descriptor: EngineDescriptor {
            var (major, minor, patch) = (Int32(0), Int32(0), Int32(0))
            mdb_version(&major, &minor, &patch)
            var descriptor = EngineDescriptor(
                name: .lmdb, libraryVersion: "\(major).\(minor).\(patch)", options: [.readahead],
                open: { (directory, readOnly, tuning) throws(EngineError) in
                    try LMDBEngine(
                        path: directory, readOnly: readOnly, mapBytes: LMDBEnvironment.mapBytes,
                        journal: journalShape.sized(by: tuning), readsAhead: tuning.readsAhead)
                }, detect: { fileExists("\($0)/data.mdb") })
            (descriptor.dataFileName, descriptor.hasBlockCache) = ("data.mdb", false)
            descriptor.readOnlyNeedsSpace = false
            descriptor.openCheckingPages = { (directory, _, bytesMax) throws(EngineError) in
                try LMDBFile.check(
                    directory: directory, isWritten: false, treesUntil: .now + EngineName.pageCheckTime,
                    bytesMax: bytesMax)
                return try LMDBEngine(
                    path: directory, readOnly: true, mapBytes: LMDBEnvironment.mapBytes, readsAhead: bytesMax == .max)
            }
            return descriptor
        }
    }
#endif
