#if RocksDB
    internal import FlotillaCRocksDB
    internal import Synchronization

    /// Compacts deleted rows. RocksDB's own compactions follow the bytes written, and tombstones add almost none.
    final class RocksDBCompactor: Sendable {
        private struct State {
            var database: RocksDatabase?
            var families: [UInt32: RocksFamily] = [:]
            var skipped: Int = 0
        }

        /// `BottommostLevelCompaction::kForceOptimized`. Otherwise a table can reach the last level with its tombstones.
        private static let rewritesLastLevel: UInt8 = 3
        private static let releasedWALBytesMin: UInt64 = 4 << 20
        private static let replayedWALBytesMax: UInt64 = 64 << 20

        /// Free disk space that is reserved for flushes.
        let floorBytes: UInt64
        private let path: String
        private let state: Mutex<State> = Mutex(State())
        private let thread: MaintenanceThread = MaintenanceThread()

        init(path: String, floorBytes: UInt64) { (self.path, self.floorBytes) = (path, floorBytes) }

        func start(_ database: RocksDatabase, _ families: [RocksFamily]) {
            state.withLock { $0.database = database }
            families.forEach(add)
            // Without free space it waits for the next delete. RocksDB reports other failures to the next write.
            thread.start { [self] in try? compactWhereDue() }
            if families.contains(where: { $0.tombstones.withLock { $0.deletes > 0 } }) { schedule() }
        }

        /// Aborts running compactions and releases the database.
        func stop() {
            guard let database = state.withLock({ $0.database.take() }) else { return }
            rocksdb_disable_manual_compaction(database.raw)
            state.withLock { $0.families = [:] }
            thread.stop()
        }

        var skipped: Int { state.withLock { $0.skipped } }

        func add(_ family: RocksFamily) { state.withLock { $0.families[family.number] = family } }
        func remove(_ family: RocksFamily) { state.withLock { $0.families[family.number] = nil } }
        func schedule() { thread.schedule() }

        func noteSkipped(_ count: Int, in range: RocksDBTombstones.KeyRange, of family: RocksFamily) {
            state.withLock { $0.skipped += count }
            let isDue: Bool = family.tombstones.withLock { tombstones in
                tombstones.noteSkipped(count, in: range)
                return tombstones.debt.isDue
            }
            if isDue { schedule() }
        }

        func compactAll(_ progress: CompactionProgress) throws(EngineError) {
            try flushAll()
            var total: UInt64 = 0
            try forEachFamily { total += Self.bytes($0, $1) }
            progress.expect(total)
            try forEachFamily { (database, family) throws(EngineError) in
                let bytes: UInt64 = Self.bytes(database, family)
                try compact(database, family)
                try progress.advance(by: bytes)
            }
        }

        /// Flushes a long WAL before closing, because the next start would replay it twice.
        func shortenRecovery() { if bytesOfFiles(".log") > Self.replayedWALBytesMax { try? flushAll() } }

        private func compactWhereDue() throws(EngineError) {
            var freedBytes: UInt64 = 0
            try forEachFamily { database, family in
                let (isGrowing, tombstones): (Bool, RocksDBTombstones) = family.tombstones.withLock {
                    ($0.checkIsGrowing(), $0)
                }
                if tombstones.isSettling { schedule() }
                guard tombstones.debt.isDue || (!isGrowing && tombstones.deletes > 0) else { return }
                let bytes: UInt64 = Self.bytes(database, family)
                let liveRows: UInt64 = database.property("estimate-num-keys", of: family)
                if !isGrowing, tombstones.justifiesFullCompaction(liveRows: liveRows, bytes: bytes) {
                    try? compact(database, family)
                } else if tombstones.debt.isDue {
                    let time: Duration = ContinuousClock().measure {
                        try? compact(database, family, tombstones.scanned)
                    }
                    family.tombstones.withLock {
                        $0.debt.reset(removalTime: time)
                        $0.scanned = nil
                    }
                }
                freedBytes += bytes - min(bytes, Self.bytes(database, family))
            }
            // The deleted rows also remain in the WAL, and in truncated parts of the Raft log.
            guard freedBytes >= Self.releasedWALBytesMin, freedBytes >= bytesOfFiles(".sst") / 16 else { return }
            try flushAll()
            try forEachFamily { (database, family) throws(EngineError) in
                if family.mayHaveRangeDeletions { try compact(database, family) }
            }
        }

        /// Holds one family at a time, because a handle keeps the files of a dropped family.
        private func forEachFamily(_ body: (RocksDatabase, RocksFamily) throws(EngineError) -> Void) throws(EngineError)
        {
            for number in state.withLock({ $0.families.keys.sorted() }) {
                if case (let database?, let family?) = state.withLock({ ($0.database, $0.families[number]) }) {
                    try body(database, family)
                }
            }
            if state.withLock({ $0.database == nil }) { throw .closed }
        }

        private static func bytes(_ database: RocksDatabase, _ family: RocksFamily) -> UInt64 {
            database.property("live-sst-files-size", of: family)
                + database.property("cur-size-all-mem-tables", of: family)
        }

        private func bytesOfFiles(_ suffix: String) -> UInt64 {
            (directoryEntries(path) ?? []).filter { $0.hasSuffix(suffix) }.reduce(0) {
                $0 + (fileBytes("\(path)/\($1)") ?? 0)
            }
        }

        private func flushAll() throws(EngineError) {
            try requireCompactionSpace(floorBytes, in: path)
            let options: OpaquePointer = rocksMade(rocksdb_flushoptions_create())
            defer { rocksdb_flushoptions_destroy(options) }
            try forEachFamily { (database, family) throws(EngineError) in
                do throws(EngineError) {
                    try rocksCall("\(path): flush") { rocksdb_flush_cf(database.raw, options, family.raw, $0) }
                } catch {
                    if state.withLock({ $0.families[family.number] != nil }) { throw error }
                }
            }
        }

        private func compact(
            _ database: RocksDatabase, _ family: RocksFamily, _ range: RocksDBTombstones.KeyRange? = nil
        ) throws(EngineError) {
            if let damage = database.compactionDamage(of: family) { throw damage }
            // RocksDB also counts the compactions that failed on damage in other families.
            let earlierErrors = database.compactionDamage(at: 0) == nil ? 0 : Self.backgroundErrors(database)
            try requireCompactionSpace(floorBytes + Self.bytes(database, family), in: path)
            if range == nil { family.tombstones.withLock { $0.resetDeletes() } }
            let options: OpaquePointer = rocksMade(rocksdb_compactoptions_create())
            defer { rocksdb_compactoptions_destroy(options) }
            rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0)
            rocksdb_compactoptions_set_bottommost_level_compaction(options, Self.rewritesLastLevel)
            (range?.lower ?? []).withUnsafeBytes { lower in
                (range?.upper ?? []).withUnsafeBytes { upper in
                    rocksdb_compact_range_cf_opt(
                        database.raw, family.raw, options, lower.isEmpty ? nil : lower.chars, lower.count,
                        upper.isEmpty ? nil : upper.chars, upper.count)
                }
            }
            // The C API discards the compaction's status.
            if let damage = database.compactionDamage(of: family) { throw damage }
            guard Self.backgroundErrors(database) == earlierErrors else {
                throw .io(place: "a flush or compaction failed; see \(path)/LOG", errno: 0)
            }
        }

        private static func backgroundErrors(_ database: RocksDatabase) -> UInt64 {
            var errors: UInt64 = 0
            _ = rocksdb_property_int(database.raw, "rocksdb.background-errors", &errors)
            return errors
        }
    }
#endif
