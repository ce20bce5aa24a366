#if LMDB
    internal import FlotillaCLMDB

    /// Copies all rows into a new file. Unlike `MDB_CP_COMPACT`, this also repacks half-empty pages and can be cancelled.
    struct LMDBRewrite {
        static let directoryName: String = "compacting"
        private static let transactionBytes: Int = 4 << 20

        /// Has no overlay: the journal is copied like any other family.
        let source: LMDBSnapshot
        let families: [FamilyID]
        let progress: CompactionProgress

        /// The file is synced and closed when this returns.
        func write(to directory: String, mapBytes: [Int], onCommit: () -> Void) throws(EngineError) {
            var (rows, bytes): (UInt64, UInt64) = (0, 0)
            // Long keys are copied with their own family.
            let copied = families.filter { $0 != LMDBLongKeys.family }
            for family in copied {
                let size: FamilyStatistics = try source.statistics(of: family)
                (rows, bytes) = (rows + size.keys, bytes + size.bytes)
            }
            progress.expect(rows)
            try makeDirectories(directory)
            try requireCompactionSpace(bytes + NodeDirectory.reserveBytes, in: directory)
            let target: LMDBEnvironment = try LMDBEnvironment(
                path: directory, readOnly: false, mapBytes: mapBytes, readsAhead: false)
            try target.write { (transaction) throws(EngineError) in
                for family in families { _ = try transaction.openDatabase(LMDBEnvironment.name(family), create: true) }
            }
            let databases = try target.openFamilies(readOnly: false).families
            for family in copied {
                let cursor: any Cursor = try source.cursor(family, lower: [], upper: nil, reverse: false)
                while try copySlice(of: family, from: cursor, to: target, databases) { onCommit() }
            }
        }

        /// Returns false if there were no more rows.
        private func copySlice(
            of family: FamilyID, from cursor: any Cursor, to target: LMDBEnvironment, _ databases: FamilyMap<MDB_dbi>
        )
            throws(EngineError) -> Bool
        {
            var slice: WriteBatch = WriteBatch()
            while slice.byteCount < Self.transactionBytes,
                try cursor.next({ slice.put(family, key: $0, value: $1) }) != nil
            {}
            try target.write { (transaction) throws(EngineError) in
                try slice.forEachOperation { (_, key, value) throws(EngineError) in
                    try transaction.apply(.put, family, key, value, in: databases, flags: UInt32(MDB_APPEND))
                }
            }
            try progress.advance(by: UInt64(slice.count))
            return !slice.isEmpty
        }
    }
#endif
